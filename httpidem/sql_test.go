package httpidem

import (
	"context"
	"database/sql"
	"database/sql/driver"
	"errors"
	"io"
	"net"
	"net/http"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/hapaxkv/hapax/internal/clientkit/httpop"
	"github.com/hapaxkv/hapax/internal/clientkit/operation"
)

// failingDB is a database that cannot be reached, or whose first statements fail. Afterwards it
// grants every claim. TestHTTPIdem in the module conformance tests the statements on real
// databases.
type failingDB struct {
	connect  error
	failures int
	ran      []string // the first word of each statement that ran
}

func (f *failingDB) Connect(context.Context) (driver.Conn, error) { return failingConn{f}, f.connect }
func (f *failingDB) Driver() driver.Driver                        { return nil }

var errBroken = errors.New("the connection broke")

type failingConn struct{ db *failingDB }

func (failingConn) Prepare(string) (driver.Stmt, error) { return nil, errBroken }
func (failingConn) Close() error                        { return nil }
func (failingConn) Begin() (driver.Tx, error)           { return nil, errStore }

func (c failingConn) run(text string) error {
	word, _, _ := strings.Cut(text, " ")
	c.db.ran = append(c.db.ran, word)
	if len(c.db.ran) <= c.db.failures {
		return errBroken
	}
	return nil
}

func (c failingConn) ExecContext(_ context.Context, text string, _ []driver.NamedValue) (driver.Result, error) {
	return driver.RowsAffected(1), c.run(text)
}

func (c failingConn) QueryContext(_ context.Context, text string, _ []driver.NamedValue) (driver.Rows, error) {
	return &granted{}, c.run(text)
}

// granted is the answer to a successful claim: one row with its fence.
type granted struct{ read bool }

func (*granted) Columns() []string { return []string{"fence"} }
func (*granted) Close() error      { return nil }

func (g *granted) Next(into []driver.Value) error {
	if g.read {
		return io.EOF
	}
	g.read, into[0] = true, int64(7)
	return nil
}

// askFailing sends a request. It returns the response and the statements that ran, including
// those after the response.
func askFailing(t *testing.T, f *failingDB, mode func(*SQL) Backend) (status int, ran []string) {
	synctest.Test(t, func(t *testing.T) {
		db := sql.OpenDB(f)
		defer db.Close()
		h, _ := wrapIn(t, mode(NewSQL(db, Postgres, "")), Config{FailOpen: true}, says(201, "done"))
		status = send(h, post("k", "a")).StatusCode
		time.Sleep(2 * time.Minute)
	})
	return status, f.ran
}

// FailOpen runs the handler only if the database is down. A claim whose answer is lost is repeated.
func TestSQLFails(t *testing.T) {
	refused := &net.OpError{Op: "dial", Err: errStore}
	for name, test := range map[string]struct {
		db     failingDB
		mode   func(*SQL) Backend
		status int
		ran    string
	}{
		"no connection": {failingDB{connect: refused}, (*SQL).Strict, 201, ""},
		"no such host":  {failingDB{connect: &net.DNSError{}}, (*SQL).Strict, 201, ""},
		"starting up":   {failingDB{connect: refusal("57P03")}, (*SQL).Strict, 201, ""},
		"too many":      {failingDB{connect: errors.Join(refused, refusal("53300"))}, (*SQL).Strict, 503, ""},
		"other error":   {failingDB{connect: errStore}, (*SQL).Strict, 503, ""},
		"one answer":    {failingDB{failures: 1}, (*SQL).Strict, 201, "INSERT INSERT UPDATE"},
		"two answers":   {failingDB{failures: 2}, (*SQL).Hold, 201, "INSERT INSERT INSERT UPDATE"},
	} {
		t.Run(name, func(t *testing.T) {
			status, ran := askFailing(t, &test.db, test.mode)
			assert.Equal(t, test.status, status)
			assert.Equal(t, test.ran, strings.Join(ran, " "))
		})
	}
}

// The bubble fails if a goroutine still tries to store the response.
func TestNoGoroutineOutlivesTheDatabase(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := &failingDB{}
		db := sql.OpenDB(f)
		h, _ := wrapIn(t, NewSQL(db, Postgres, "").Hold(), Config{}, http.HandlerFunc(func(http.ResponseWriter, *http.Request) { f.failures = 1000 }))
		wantProblem(t, httpop.NotRecorded, send(h, post("k", "a")))
		require.NoError(t, db.Close())
		time.Sleep(5 * time.Second) // the longest pause between two calls
	})
}

// refusal is an error of PostgreSQL with this code.
type refusal string

func (r refusal) Error() string    { return "SQLSTATE " + string(r) }
func (r refusal) SQLState() string { return string(r) }

// A database that is only busy may know that the payment is done, so FailOpen does not run it.
func TestSQLWithoutFreeConnection(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := &failingDB{}
		db := sql.OpenDB(f)
		defer db.Close()
		db.SetMaxOpenConns(1)
		taken, err := db.Conn(t.Context())
		require.NoError(t, err)
		h, _ := wrapIn(t, NewSQL(db, Postgres, "").Strict(), Config{FailOpen: true}, says(201, "done"))
		wantProblem(t, httpop.StoreUnavailable, send(h, post("k", "a")))
		taken.Close()
		time.Sleep(time.Minute)
		assert.Empty(t, f.ran, "nothing was sent, so there is nothing to release")
	})
}

// Wrong options are reported before any statement is sent.
func TestSQLMadeWrong(t *testing.T) {
	f := &failingDB{}
	db := sql.OpenDB(f)
	defer db.Close()
	for name, store := range map[string]*SQL{
		"database": NewSQL(nil, Postgres, ""),
		"dialect":  NewSQL(db, 0, ""),
		"table":    NewSQL(db, SQLite, "a;b"),
	} {
		_, beginErr := sqlStore{store.table, store.err}.Claim(t.Context(), &operation.Request{}, operation.Attempt{})
		_, expireErr := store.Expire(t.Context())
		_, schemaErr := store.Schema()
		for _, err := range []error{beginErr, expireErr, schemaErr, store.CreateTable(t.Context())} {
			require.ErrorContains(t, err, "httpidem: the database: ", name)
			require.NotErrorIs(t, err, operation.ErrUnreached, name)
		}
	}
	require.Empty(t, f.ran)
}
