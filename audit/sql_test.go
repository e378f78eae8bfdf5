package audit_test

import (
	"context"
	"database/sql"
	"database/sql/driver"
	"errors"
	"fmt"
	"io"
	"strings"
	"sync"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/hapaxkv/hapax/audit"
	"github.com/hapaxkv/hapax/audit/audittest"
)

// table is a fake database that accepts exactly the statements of the sink. The module
// conformance tests real databases.
type table struct {
	placeholders string

	mu      sync.Mutex
	created bool
	ids     map[string]bool
	rows    []string
}

func (d *table) Connect(context.Context) (driver.Conn, error) { return &conn{d: d}, nil }
func (d *table) Driver() driver.Driver                        { return nil }

// conn keeps the rows of a transaction until it commits.
type conn struct {
	d    *table
	open bool
	held []driver.NamedValue
}

func (c *conn) Prepare(q string) (driver.Stmt, error) { return nil, fmt.Errorf("unexpected: %s", q) }
func (c *conn) Close() error                          { return nil }
func (c *conn) Begin() (driver.Tx, error)             { c.open = true; return c, nil }
func (c *conn) Rollback() error                       { c.open, c.held = false, nil; return nil }
func (c *conn) Commit() error {
	c.d.insert(c.held)
	return c.Rollback()
}

func (c *conn) ExecContext(_ context.Context, q string, args []driver.NamedValue) (driver.Result, error) {
	switch {
	case strings.HasPrefix(q, "SET LOCAL lock_timeout"):
	case strings.HasPrefix(q, "CREATE TABLE IF NOT EXISTS evidence (record_id TEXT PRIMARY KEY, "):
		c.d.created = true
	case !c.d.created:
		return nil, errors.New("no such table")
	case !strings.HasPrefix(q, "INSERT INTO evidence (record_id, record) VALUES ("+c.d.placeholders+") ON CONFLICT (record_id) DO NOTHING"),
		strings.Contains(q, "synchronous_commit") != strings.Contains(q, "$1"):
		return nil, fmt.Errorf("unexpected: %s", q)
	case c.open:
		c.held = append(c.held, args...)
	default:
		c.d.insert(args)
	}
	return driver.ResultNoRows, nil
}

func (d *table) insert(args []driver.NamedValue) {
	d.mu.Lock()
	defer d.mu.Unlock()
	for ; len(args) > 0; args = args[2:] {
		if id := args[0].Value.(string); !d.ids[id] {
			d.ids[id] = true
			d.rows = append(d.rows, args[1].Value.(string))
		}
	}
}

func (c *conn) QueryContext(_ context.Context, q string, _ []driver.NamedValue) (driver.Rows, error) {
	if strings.Contains(q, "pg_attribute") || strings.Contains(q, "pragma_table_info") {
		return &rows{}, nil // the catalog does not have the table
	}
	if q != "SELECT record FROM evidence ORDER BY recorded_at, record_id" {
		return nil, fmt.Errorf("unexpected: %s", q)
	}
	c.d.mu.Lock()
	defer c.d.mu.Unlock()
	return &rows{left: append([]string(nil), c.d.rows...)}, nil
}

type rows struct{ left []string }

func (r *rows) Columns() []string { return []string{"record"} }
func (r *rows) Close() error      { return nil }
func (r *rows) Next(dest []driver.Value) error {
	if len(r.left) == 0 {
		return io.EOF
	}
	dest[0], r.left = r.left[0], r.left[1:]
	return nil
}

func newTable(placeholders string) *table {
	return &table{placeholders: placeholders, ids: map[string]bool{}}
}

func readSQL(ctx context.Context, s *audit.SQL) ([]audit.Record, error) {
	var out []audit.Record
	for r, err := range s.Records(ctx) {
		if err != nil {
			return nil, err
		}
		out = append(out, *r)
	}
	return out, nil
}

func TestSQLConforms(t *testing.T) {
	for dialect, placeholders := range map[audit.Dialect]string{audit.Postgres: "$1, $2", audit.SQLite: "?1, ?2"} {
		t.Run(placeholders, func(t *testing.T) {
			audittest.Run(t, audittest.Harness{
				New: func(ctx context.Context) (audittest.Storage, error) {
					db := sql.OpenDB(newTable(placeholders))
					s := audit.NewSQL(db, dialect, "evidence")
					return audittest.Storage{
						Open: func(context.Context) (audit.Sink, error) { return audit.NewSQL(db, dialect, "evidence"), nil },
						Read: func(ctx context.Context) ([]audit.Record, error) { return readSQL(ctx, s) },
					}, s.CreateTable(ctx)
				},
				Unreachable: func(context.Context) (audit.Sink, error) {
					return audit.NewSQL(sql.OpenDB(newTable(placeholders)), dialect, "evidence"), nil
				},
			})
		})
	}
}

// The record is stored if and only if the caller's transaction commits.
func TestRecordTx(t *testing.T) {
	db := sql.OpenDB(newTable("?1, ?2"))
	s := audit.NewSQL(db, audit.SQLite, "evidence")
	require.NoError(t, s.CreateTable(t.Context()))
	for _, commit := range []bool{false, true} {
		tx, err := db.BeginTx(t.Context(), nil)
		require.NoError(t, err)
		require.NoError(t, s.RecordTx(t.Context(), tx, benchmarkRecord(1)))
		if commit {
			require.NoError(t, tx.Commit())
		} else {
			require.NoError(t, tx.Rollback())
		}
		records, err := readSQL(t.Context(), s)
		require.NoError(t, err)
		require.Equal(t, commit, len(records) == 1)
	}
}

// A table name that is not a plain name is refused, because it becomes part of the statements.
func TestSQLRefusesItsArguments(t *testing.T) {
	db := sql.OpenDB(newTable("?1, ?2"))
	for name, s := range map[string]*audit.SQL{
		"dialect":   audit.NewSQL(db, 0, "evidence"),
		"no db":     audit.NewSQL(nil, audit.SQLite, "evidence"),
		"injection": audit.NewSQL(db, audit.SQLite, "evidence; DROP TABLE x"),
		"quoted":    audit.NewSQL(db, audit.SQLite, `"evidence"`),
		"two dots":  audit.NewSQL(db, audit.SQLite, "a.b.c"),
	} {
		require.Error(t, s.CreateTable(t.Context()), name)
		require.Error(t, s.Record(t.Context(), benchmarkRecord(1)), name)
		_, err := readSQL(t.Context(), s)
		require.Error(t, err, name)
	}
	records := newTable("?1, ?2")
	records.rows = []string{"{}"}
	_, err := readSQL(t.Context(), audit.NewSQL(sql.OpenDB(records), audit.SQLite, "evidence"))
	require.ErrorIs(t, err, audit.ErrInvalid, "the row is not a valid record")
}
