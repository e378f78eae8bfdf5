package sqltable

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"strings"
	"time"
)

// Querier contains the common methods of *sql.DB, *sql.Conn and *sql.Tx.
type Querier interface {
	ExecContext(ctx context.Context, query string, args ...any) (sql.Result, error)
	QueryContext(ctx context.Context, query string, args ...any) (*sql.Rows, error)
	QueryRowContext(ctx context.Context, query string, args ...any) *sql.Row
}

// All returns the rows of a query. fields says where the columns go. It reads to the end, because an
// error of the commit is reported after the last row.
func All[T any](ctx context.Context, on Querier, fields func(*T) []any, query string, args ...any) (all []T, err error) {
	rows, err := on.QueryContext(ctx, query, args...)
	if err != nil {
		return nil, err
	}
	defer rows.Close()
	for rows.Next() {
		var row T
		if err := rows.Scan(fields(&row)...); err != nil {
			return nil, err
		}
		all = append(all, row)
	}
	return all, errors.Join(rows.Err(), rows.Close())
}

// CreateTable runs the statement create, unless the table exists. table is its name as
// statements spell it.
func CreateTable(ctx context.Context, db *sql.DB, d Dialect, table, create string) error {
	return Ensure(ctx, db, d, func() ([]string, error) {
		columns, err := Catalog(ctx, db, d, Grammars[d].Columns, table)
		if err != nil || len(columns) > 0 {
			return nil, err
		}
		return []string{create}, nil
	})
}

// Script joins statements for a person to run.
func Script(statements []string) string { return strings.Join(statements, "; ") + ";" }

// Catalog runs a query of the grammar that returns names of the table's columns.
func Catalog(ctx context.Context, on Querier, d Dialect, query, table string) (names []string, err error) {
	var schema sql.NullString
	if dot := strings.LastIndexByte(table, '.'); dot >= 0 { // a quoted schema can have a dot
		schema, table = sql.NullString{String: table[:dot], Valid: true}, table[dot+1:]
	}
	if d == SQLite { // it takes names without quotes
		table = strings.Trim(table, `"`)
	}
	return All(ctx, on, func(name *string) []any { return []any{name} }, query, table, schema)
}

const (
	// createAttempts: if several processes change the table at once, all but one can get an
	// error, even with IF NOT EXISTS. This can happen once for each of two statements.
	createAttempts = 3
	// While a change waits for its lock, PostgreSQL makes all later statements on the table wait
	// too. So it waits only briefly, and then lets them run for lockPause.
	limitLockWait = `SET LOCAL lock_timeout = '200ms'`
	lockPause     = 800 * time.Millisecond
)

// Ensure runs the statements that missing returns.
func Ensure(ctx context.Context, db *sql.DB, d Dialect, missing func() ([]string, error)) error {
	for failures := 0; ; {
		todo, err := missing()
		if err != nil {
			return fmt.Errorf("looking for the table: %w", err)
		}
		if len(todo) == 0 {
			return nil
		}
		if err = define(ctx, db, d, todo); err == nil {
			return nil
		}
		if State(err) == LockNotAvailable {
			select {
			case <-time.After(lockPause):
				continue
			case <-ctx.Done():
				return fmt.Errorf("the table must be changed, but another transaction keeps it locked: %w", errors.Join(err, ctx.Err()))
			}
		}
		if failures++; failures == createAttempts || ctx.Err() != nil {
			return fmt.Errorf("creating or changing the table: %w. If this user lacks the permission, let the owner run: %s", err, Script(todo))
		}
	}
}

// define runs statements that create or change a table.
func define(ctx context.Context, db *sql.DB, d Dialect, statements []string) error {
	if d == SQLite { // no transaction: one that reads first fails at once if another process writes
		return runAll(ctx, db, statements)
	}
	tx, err := db.BeginTx(ctx, nil)
	if err != nil {
		return err
	}
	defer func() { _ = tx.Rollback() }() // after the commit it does nothing
	if err := runAll(ctx, tx, append([]string{limitLockWait}, statements...)); err != nil {
		return err
	}
	return tx.Commit()
}

func runAll(ctx context.Context, on Querier, statements []string) error {
	for _, text := range statements {
		if _, err := on.ExecContext(ctx, text); err != nil {
			return err
		}
	}
	return nil
}
