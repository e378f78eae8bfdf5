package audit

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"iter"
	"regexp"

	"github.com/hapaxkv/hapax/internal/sqltable"
)

// Dialect is the SQL dialect of a database.
type Dialect = sqltable.Dialect

const (
	// Postgres is PostgreSQL.
	Postgres = sqltable.Postgres
	// SQLite is SQLite 3.24 or later. Older versions lack ON CONFLICT.
	SQLite = sqltable.SQLite
)

// DefaultTable is the name of the table if NewSQL gets none.
const DefaultTable = "hapax_audit"

// SQL is a sink that inserts one row per record. It declares itself Durable, because the
// database's commits are durable. In PostgreSQL it turns synchronous_commit on for them. In
// SQLite, set journal_mode to WAL and synchronous to FULL.
//
// A row contains the ID, the database's time, and the record as JSON. The column has the type
// text, because jsonb refuses some strings and does not keep the order.
type SQL struct {
	db      *sql.DB
	dialect Dialect
	table   string
	err     error // of the arguments; every call returns it
}

// tableName matches a table name, with or without a schema. The name becomes part of the
// statements.
var tableName = regexp.MustCompile(`^[A-Za-z_][A-Za-z0-9_]{0,62}(\.[A-Za-z_][A-Za-z0-9_]{0,62})?$`)

// NewSQL returns a sink that uses a table of db. If table is empty, it uses DefaultTable. A
// name may consist of letters, digits and underscores. If it contains anything else, every call
// returns an error.
func NewSQL(db *sql.DB, dialect Dialect, table string) *SQL {
	if table == "" {
		table = DefaultTable
	}
	s := &SQL{db: db, dialect: dialect, table: table}
	switch {
	case !dialect.Known():
		s.err = fmt.Errorf("audit: unknown dialect %d", int(dialect))
	case !tableName.MatchString(table):
		s.err = fmt.Errorf("audit: not the name of a table: %q", table)
	case db == nil:
		s.err = errors.New("audit: no database")
	}
	return s
}

// CreateTable creates the table if it does not exist. Otherwise it takes no lock and needs no
// right to create tables, so you can call it at every start.
func (s *SQL) CreateTable(ctx context.Context) error {
	if s.err != nil {
		return s.err
	}
	recordedAt := "TIMESTAMPTZ NOT NULL DEFAULT clock_timestamp()"
	if s.dialect == SQLite {
		recordedAt = "TEXT NOT NULL DEFAULT (strftime('%Y-%m-%dT%H:%M:%fZ', 'now'))"
	}
	create := "CREATE TABLE IF NOT EXISTS " + s.table +
		" (record_id TEXT PRIMARY KEY, recorded_at " + recordedAt + ", record TEXT NOT NULL)"
	if err := sqltable.CreateTable(ctx, s.db, s.dialect, s.table, create); err != nil {
		return fmt.Errorf("audit: %w", err)
	}
	return nil
}

// Durability implements Sink. It returns Durable.
func (s *SQL) Durability() Durability { return Durable }

// Record implements Sink. It returns ErrInvalid or an error of the database.
func (s *SQL) Record(ctx context.Context, r *Record) error {
	return s.insert(ctx, s.db, r)
}

// RecordTx stores the record as part of your transaction. The effect and its evidence are then
// committed together or not at all.
func (s *SQL) RecordTx(ctx context.Context, tx *sql.Tx, r *Record) error {
	return s.insert(ctx, tx, r)
}

func (s *SQL) insert(ctx context.Context, on execer, r *Record) error {
	if s.err != nil {
		return s.err
	}
	line, err := r.encode()
	if err != nil {
		return err
	}
	text := "INSERT INTO " + s.table + " (record_id, record) VALUES (" + s.dialect.Argument(1) + ", " + s.dialect.Argument(2) +
		") ON CONFLICT (record_id) DO NOTHING"
	if s.dialect == Postgres {
		text += " RETURNING " + sqltable.AtLeastDurable
	}
	return s.exec(ctx, on, text, r.ID, string(line))
}

// Records returns all stored records, in the order in which they were stored. After an error,
// it stops.
func (s *SQL) Records(ctx context.Context) iter.Seq2[*Record, error] {
	return func(yield func(*Record, error) bool) {
		if s.err != nil {
			yield(nil, s.err)
			return
		}
		rows, err := s.db.QueryContext(ctx, "SELECT record FROM "+s.table+" ORDER BY recorded_at, record_id")
		if err != nil {
			yield(nil, fmt.Errorf("audit: %w", err))
			return
		}
		defer func() { _ = rows.Close() }() // rows.Err below returns the error that matters
		for rows.Next() {
			r, err := scanRecord(rows)
			if !yield(r, err) || err != nil {
				return
			}
		}
		if err := rows.Err(); err != nil {
			yield(nil, fmt.Errorf("audit: %w", err))
		}
	}
}

func scanRecord(rows *sql.Rows) (*Record, error) {
	var line string
	if err := rows.Scan(&line); err != nil {
		return nil, fmt.Errorf("audit: %w", err)
	}
	r, err := decode([]byte(line))
	if err != nil {
		return nil, fmt.Errorf("audit: a row that is no record: %w", err)
	}
	return r, nil
}

// execer is a database or a transaction.
type execer interface {
	ExecContext(ctx context.Context, query string, args ...any) (sql.Result, error)
}

func (s *SQL) exec(ctx context.Context, on execer, query string, args ...any) error {
	if _, err := on.ExecContext(ctx, query, args...); err != nil {
		return fmt.Errorf("audit: %w", err)
	}
	return nil
}
