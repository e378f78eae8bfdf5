package sqlstore

import (
	"context"
	"fmt"
	"slices"
	"strings"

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
// missing, it only reads the catalog, which needs no right and no lock of the table.
func (t *Table) Create(ctx context.Context) error {
	return sqltable.Ensure(ctx, t.db, t.dialect, func() ([]string, error) { return t.missing(ctx) })
}

// missing returns the statements that the table still needs.
func (t *Table) missing(ctx context.Context) (todo []string, err error) {
	g := sqltable.Grammars[t.dialect]
	columns, err := sqltable.Catalog(ctx, t.on, t.dialect, g.Columns, t.text.table)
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
	indexed, err := sqltable.Catalog(ctx, t.on, t.dialect, g.Indexed, t.text.table)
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
	todo, failed := t.missing(ctx)
	if failed != nil || !slices.Contains(todo, t.text.addFingerprint) && !slices.Contains(todo, t.text.addResult) {
		return err
	}
	return fmt.Errorf("%w. The table is from release 7682d112. Call CreateTable, or run: %s", err, sqltable.Script(todo))
}
