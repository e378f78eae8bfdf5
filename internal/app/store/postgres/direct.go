package postgres

import (
	"context"
	"crypto/rand"
	"database/sql/driver"
	"strconv"
	"sync/atomic"
	"time"

	"github.com/jackc/pgx/v5/pgconn"
)

// planLifetime is short, because PostgreSQL keeps a plan that it made for an empty table until the next ANALYZE. That
// plan reads the whole table. Turning enable_seqscan off does not help: it then reads a whole index.
const planLifetime = time.Second

// The SQLSTATE codes with which PostgreSQL refuses a prepared statement.
const unknownStatement, duplicateStatement, notSupported = "26000", "42P05", "0A000"

// naming decides whether the connections of a pool give names to their statements.
type naming struct {
	now        func() time.Time
	ended      atomic.Bool                    // for good
	unreported atomic.Pointer[pgconn.PgError] // why
}

// startIfDirect starts the namer of a new connection, unless that leads to a pooler. A pooler makes up the process id
// that it announces, because requests to cancel must come to it, and not to a backend.
func (n *namer) startIfDirect(ctx context.Context, conn *pgconn.PgConn, limit time.Duration) error {
	if n.naming.ended.Load() {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	found, err := conn.Exec(ctx, `SELECT pg_catalog.pg_backend_pid()`).ReadAll()
	if err == nil && len(found) == 1 && len(found[0].Rows) == 1 && string(found[0].Rows[0][0]) == strconv.FormatUint(uint64(conn.PID()), 10) {
		marker := "hapax_" + rand.Text()
		if _, err = conn.Prepare(ctx, marker, "", nil); err == nil {
			n.conn, n.marker, n.names, n.planned = conn, marker, map[string]string{}, n.naming.now()
		}
	}
	if conn.IsClosed() {
		return err
	}
	return nil // a server that refuses either step works without names
}

func (n *namer) hasOldPlans() bool {
	return n.active() && n.naming.now().Sub(n.planned) >= planLifetime
}

// dropOldPlans precedes each use of a connection.
func (n *namer) dropOldPlans(ctx context.Context) error {
	if !n.hasOldPlans() {
		return nil
	}
	n.planned = n.naming.now()
	if err := n.conn.Exec(ctx, `DISCARD PLANS`).Close(); err != nil {
		return driver.ErrBadConn // database/sql takes another connection
	}
	return nil
}

// endsAfter ends the naming if err would not have happened without names, and reports whether it is such an error.
func (n *naming) endsAfter(err *pgconn.PgError) bool {
	otherResultType := err.Code == notSupported && err.Routine == "RevalidateCachedQuery" // a column has a new type
	if err.Code != unknownStatement && err.Code != duplicateStatement && !otherResultType {
		return false
	}
	if n.ended.CompareAndSwap(false, true) {
		n.unreported.Store(err)
	}
	return true
}

// warnings returns the end of the naming, only once.
func (n *naming) warnings() []string {
	cause := n.unreported.Swap(nil)
	if cause == nil {
		return nil
	}
	advice := "Behind a pooler, add default_query_exec_mode=cache_describe to the URL."
	if cause.Code == notSupported {
		advice = "A column of a table has a new type."
	}
	return []string{"This gateway prepares no more statements until it restarts, which costs PostgreSQL more CPU. " +
		advice + " The cause: " + cause.Error()}
}
