package postgres

import (
	"cmp"
	"context"
	"database/sql/driver"
	"errors"
	"io"
	"slices"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/stdlib"

	pginbox "github.com/hapaxkv/hapax/internal/app/store/postgres/inbox"
)

// planLifetime is short, because PostgreSQL keeps a plan that it made for an empty table until the next ANALYZE. That
// plan reads the whole table. Turning enable_seqscan off does not help: it then reads a whole index.
const planLifetime = time.Second

// The SQLSTATE codes with which PostgreSQL refuses a prepared statement.
const unknownStatement, duplicateStatement, notSupported = "26000", "42P05", "0A000"

var errNotCommitted = errors.New("a statement has left a transaction open, so PostgreSQL would lose its write. " +
	"Pgpool-II does that in raw mode. Set its backend_clustering_mode to streaming_replication, or connect to PostgreSQL directly")

// driverConn gives the embedded connection a name that does not hide its method Conn.
type driverConn = stdlib.Conn

// connection is a connection of the pool. It repeats a statement that failed only because it was prepared, and it fails
// a statement that was not committed.
type connection struct {
	*driverConn
	pool     *pool
	prepares bool      // pgx keeps prepared statements, although the URL has not asked for that
	planned  time.Time // no plan is older
}

var _ pginbox.Preparer = (*connection)(nil)

// ExecContext implements driver.ExecerContext.
func (c *connection) ExecContext(ctx context.Context, text string, args []driver.NamedValue) (driver.Result, error) {
	alone := c.isIdle()
	result, err := send(ctx, c, c.driverConn.ExecContext, text, args)
	if alone {
		err = c.checkCommitted(err)
	}
	return result, err
}

// QueryContext implements driver.QueryerContext.
func (c *connection) QueryContext(ctx context.Context, text string, args []driver.NamedValue) (driver.Rows, error) {
	alone := c.isIdle()
	rows, err := send(ctx, c, c.driverConn.QueryContext, text, args)
	switch {
	case !alone:
		return rows, err
	case err != nil:
		return nil, c.checkCommitted(err)
	}
	return committedRows{rows.(*stdlib.Rows), c}, nil
}

// send runs one statement. Outside a transaction, a statement that PostgreSQL refuses has had no effect, so it may be
// repeated. Within one, the refusal would undo the earlier statements too, so no prepared statement is used there.
func send[R any](ctx context.Context, c *connection, run func(context.Context, string, []driver.NamedValue) (R, error), text string, args []driver.NamedValue) (R, error) {
	if !c.prepares || c.isIdle() {
		result, err := run(ctx, text, args)
		if !c.LostStatement(err) {
			return result, err
		}
	}
	return run(ctx, text, slices.Insert(slices.Clone(args), 0, driver.NamedValue{Value: pgx.QueryExecModeCacheDescribe}))
}

// LostStatement implements pginbox.Preparer.
func (c *connection) LostStatement(err error) bool {
	refusal, ok := errors.AsType[*pgconn.PgError](err)
	if !ok || !c.prepares {
		return false
	}
	if refusal.Code != unknownStatement && refusal.Code != duplicateStatement {
		return refusal.Code == notSupported && refusal.Routine == "RevalidateCachedQuery" // a column has a new type
	}
	if c.pool.preparing.endBecause(refusal) {
		c.pool.closeIdle()
	}
	return true
}

// IsValid implements driver.Validator. The mode of a connection is fixed, so the pool replaces it when the preparing ends.
func (c *connection) IsValid() bool { return !c.prepares || !c.pool.preparing.ended.Load() }

func (c *connection) isIdle() bool { return c.Conn().PgConn().TxStatus() == 'I' }

// checkCommitted follows a statement that began outside a transaction, and has ended with err. If a transaction is open
// now, a pooler has begun it, and nobody will commit it. A claim in it would let the work run, and then vanish.
func (c *connection) checkCommitted(err error) error {
	if c.isIdle() {
		return err
	}
	_ = c.Close() // or the next statement would take that transaction for its caller's
	return cmp.Or(err, errNotCommitted)
}

// committedRows are the rows of a statement that began outside a transaction. The commit follows the last row.
type committedRows struct {
	*stdlib.Rows
	of *connection
}

func (r committedRows) Next(values []driver.Value) error {
	err := r.Rows.Next(values)
	if errors.Is(err, io.EOF) {
		return cmp.Or(r.of.checkCommitted(nil), err)
	}
	return err
}

func (r committedRows) Close() error { return r.of.checkCommitted(r.Rows.Close()) }

func (c *connection) hasOldPlans() bool {
	return c.prepares && c.pool.now().Sub(c.planned) >= planLifetime
}

// dropOldPlans precedes each use of a connection.
func (c *connection) dropOldPlans(ctx context.Context, conn *pgx.Conn) error {
	if !c.hasOldPlans() {
		return nil
	}
	c.planned = c.pool.now()
	if err := discardPlans(ctx, conn.PgConn()); err != nil {
		return driver.ErrBadConn // database/sql takes another connection
	}
	return nil
}

// failsPing tries a connection that was idle. If it returns true, the connection is closed, and pgx discards it.
// The ping of pgx would spend all the caller's time on a half-open connection.
func (c *connection) failsPing(ctx context.Context, ping stdlib.ShouldPingParams) bool {
	if ping.IdleDuration <= pingAfter {
		return false
	}
	ctx, cancel := context.WithTimeout(ctx, c.pool.pingLimit)
	defer cancel()
	if c.hasOldPlans() { // one round trip does both
		return c.dropOldPlans(ctx, ping.Conn) != nil
	}
	return ping.Conn.Ping(ctx) != nil
}
