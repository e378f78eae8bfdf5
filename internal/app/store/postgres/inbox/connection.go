package pginbox

import (
	"cmp"
	"context"
	"database/sql"
	"database/sql/driver"
	"slices"
	"strings"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
)

// Preparer is a connection of the driver that may keep prepared statements.
type Preparer interface {
	// LostStatement reports whether PostgreSQL has refused a statement only because it was prepared: it is missing, its
	// name exists already, or it has a stale type. A new connection does not fail for the same reason.
	LostStatement(error) bool
}

// commitSQL ends each transaction. send knows it by this text.
const commitSQL = `COMMIT`

// connection sends the statements of one transaction to the tables of one inbox.
type connection struct {
	conn         *pgx.Conn
	prefix       string
	check        string
	silenceLimit time.Duration
	committed    *bool
}

// send runs a batch. It sends a copy, because pgx notes in a batch how one connection has prepared its statements.
func (c connection) send(ctx context.Context, b *pgx.Batch) error {
	sent := &pgx.Batch{}
	for _, q := range b.QueuedQueries {
		own := sent.Queue(strings.ReplaceAll(q.SQL, DefaultPrefix, c.prefix), q.Arguments...)
		own.Fn = q.Fn
		if q.SQL == commitSQL {
			own.Exec(func(pgconn.CommandTag) error {
				*c.committed = true
				return nil
			})
		}
	}
	if c.check != "" && c.conn.PgConn().TxStatus() == 'I' { // the batch begins a transaction, and BEGIN must stay first
		sent.QueuedQueries = slices.Insert(sent.QueuedQueries, 1, &pgx.QueuedQuery{SQL: "SELECT " + c.check})
	}
	return c.conn.SendBatch(ctx, sent).Close()
}

// withConn runs a transaction on the driver's own connection, because database/sql cannot send several statements in
// one round trip. If a prepared statement is lost before the commit, it runs the whole transaction again on another
// connection. So transaction, and the callbacks of its queries, must keep nothing from an earlier run.
func (s *Store) withConn(ctx context.Context, transaction func(connection) error) error {
	tables, err := s.tables(ctx)
	if err != nil {
		return err
	}
	for {
		pooled, err := s.db.Conn(ctx)
		if err != nil {
			return err
		}
		repeat, err := s.useConn(pooled, tables, transaction)
		_ = pooled.Close() // it may be closed already
		if !repeat {
			return err
		}
	}
}

// useConn runs a transaction once. With repeat, it has had no effect, and can succeed on another connection.
func (s *Store) useConn(pooled *sql.Conn, tables Tables, transaction func(connection) error) (repeat bool, err error) {
	rawErr := pooled.Raw(func(raw any) error {
		conn, committed := raw.(interface{ Conn() *pgx.Conn }).Conn(), false
		err = transaction(connection{conn, tables.qualified(), tables.Check, s.silenceLimit, &committed})
		preparer, ok := raw.(Preparer)
		lost := ok && preparer.LostStatement(err)
		repeat = lost && !committed // a query can follow the commit, and a write must not be applied twice
		if lost || conn.IsClosed() || conn.PgConn().TxStatus() != 'I' {
			return driver.ErrBadConn // the pool closes it, which ends the transaction
		}
		return nil
	})
	return repeat, cmp.Or(err, rawErr)
}
