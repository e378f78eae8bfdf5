package sqlstore

import (
	"context"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"time"

	"github.com/hapaxkv/hapax/internal/sqltable"
)

// Schema returns the statements that create the table and its index.
func (t *Table) Schema() []string {
	if t.text.createTable == "" {
		return nil
	}
	return []string{t.text.createTable, t.text.createIndex}
}

// Create creates the table and its index, or adds what an existing table lacks. If nothing is
// missing, it needs no right and no lock of the table. It logs the Doubts.
func (t *Table) Create(ctx context.Context) error {
	if t.dialect != sqltable.Postgres {
		t.warnIfNotDurable(ctx)
		return t.ensure(ctx, t.text.table)
	}
	schema, name := t.names()
	before, err := sqltable.Locate(ctx, t.db, name)
	if err != nil {
		return fmt.Errorf("looking for the table: %w", err)
	}
	if err := before.Find(schema, name).CheckVersion(); err != nil {
		return err
	}
	if err := t.ensure(ctx, t.text.table); err != nil {
		return err
	}
	after, err := sqltable.Locate(ctx, t.db, name)
	for _, doubt := range t.Doubts(ctx, after, after.Find(schema, name) != before.Find(schema, name)) {
		slog.WarnContext(ctx, "hapax: "+doubt)
	}
	return err
}

// warnIfNotDurable checks the settings of SQLite. With a journal that it deletes, only EXTRA syncs that deletion.
func (t *Table) warnIfNotDurable(ctx context.Context) {
	const full, extra = 2, 3
	var journal string
	var synchronous int
	err := t.db.QueryRowContext(ctx, `SELECT * FROM pragma_journal_mode, pragma_synchronous`).Scan(&journal, &synchronous)
	if err == nil && (synchronous < full || journal == "delete" && synchronous < extra || journal == "memory" || journal == "off") {
		slog.WarnContext(ctx, "hapax: SQLite can lose its last commits in a power cut, and a retry then runs again. Set journal_mode = WAL and synchronous = FULL",
			"journal_mode", journal, "synchronous", synchronous)
	}
}

// Upgrade adds what the table lacks, which the caller has found.
func (t *Table) Upgrade(ctx context.Context, found sqltable.Located) error {
	return t.ensure(ctx, found.Quoted())
}

func (t *Table) ensure(ctx context.Context, quoted string) error {
	return sqltable.Ensure(ctx, t.db, t.dialect, func() ([]string, error) { return t.missing(ctx, quoted) })
}

func (t *Table) names() (schema, name string) {
	return sqltable.Split(strings.ReplaceAll(t.text.table, `"`, ""))
}

// Doubts returns a warning if the search path may lead to the wrong one of all tables with this name (E2). Only the user
// can tell another tenant's table from a lost one, and says so by naming the schema. created says that the table is new.
func (t *Table) Doubts(ctx context.Context, all sqltable.Tables, created bool) []string {
	schema, name := t.names()
	used := all.Find(schema, name)
	if schema != "" || !used.Exists() {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, 5*time.Second) // another table may be locked
	defer cancel()
	warn := func(format string, args ...any) []string {
		return []string{fmt.Sprintf(format, args...) + ". Put the right schema before the name of the table, as in " + used.String()}
	}
	for _, other := range all {
		if other.Name != name || other == used || other.Rank == 0 && !created {
			continue
		}
		if created && other.Rank > 0 && !other.Writable {
			return warn("Created the empty table %s, because this user may not write to %s. If that has this service's records, retries run again", used, other)
		}
		if has, _ := other.Has(ctx, t.db, t.postgres(`expires_at_ms > (SELECT {now})`)); has && other.Writable {
			return warn("The search_path leads to the table %s, but %s has records too. If they are this service's, retries run again", used, other)
		}
	}
	var mayCreate bool
	if used.Rank > 1 && t.db.QueryRowContext(ctx, `SELECT has_schema_privilege(current_schema(), 'CREATE')`).Scan(&mayCreate) == nil && mayCreate {
		return warn("Using the table %s, which is not in the first schema of the search_path. It may be another service's, and a table in that schema would hide it", used)
	}
	return nil
}

// missing returns the statements that the table with this quoted name still needs.
func (t *Table) missing(ctx context.Context, quoted string) (todo []string, err error) {
	g := sqltable.Grammars[t.dialect]
	columns, err := sqltable.Catalog(ctx, t.on, t.dialect, g.Columns, quoted)
	if err != nil {
		return nil, err
	}
	if len(columns) == 0 {
		return t.Schema(), nil
	}
	if !slices.Contains(columns, "fingerprint") {
		todo = append(todo, t.text.addFingerprint)
	}
	if !slices.Contains(columns, "result") {
		todo = append(todo, t.text.addResult)
	}
	indexed, err := sqltable.Catalog(ctx, t.on, t.dialect, g.Indexed, quoted)
	if !slices.Contains(indexed, "expires_at_ms") {
		todo = append(todo, t.text.createIndex)
	}
	return todo, err
}

// explain adds the remedy to the error of a statement, if the table lacks columns. It asks the
// catalog only if the error names such a column, so an outage causes no further statements.
func (t *Table) explain(ctx context.Context, err error) error {
	if !strings.Contains(err.Error(), "fingerprint") && !strings.Contains(err.Error(), "result") {
		return err
	}
	todo, failed := t.missing(ctx, t.text.table)
	if failed != nil || !slices.Contains(todo, t.text.addFingerprint) && !slices.Contains(todo, t.text.addResult) {
		return err
	}
	return fmt.Errorf("%w. The table is from v0.1. Call CreateTable, or run: %s", err, sqltable.Script(todo))
}
