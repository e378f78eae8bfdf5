package store

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"

	"github.com/jackc/pgx/v5/pgconn"

	"github.com/hapaxkv/hapax/internal/app/inbox"
	"github.com/hapaxkv/hapax/internal/app/inbox/pgstore"
	"github.com/hapaxkv/hapax/internal/clientkit/sqlstore"
	"github.com/hapaxkv/hapax/internal/sqltable"
)

// DefaultTable is the name of the table of requests.
const DefaultTable = sqlstore.DefaultRequestTable

const insufficientPrivilege = "42501"

// tables are those of a gateway in PostgreSQL.
type tables struct {
	db       *sql.DB
	requests sqlstore.Requests
	notes    sqlstore.Notes

	exist    atomic.Bool
	creating chan struct{} // has an item while one call creates them
}

func newTables(db *sql.DB, name string) (*tables, error) {
	requests, err := sqlstore.NewRequests(db, sqltable.Postgres, name)
	return &tables{db: db, requests: requests, notes: requests.Notes(), creating: make(chan struct{}, 1)}, err
}

// Schema returns the SQL that creates all tables, with this name for the table of requests.
func Schema(table string) (string, error) {
	t, err := newTables(new(sql.DB), table)
	own := slices.Concat(t.requests.Schema(), []string{t.requests.OpenIndex()}, t.notes.Schema())
	return strings.Join(own, ";\n") + ";\n" + pgstore.Schema, err
}

// create creates the tables that are missing, until it has succeeded once. A table that vanishes later stays
// missing, because an empty one would let every retry run again.
func (t *tables) create(ctx context.Context) error {
	if t.exist.Load() {
		return nil
	}
	select {
	case t.creating <- struct{}{}:
		defer func() { <-t.creating }()
	case <-ctx.Done():
		return ctx.Err()
	}
	if t.exist.Load() {
		return nil
	}
	err := t.requests.Create(ctx)
	if err == nil {
		err = t.notes.Create(ctx)
	}
	if err == nil {
		err = sqltable.CreateTable(ctx, t.db, sqltable.Postgres, "hapax_inbox_events", pgstore.Schema)
	}
	t.exist.Store(err == nil)
	if refusal, ok := errors.AsType[*pgconn.PgError](err); ok && refusal.Code == insufficientPrivilege { // err has the whole script
		return fmt.Errorf("the tables are missing or old, and this user may not create them: %w. Let the owner run the SQL that 'hapax schema' prints", refusal)
	}
	return err
}

// inboxWithTables creates the tables before a gateway attends to an inbox.
type inboxWithTables struct {
	inbox.Store
	tables *tables
}

func (i inboxWithTables) Attend(ctx context.Context, route string) error {
	if err := i.tables.create(ctx); err != nil {
		return err
	}
	return i.Store.Attend(ctx, route)
}
