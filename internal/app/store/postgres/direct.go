package postgres

import (
	"context"
	"crypto/rand"
	"errors"
	"strconv"
	"sync/atomic"
	"time"

	"github.com/jackc/pgx/v5/pgconn"

	"github.com/hapaxkv/hapax/internal/sqltable"
)

// preparing says whether the new connections of a pool keep prepared statements. PostgreSQL then parses each statement
// only once, and keeps its plan. A pooler can lose them, so the first sign of one ends this for good.
type preparing struct {
	ended      atomic.Bool
	unreported atomic.Pointer[pgconn.PgError] // why, if a call has lost a statement
}

// errPooler refuses a new connection that would prepare statements behind a pooler.
var errPooler = errors.New("the connection leads to a pooler")

// checkDirect returns errPooler, and ends the preparing, unless a new connection leads to PostgreSQL itself.
func (p *preparing) checkDirect(ctx context.Context, conn *pgconn.PgConn, limit time.Duration) error {
	const internalError = "XX000" // Pgpool-II ends the connection with this code
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	direct, err := hasAnnouncedPID(ctx, conn)
	if direct {
		err = keepsStatements(ctx, conn)
	}
	if direct && err == nil || conn.IsClosed() && sqltable.State(err) != internalError {
		return err
	}
	p.ended.Store(true) // also if a server refuses one of the steps
	return errPooler
}

// hasAnnouncedPID finds most poolers. They make up the process id that they announce, because requests to cancel must
// come to them, and not to a backend.
func hasAnnouncedPID(ctx context.Context, conn *pgconn.PgConn) (bool, error) {
	found, err := conn.Exec(ctx, `SELECT pg_catalog.pg_backend_pid()`).ReadAll()
	return err == nil && len(found) == 1 && len(found[0].Rows) == 1 && string(found[0].Rows[0][0]) == strconv.FormatUint(uint64(conn.PID()), 10), err
}

// keepsStatements finds Pgpool-II. It announces the real process id, but forgets its statements at any DISCARD.
func keepsStatements(ctx context.Context, conn *pgconn.PgConn) error {
	name := "hapax_" + rand.Text()
	if _, err := conn.Prepare(ctx, name, `SELECT 1`, nil); err != nil {
		return err
	}
	if err := discardPlans(ctx, conn); err != nil {
		return err
	}
	return conn.ExecPrepared(ctx, name, nil, nil, nil).Read().Err
}

func discardPlans(ctx context.Context, conn *pgconn.PgConn) error {
	return conn.Exec(ctx, `DISCARD PLANS`).Close()
}

// endBecause ends the preparing, and reports whether this call was the first to do so.
func (p *preparing) endBecause(cause *pgconn.PgError) bool {
	first := p.ended.CompareAndSwap(false, true)
	if first {
		p.unreported.Store(cause)
	}
	return first
}

// warnings returns a warning after a lost statement, only once.
func (p *preparing) warnings() []string {
	cause := p.unreported.Swap(nil)
	if cause == nil {
		return nil
	}
	return []string{"This gateway prepares no more statements until it restarts, which costs PostgreSQL more CPU. " +
		"Behind a pooler, add default_query_exec_mode=cache_describe to the URL. The cause: " + cause.Error()}
}
