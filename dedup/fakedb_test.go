package dedup_test

import (
	"context"
	"database/sql"
	"database/sql/driver"
	"errors"
	"io"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// ownToken in a row stands for the token that the first statement has sent.
const ownToken = "OWN TOKEN"

// step is the expected next statement and the database's answer.
type step struct {
	begins   string // the beginning of the statement
	row      []driver.Value
	end      error // the error after the row; nil means that there are no more rows
	affected int64
	err      error
}

// fakeDB is a database/sql driver that gives the answers in steps. It covers cases that are
// rare with a real database. The module conformance tests the statements on real databases.
type fakeDB struct {
	mu    sync.Mutex
	steps []step
	texts []string
	args  [][]driver.NamedValue
}

func openFake(t *testing.T, steps ...step) (*sql.DB, *fakeDB) {
	f := &fakeDB{steps: steps}
	db := sql.OpenDB(f)
	t.Cleanup(func() {
		require.NoError(t, db.Close())
		require.Empty(t, f.steps, "steps not taken")
	})
	return db, f
}

func (f *fakeDB) next(text string, args []driver.NamedValue) (step, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.texts, f.args = append(f.texts, text), append(f.args, args)
	if strings.Contains(text, "pg_stat_activity") { // there was no outage
		return step{row: []driver.Value{int64(time.Hour / time.Millisecond)}}, nil
	}
	if strings.Contains(text, "pragma_journal_mode") { // SQLite is durable
		return step{row: []driver.Value{"wal", int64(2)}}, nil
	}
	if strings.HasPrefix(text, "SELECT token, state") { // on a slow machine, the store confirms a call
		return step{row: []driver.Value{f.token(), "accepted"}}, nil
	}
	if len(f.steps) == 0 {
		return step{}, errors.New("no step for " + text)
	}
	s := f.steps[0]
	f.steps = f.steps[1:]
	if !strings.HasPrefix(text, s.begins) {
		return step{}, errors.New("want " + s.begins + ", got " + text)
	}
	return s, s.err
}

func (f *fakeDB) token() string { return f.args[0][1].Value.(string) }

func (f *fakeDB) Connect(context.Context) (driver.Conn, error) { return fakeConn{f}, nil }
func (f *fakeDB) Driver() driver.Driver                        { return nil }

type fakeConn struct{ db *fakeDB }

func (fakeConn) Prepare(string) (driver.Stmt, error) { return nil, errors.New("not used") }
func (fakeConn) Close() error                        { return nil }
func (fakeConn) Begin() (driver.Tx, error)           { return fakeTx{}, nil }

func (c fakeConn) ExecContext(_ context.Context, text string, args []driver.NamedValue) (driver.Result, error) {
	s, err := c.db.next(text, args)
	return driver.RowsAffected(s.affected), err
}

func (c fakeConn) QueryContext(_ context.Context, text string, args []driver.NamedValue) (driver.Rows, error) {
	s, err := c.db.next(text, args)
	if err != nil {
		return nil, err
	}
	for i, v := range s.row {
		if v == ownToken {
			s.row[i] = c.db.token()
		}
	}
	return &fakeRows{step: s}, nil
}

type fakeTx struct{}

func (fakeTx) Commit() error   { return nil }
func (fakeTx) Rollback() error { return nil }

type fakeRows struct {
	step step
	read bool
}

func (r *fakeRows) Columns() []string { return make([]string, max(1, len(r.step.row))) }
func (r *fakeRows) Close() error      { return nil }

func (r *fakeRows) Next(dest []driver.Value) error {
	if r.step.row == nil || r.read {
		if r.step.end != nil {
			return r.step.end
		}
		return io.EOF
	}
	r.read = true
	copy(dest, r.step.row)
	return nil
}
