package dedup

import (
	"context"
	"database/sql"
	"errors"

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

// SQL is a store in one table of your own database. It uses the database's clock, and is as
// durable as the database's commits. It imports no driver: open db with the driver of your
// choice. For SQLite, set a busy timeout, because otherwise a writer gets an error while
// another one is writing. Also set journal_mode to WAL and synchronous to FULL: with SQLite's
// default journal, a power cut can undo a commit.
// Also begin transactions with BEGIN IMMEDIATE. With modernc.org/sqlite, open
//
//	file:dedup.db?_pragma=busy_timeout(5000)&_pragma=journal_mode(WAL)&_pragma=synchronous(FULL)&_txlock=immediate
//
// In PostgreSQL, put the schema into the table's name, as in public.hapax_dedup. Otherwise the
// search_path decides, and each tenant's schema may get a separate table. Do not cancel a backend
// whose wait_event is SyncRep: the store can mistake the cancelled wait for a replicated commit,
// which a failover can then lose. Keep the clocks of replicas synchronised.
type SQL struct {
	onRecords
	table noticingTable
}

// NewSQL returns a store in the table Options.Table of db. Create the table with
// [SQL.CreateTable]. Call [SQL.Expire] regularly: it deletes expired rows. This only keeps the
// table small, because the store ignores expired rows anyway. NewSQL panics if Options.Table is empty.
func NewSQL(db *sql.DB, dialect Dialect, o Options) *SQL {
	requireOwn("Table", o.Table, "hapax_dedup")
	table, err := sqlstore.New(db, dialect, o.Table)
	noticing := noticingTable{table, db, dialect, new(outages)}
	s := &SQL{onRecords{o.normal(maxRetention), noticing}, noticing}
	s.err = errors.Join(s.err, named("", err))
	return s
}

// Schema returns the statements that create the table and its index. Use it if you manage your
// schema with another tool.
func (s *SQL) Schema() ([]string, error) { return s.table.Schema(), s.err }

// CreateTable creates the table and its index if they do not exist, and adds the columns that a
// table of an earlier release lacks. If nothing is missing, it takes no lock and needs no right
// to create tables, so you can call it at every start. If it cannot make a change, its error
// contains the statements to run.
func (s *SQL) CreateTable(ctx context.Context) error {
	if s.err != nil {
		return s.err
	}
	return named("", s.table.Create(ctx))
}

// AcceptTx accepts the key as part of your transaction. The accept and everything else in the
// transaction are committed together or not at all. So an effect in the same database happens
// exactly once.
//
// If AcceptTx returns an error, roll the transaction back. Call AcceptTx last: it locks the row
// until the commit, and claims of the key wait for it. [Consumer.Handle] recognises that the
// handler has accepted the key in this way.
//
// If another claim has taken over, the error is [ErrStale]. At isolation levels above read
// committed, AcceptTx fails if the lease is renewed during the transaction. The store retries its
// own statements after a serialization failure, but you must retry your transaction yourself. If
// every effect needs an audit record, write it in the same transaction with audit.SQL.RecordTx.
func (s *SQL) AcceptTx(ctx context.Context, tx *sql.Tx, key, token string) error {
	inTx := s.table
	inTx.Table = inTx.On(tx)
	return (&onRecords{s.settings, inTx}).Accept(ctx, key, token)
}

// Expire deletes expired rows, 1000 per transaction. It returns the number of deleted rows,
// even if it ends with an error. It may run at any time and in several processes at once.
func (s *SQL) Expire(ctx context.Context) (deleted int64, err error) {
	if s.err != nil {
		return 0, s.err
	}
	deleted, err = s.table.Expire(ctx)
	return deleted, named("", err)
}
