package postgres

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"

	"github.com/jackc/pgx/v5/pgconn"

	"github.com/hapaxkv/hapax/internal/app/store"
	pginbox "github.com/hapaxkv/hapax/internal/app/store/postgres/inbox"
	"github.com/hapaxkv/hapax/internal/clientkit/sqlstore"
	"github.com/hapaxkv/hapax/internal/sqltable"
)

// DefaultTable is the name of the table of requests.
const DefaultTable = sqlstore.DefaultRequestTable

const insufficientPrivilege = "42501"

// use says who uses the tables, and so which of them may be created.
type use int

const (
	asStore    use = iota // all
	asOldStore            // none, unless the table of requests exists
	asTool                // none
)

// tables are those of a gateway in PostgreSQL.
type tables struct {
	db       *sql.DB
	requests sqlstore.Requests
	notes    sqlstore.Notes

	given, schema, name string // the option table, and its parts
	use                 use
	options             store.Options // for the id that the store must have
	successor           *tables       // the new store of a migration, if that is PostgreSQL too

	ready    atomic.Pointer[layout]
	outdated atomic.Pointer[error] // a later release has changed the tables since they were ready
	created  atomic.Bool           // this process has found no table of requests
	creating chan struct{}         // has an item while one call creates them
}

func newTables(db *sql.DB, table string) (*tables, error) {
	requests, err := sqlstore.NewRequests(db, sqltable.Postgres, table)
	t := &tables{db: db, requests: requests, notes: requests.Notes(), given: table, creating: make(chan struct{}, 1)}
	t.schema, t.name = sqltable.Split(table)
	t.requests.Rewrite = t.rewrite
	return t, err
}

// Schema returns the SQL that creates all tables, with this name for the table of requests.
func Schema(table string) (string, error) {
	t, err := newTables(new(sql.DB), table)
	own := slices.Concat(t.requests.Schema(), []string{t.requests.OpenIndex()}, t.notes.Schema())
	return strings.Join(own, ";\n") + ";\n" + ownInbox(t.schema, t.name).SQL(), err
}

// inspectTables returns the layout, or why the tables must be neither used nor created.
func (t *tables) inspectTables(ctx context.Context) (*layout, error) {
	l, err := t.survey(ctx)
	if err == nil {
		err = t.check(ctx, l)
	}
	if err != nil || t.successor == nil {
		return l, err
	}
	next, err := t.successor.survey(ctx)
	if err == nil && next.database == l.database && (next.requests == l.requests || next.inbox == l.inbox) {
		err = errors.New("it shares tables with the new store. Give the new store another name in the option table")
	}
	return l, err
}

// verify returns why the tables must not be used. It changes nothing.
func (t *tables) verify(ctx context.Context) error {
	if t.use == asTool || t.ready.Load() != nil {
		return t.create(ctx)
	}
	_, err := t.inspectTables(ctx)
	return err
}

// create finds the tables, and creates those that this program may create, until it has succeeded once. A table that vanishes later
// stays missing, because an empty one would let every retry run again.
func (t *tables) create(ctx context.Context) error {
	if refusal := t.outdated.Load(); refusal != nil {
		return *refusal
	}
	if t.ready.Load() != nil {
		return nil
	}
	select {
	case t.creating <- struct{}{}:
		defer func() { <-t.creating }()
	case <-ctx.Done():
		return ctx.Err()
	}
	if t.ready.Load() != nil {
		return nil
	}
	l, err := t.inspectTables(ctx)
	if err == nil && t.use != asTool {
		l, err = t.complete(ctx, l)
	}
	if refusal, ok := errors.AsType[*pgconn.PgError](err); ok && refusal.Code == insufficientPrivilege { // err has the whole script
		return fmt.Errorf("the tables are missing or old, and this user may not create them: %w. Let the owner run the SQL that 'hapax schema' prints", refusal)
	}
	if err == nil {
		l.pinned = t.pin(l)
		t.ready.Store(l)
	}
	return err
}

// complete creates all missing tables in one transaction, so that no other gateway sees a part of them.
func (t *tables) complete(ctx context.Context, l *layout) (*layout, error) {
	if l.requests.Exists() {
		if err := t.requests.Upgrade(ctx, l.requests); err != nil {
			return nil, err
		}
	}
	if t.missing(l) == nil {
		return l, nil
	}
	err := sqltable.Ensure(ctx, t.db, sqltable.Postgres, func() (_ []string, err error) {
		l, err = t.inspectTables(ctx)
		if err != nil { // another gateway may have been faster
			return nil, err
		}
		if !l.requests.Exists() {
			t.created.Store(true)
		}
		return t.missing(l), nil
	})
	if err != nil {
		return nil, err
	}
	return t.survey(ctx)
}

// missing returns the statements that create what the layout lacks.
func (t *tables) missing(l *layout) (todo []string) {
	if !l.requests.Exists() {
		todo = append(t.requests.Schema(), t.requests.OpenIndex())
	}
	if !l.notes.Exists() {
		todo = append(todo, t.notes.Schema()...)
	}
	if _, missing := l.inboxTables(); missing != "" {
		todo = append(todo, l.inbox.SQL())
	}
	if todo != nil && l.home != "" {
		todo = slices.Insert(todo, 0, "SET LOCAL search_path TO "+sqltable.Quote(l.home))
	}
	return todo
}

// inboxTables says where the inbox is, and creates it if necessary.
func (t *tables) inboxTables(ctx context.Context) (pginbox.Tables, error) {
	if err := t.create(ctx); err != nil {
		return pginbox.Tables{}, err
	}
	l := t.pinnedLayout()
	inbox := l.inbox
	inbox.Check = l.idCheck
	return inbox, nil
}
