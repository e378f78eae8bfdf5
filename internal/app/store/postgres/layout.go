package postgres

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	pginbox "github.com/hapaxkv/hapax/internal/app/store/postgres/inbox"
	"github.com/hapaxkv/hapax/internal/sqltable"
)

// layout says where the tables of a store are, or where they belong. All are in the schema of the table of requests.
// The exception is an inbox of version 1, which stays where it was created.
type layout struct {
	database string // differs between two databases, whatever their URLs are
	home     string // the schema of the table of requests
	// mayCreateFirst says whether this user may create a table in the first schema of its search path.
	mayCreateFirst bool

	all             sqltable.Tables // with our names, in any schema
	requests, notes sqltable.Located
	inbox           pginbox.Tables
	borrowed        bool // the inbox is not named after the table of requests, or not beside it

	pinned // once the tables are ready
}

// ownInbox returns the inbox that belongs to a table of requests. Two tables never have the same.
func ownInbox(schema, table string) pginbox.Tables {
	switch table {
	case DefaultTable:
		return pginbox.Tables{Schema: schema, Prefix: pginbox.DefaultPrefix}
	case "hapax": // the rule below would give it the default
		return pginbox.Tables{Schema: schema, Prefix: pginbox.DefaultPrefix + "own_"}
	}
	return pginbox.Tables{Schema: schema, Prefix: table + "_inbox_"}
}

// survey reads the layout from the catalog. It needs no permission, and changes nothing.
func (t *tables) survey(ctx context.Context) (l *layout, err error) {
	l = &layout{}
	var first string
	err = t.db.QueryRowContext(ctx, `SELECT current_database() || extract(epoch FROM pg_postmaster_start_time()),
		coalesce(current_schema(), ''), has_schema_privilege(current_schema(), 'CREATE') IS TRUE`).Scan(&l.database, &first, &l.mayCreateFirst)
	if err != nil {
		return nil, err
	}
	notes := t.name + "_notes"
	names := slices.Concat([]string{t.name, notes}, ownInbox("", t.name).Names(), ownInbox("", DefaultTable).Names())
	l.all, err = sqltable.Locate(ctx, t.db, names...)
	if err != nil {
		return nil, err
	}
	// A table is used where the search path finds it (E2), unless it is that of another user, and this one has a schema for its own.
	l.requests = l.all.Find(t.schema, t.name)
	if t.schema == "" && t.use == asStore && l.requests.Rank > 1 && !l.requests.Writable && l.mayCreateFirst {
		l.requests = sqltable.Located{}
	}
	l.home = cmp.Or(l.requests.Schema, t.schema, first)
	l.notes = l.all.Find(t.schema, notes)
	if l.notes.Schema != l.home && l.all.Find(l.notes.Schema, t.name).Exists() {
		l.notes = sqltable.Located{} // those of another table of requests
	}
	l.inbox = ownInbox(l.home, t.name)
	return l, t.borrowedInbox(ctx, l)
}

// borrowedInbox finds the inbox of version 1, which has the default names, and is wherever the search path leads. It stays
// in use, because it has events, and gateways of that version may still add more. Two inboxes would also break order-by.
func (t *tables) borrowedInbox(ctx context.Context, l *layout) error {
	old := l.all.Find("", ownInbox("", DefaultTable).Events())
	inOld := ownInbox(old.Schema, DefaultTable)
	if l.notes.Version != 1 || !old.Exists() || inOld == l.inbox {
		return nil
	}
	// The output of hapax schema adds an empty inbox to tables of version 1. That must not hide their events.
	own := l.all.Find(l.home, l.inbox.Routes())
	inUse, err := own.Has(ctx, t.db, "true")
	if err != nil || inUse || own.Version == 1 {
		return err
	}
	// A user without permissions on the old inbox has no events there. It gets its own, if that is possible.
	if t.mayUse(old) || !own.Exists() && !l.requests.MayCreate {
		l.inbox, l.borrowed = inOld, true
	}
	return nil
}

func (t *tables) mayUse(table sqltable.Located) bool {
	return table.Writable || table.Readable && t.use == asTool
}

// inboxTables returns those that exist, and the name of one that is missing.
func (l *layout) inboxTables() (found sqltable.Tables, missing string) {
	for _, name := range l.inbox.Names() {
		if table := l.all.Find(l.inbox.Schema, name); table.Exists() {
			found = append(found, table)
		} else {
			missing = name
		}
	}
	return found, missing
}

func (l *layout) checkVersion() error {
	inbox, _ := l.inboxTables()
	for _, table := range append(inbox, l.requests, l.notes) {
		if err := table.CheckVersion(); err != nil {
			return err
		}
	}
	return nil
}

// check returns why the tables must be neither used nor created.
func (t *tables) check(ctx context.Context, l *layout) error {
	if err := l.checkVersion(); err != nil {
		return err
	}
	if !l.requests.Exists() && t.use != asStore {
		return t.noTables(l)
	}
	if t.use == asTool { // an operator may look at what is left
		return nil
	}
	if anothers, err := t.inboxIsAnothers(ctx, l); anothers || err != nil {
		return err
	}
	missing, witnesses := t.loss(l)
	for _, witness := range witnesses {
		used, err := witness.Has(ctx, t.db, "true")
		if err != nil {
			return err
		}
		if used || witness == l.notes && !l.requests.Exists() { // notes expire, but were never created without the requests
			return fmt.Errorf("the table %s.%s is missing, although %s was in use. An empty table would let retries run again, or lose events. "+
				"Restore it, or correct the search_path. If the other table belongs to another service, set the option table in the URL. "+
				"To accept the loss, run the SQL that 'hapax schema' prints", l.home, missing, witness)
		}
	}
	return nil
}

// borrowersSQL asks whether a table of notes has version 1, and has no other inbox of that version in its schema than $1.
const borrowersSQL = `SELECT EXISTS (
	SELECT FROM pg_class notes JOIN pg_attribute ON attrelid = notes.oid AND attname = 'expires_at_us'
	WHERE relkind = 'r' AND relname LIKE '%\_notes'
	AND NOT EXISTS (SELECT FROM pg_constraint WHERE conrelid = notes.oid AND conname LIKE 'hapax\_version\_%')
	AND NOT EXISTS (SELECT FROM pg_class i WHERE i.relnamespace = notes.relnamespace AND i.relname = 'hapax_inbox_routes' AND i.oid <> to_regclass($1)))`

// inboxIsAnothers reports whether the inbox is the only trace of a gateway, and another store explains it. In version 1,
// each store has created an inbox with the default names. Its rows then do not show that the default table has existed.
func (t *tables) inboxIsAnothers(ctx context.Context, l *layout) (anothers bool, err error) {
	routes := l.all.Find(l.inbox.Schema, l.inbox.Routes())
	_, missing := l.inboxTables()
	if l.notes.Exists() || missing != "" || routes.Version != 1 {
		return false, nil
	}
	err = t.db.QueryRowContext(ctx, borrowersSQL, routes.Quoted()).Scan(&anothers)
	return anothers, err
}

func (t *tables) noTables(l *layout) error {
	elsewhere := ""
	if i := slices.IndexFunc(l.all, func(table sqltable.Located) bool { return table.Name == t.name }); i >= 0 {
		elsewhere = fmt.Sprintf(", but there is %s", l.all[i])
	}
	return fmt.Errorf("there is no table %s%s. Check the database, the user, its search_path and the option table in the URL. "+
		"Only a gateway creates the tables, in its new store, and 'hapax schema' prints their SQL", t.given, elsewhere)
}

// loss returns a table that is missing, and the tables whose rows would show that it has existed.
func (t *tables) loss(l *layout) (missing string, witnesses sqltable.Tables) {
	inbox, missing := l.inboxTables()
	switch {
	case !l.requests.Exists():
		if l.notes.Exists() {
			inbox = append(inbox, l.notes)
		}
		return t.name, inbox
	case !l.notes.Exists(): // httpidem creates only the table of requests
		return t.name + "_notes", inbox
	case missing == "":
		return "", nil
	case len(inbox) == 0 && l.notes.Version == 1 && !t.couldHaveInbox(l):
		return missing, nil
	}
	return missing, append(inbox, l.requests, l.notes)
}

// couldHaveInbox is false if a gateway of version 1 has had no permission to use an inbox, or to create one.
func (t *tables) couldHaveInbox(l *layout) bool {
	events := ownInbox("", DefaultTable).Events()
	return slices.ContainsFunc(l.all, func(table sqltable.Located) bool { return table.Name == events && table.Writable }) ||
		l.mayCreateFirst && !l.all.Find("", events).Exists()
}
