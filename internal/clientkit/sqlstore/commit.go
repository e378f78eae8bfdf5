package sqlstore

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/hapaxkv/hapax/internal/clientkit/operation"
	"github.com/hapaxkv/hapax/internal/sqltable"
)

func (t *Table) inTransaction() bool {
	_, is := t.on.(*sql.Tx)
	return is
}

// run sends one statement. After a serialization failure in the caller's transaction, only the caller can start again.
func (t *Table) run(ctx context.Context, text string, send func(text string) error) error {
	if t.Rewrite != nil {
		text = t.Rewrite(text)
	}
	if t.inTransaction() {
		return send(strings.ReplaceAll(text, sqltable.Durable, sqltable.AtLeastDurable))
	}
	return sqltable.Retry(ctx, func() error { return send(text) })
}

func (t *Table) exec(ctx context.Context, text string, arguments ...any) (changedRows int64, err error) {
	err = t.run(ctx, text, func(text string) error {
		result, err := t.on.ExecContext(ctx, text, arguments...)
		if err == nil {
			changedRows, err = result.RowsAffected()
		}
		return err
	})
	return changedRows, err
}

// all returns the rows of a statement, after its commit.
func all[T any](ctx context.Context, t *Table, fields func(*T) []any, text string, arguments ...any) (rows []T, err error) {
	err = t.run(ctx, text, func(text string) error {
		rows, err = sqltable.All(ctx, t.on, fields, text, arguments...)
		return err
	})
	return rows, err
}

// scan reads the only row of a statement, or returns sql.ErrNoRows. After another error, the fields mean nothing.
func (t *Table) scan(ctx context.Context, fields []any, text string, arguments ...any) error {
	return t.run(ctx, text, func(text string) error { return t.on.QueryRowContext(ctx, text, arguments...).Scan(fields...) })
}

// fact is what a call has written or read.
type fact struct {
	name     string // of the row
	token    string // "" for any
	accepted bool
}

// slowCall is the duration from which somebody may have cancelled a call's wait for the standby.
const slowCall = time.Second

// confirmIfSlow follows a successful call on a row. If a wait for the synchronous standby is cancelled, PostgreSQL reports
// success with a warning, and database/sql drops the warning. A second commit after each call would halve the speed.
// But people, watchdogs and drivers cancel only calls that hang. So a slow call counts when a quick one has followed it.
func (t *Table) confirmIfSlow(ctx context.Context, f fact, began time.Time) error {
	doubtful := func() bool { return time.Since(began) >= slowCall || ctx.Err() != nil }
	if t.dialect != sqltable.Postgres || t.ReportsCancelledWaits || t.inTransaction() || !doubtful() {
		return nil
	}
	if db, ok := t.on.(*sql.DB); ok { // the wait for a free connection must not count
		conn, err := db.Conn(ctx)
		if err != nil {
			return unconfirmed(err)
		}
		defer conn.Close()
		t = t.On(conn)
	}
	for {
		began = time.Now()
		if err := t.confirm(ctx, f); err != nil || !doubtful() {
			return err
		}
	}
}

// confirm returns when the synchronous standby has the fact, if there is such a standby. It reads the row again, because
// it may reach a new primary that lacks the fact.
func (t *Table) confirm(ctx context.Context, f fact) error {
	var token, state string
	err := t.scan(ctx, []any{&token, &state}, t.text.confirm, f.name)
	if errors.Is(err, sql.ErrNoRows) || err == nil && (f.token != "" && token != f.token || f.accepted && state != "accepted") {
		err = errors.New("it has changed")
	}
	return unconfirmed(err)
}

// unconfirmed says that the call may have taken effect, even if err is a failed dial.
func unconfirmed(err error) error {
	if err == nil {
		return nil
	}
	return operation.Marked{Mark: operation.ErrNoReply, Err: fmt.Errorf("cannot confirm that the record is durable: %w", err)}
}
