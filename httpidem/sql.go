package httpidem

import (
	"context"
	"database/sql"
	"fmt"
	"strings"

	"github.com/hapaxkv/hapax/internal/clientkit/operation"
	"github.com/hapaxkv/hapax/internal/clientkit/sqlstore"
	"github.com/hapaxkv/hapax/internal/sqltable"
)

// Dialect is the SQL dialect of a database.
type Dialect = sqltable.Dialect

const (
	// Postgres is PostgreSQL.
	Postgres = sqltable.Postgres
	// SQLite is SQLite 3.35 or later. Older versions lack RETURNING.
	SQLite = sqltable.SQLite
)

// SQL keeps operations in one table of your own database. It imports no driver: open db with
// the driver of your choice. The backends of all modes share the table. The mode of the
// request that runs an operation decides: if it is strict or hold, no request takes the operation over,
// even in lease mode.
//
// For SQLite, set a busy timeout, journal_mode WAL and synchronous FULL. With SQLite's default
// journal, a power cut can undo a commit.
// Also begin transactions with BEGIN IMMEDIATE. With modernc.org/sqlite, open
//
//	file:httpidem.db?_pragma=busy_timeout(5000)&_pragma=journal_mode(WAL)&_pragma=synchronous(FULL)&_txlock=immediate
//
// In PostgreSQL, put the schema into the table's name, as in public.hapax_httpidem. Otherwise the
// search_path decides, and each tenant's schema may get a separate table. Do not cancel a backend
// whose wait_event is SyncRep: the store can mistake the cancelled wait for a replicated commit,
// which a failover can then lose.
//
// Records are as durable as the database's commits. Leases use the database's clock, so keep the
// clocks of replicas synchronised. Give the store its own sql.DB with SetMaxOpenConns. In a shared
// pool, handlers can hold every connection, and leases are then renewed too late.
//
// The handler's effect and its response are committed in separate transactions. If the effect is in
// the same database, store [Operation.ID] with it in a unique column, so that a second run cannot
// repeat it.
//
// To end an operation whose outcome is unknown, use "hapax ops --store postgres://...". With
// SQLite, or from your own code, use [SQL.Unknown], [SQL.Resolve] and [SQL.Release]. To release a
// key in strict mode, delete its row. The column "key" holds [Config.KeyPrefix] followed by
// [Operation.ID].
type SQL struct {
	db    *sql.DB
	table sqlstore.Requests
	err   error // of the arguments; every call returns it
}

// NewSQL returns a SQL that uses a table of db. If table is empty, the name is
// "hapax_httpidem". The name has up to 48 characters of a-z, 0-9 and _, and does not begin with
// a digit. For PostgreSQL, a schema name of the same form and a dot may precede it.
func NewSQL(db *sql.DB, dialect Dialect, table string) *SQL {
	if table == "" {
		table = sqlstore.DefaultRequestTable
	}
	t, err := sqlstore.NewRequests(db, dialect, table)
	return &SQL{db: db, table: t, err: inSQL(err)}
}

// Strict returns a backend that behaves like the one of the function [Strict].
func (s *SQL) Strict() Backend { return s.backend(operation.Strict) }

// Lease returns a backend that behaves like the one of the function [Lease].
func (s *SQL) Lease() Backend { return s.backend(operation.Lease) }

// Hold returns a backend that behaves like the one of the function [Hold]. To end an operation whose
// outcome is unknown, see [SQL.Unknown].
func (s *SQL) Hold() Backend { return s.backend(operation.Hold) }

func (s *SQL) backend(mode operation.Mode) Backend {
	schema, _ := s.Schema() // it has the table's name
	return &backend{
		mode: mode, records: [...]any{s.db, strings.Join(schema, "")}, anyRetention: true,
		store: sqlStore{s.table, s.err},
	}
}

// Schema returns the statements that create the table and its index. Use it if you manage your
// schema with another tool.
func (s *SQL) Schema() ([]string, error) { return s.table.Schema(), s.err }

// CreateTable creates the table and its index if they do not exist. Otherwise it takes no lock
// and needs no right to create tables, so you can call it at every start.
func (s *SQL) CreateTable(ctx context.Context) error {
	if s.err != nil {
		return s.err
	}
	return inSQL(s.table.Create(ctx))
}

// Expire deletes expired operations, 1000 per transaction, and returns how many it has deleted.
// Call it regularly to keep the table small. The backends ignore expired operations anyway. It
// may run at any time and in several processes at once.
func (s *SQL) Expire(ctx context.Context) (deleted int64, err error) {
	if s.err != nil {
		return 0, s.err
	}
	deleted, err = s.table.Expire(ctx)
	return deleted, inSQL(err)
}

// inSQL names the database as the source of an error.
func inSQL(err error) error {
	if err == nil {
		return nil
	}
	return fmt.Errorf("httpidem: the database: %w", err)
}
