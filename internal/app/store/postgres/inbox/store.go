// Package pginbox keeps inboxes in PostgreSQL. docs/internals/format/inbox.md describes the tables.
//
// Each call is one transaction and leaves nothing in its session, so it works through PgBouncer in transaction mode.
// Text from strangers is stored as bytea, because text refuses NUL and invalid UTF-8.
//
// Locks are taken in this order, so there is no deadlock: the route, lines, rows of events, rows of counts. A line is
// the waiting events with one value of order-by. Add does not lock the route, so that many events share one sync.
// All other changes do. Lines are locked in the order of their numbers, and new events are inserted in that of their ids.
package pginbox

import (
	"context"
	"database/sql"
	"hash/crc32"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/hapaxkv/hapax/internal/app/inbox"
	"github.com/hapaxkv/hapax/internal/sqltable"
)

// Store implements inbox.Store.
type Store struct {
	db     *sql.DB
	tables func(context.Context) (Tables, error)

	silenceLimit time.Duration // a session that sends nothing for this long within a transaction is ended
	lookedMicro  atomic.Int64  // when this process has last looked for such sessions
	lockSeen     sync.Map      // for the name of a route: when a turn last found one of its events locked

	groupLimit, groupWait time.Duration // for the transaction of a group of new events, and for each lock in it
	groupers              sync.Map      // for the name of a route: its *grouper
}

var _ inbox.Store = (*Store)(nil)

// New returns the inboxes in a database that has the Schema. db must have the driver of pgx. If its connections
// keep prepared statements, they should be Preparers.
func New(db *sql.DB) *Store {
	return In(db, func(context.Context) (Tables, error) { return Tables{Prefix: DefaultPrefix}, nil })
}

// In is New for other tables. Each call asks for them before it takes a connection.
func In(db *sql.DB, tables func(context.Context) (Tables, error)) *Store {
	return &Store{db: db, tables: tables, silenceLimit: 10 * time.Second, groupLimit: groupLimit, groupWait: groupWait}
}

// nowMicro is the database's clock.
const nowMicro = `(extract(epoch FROM clock_timestamp()) * 1000000)::bigint`

// begin returns the start of a transaction.
//
// A statement after a lock must see what the last holder wrote, whatever the database's default isolation is. A backlog
// grows faster than the statistics, and the planner would then read and sort all of it to find its first event. The timeout
// frees the locks of a gateway that froze, or lost its network, between two round trips. For the rest, see endSilentSessions.
func begin() *pgx.Batch {
	b := &pgx.Batch{}
	b.Queue(`BEGIN ISOLATION LEVEL READ COMMITTED`)
	b.Queue(`SELECT set_config('enable_seqscan', 'off', true), set_config('enable_bitmapscan', 'off', true), set_config('jit', 'off', true),
		set_config('idle_in_transaction_session_timeout', '10s', true), pg_advisory_xact_lock_shared(` + markKey + `, 0), ` + sqltable.AtLeastDurable)
	return b
}

// commit runs a whole transaction in one round trip.
func (s *Store) commit(ctx context.Context, b *pgx.Batch) error {
	b.Queue(commitSQL)
	return s.withConn(ctx, func(conn connection) error { return conn.send(ctx, b) })
}

// lock queues the advisory locks with these numbers. 0 locks the route, and each other number some of its lines.
func lock(b *pgx.Batch, route string, numbers ...int32) {
	b.Queue(`SELECT pg_advisory_xact_lock($1::int, n) FROM unnest($2::int[]) n`, int32(lockKey(route)), slices.Sorted(slices.Values(numbers)))
}

func lockKey(route string) uint32 { return crc32.ChecksumIEEE([]byte("hapax-inbox " + route)) }

// lineLock lets lines share locks, because PostgreSQL has room for only some thousand.
func lineLock(line []byte) int32 { return 1 + int32(crc32.ChecksumIEEE(line)%256) }

// StateOf returns when the synchronous standby has the event, because the sender gets an acknowledgement for it.
func (s *Store) StateOf(ctx context.Context, route, id string) (inbox.State, error) {
	b := begin()
	limitLockWaits(b, rowWait)
	found := selectIDs(b, route, []string{id})
	b.Queue(`SELECT FROM hapax_inbox_events WHERE route IS NOT DISTINCT FROM $1 AND id = $2`+sqltable.Replicated, []byte(route), []byte(id))
	if err := s.commit(ctx, b); err != nil {
		return "", err
	} else if len(*found) == 0 {
		return "", inbox.ErrNotFound
	}
	return (*found)[0].state, nil
}

// tidyStep is how many events one transaction of Tidy deletes, while the route's deliveries wait.
const tidyStep = 200

// Tidy implements inbox.Store. No request expires here, so none is lost.
func (s *Store) Tidy(ctx context.Context, route string, retention time.Duration) (lost int, err error) {
	for deleted := tidyStep; deleted == tidyStep && err == nil; {
		b := begin()
		lock(b, route, 0)
		b.Queue(`
WITH gone AS (
	DELETE FROM hapax_inbox_events WHERE route IS NOT DISTINCT FROM $1 AND id = ANY (ARRAY(
		SELECT id FROM hapax_inbox_events WHERE state = 'delivered' AND route = $1 AND received <= (SELECT `+nowMicro+` - $2::bigint) ORDER BY received LIMIT $3
		FOR UPDATE SKIP LOCKED))
	RETURNING 1
), counted AS (
	UPDATE hapax_inbox_counts SET events = events - (SELECT count(*) FROM gone) WHERE route = $1 AND name = 'delivered' AND EXISTS (SELECT FROM gone)
)
SELECT count(*) FROM gone`, []byte(route), retention.Microseconds(), tidyStep).QueryRow(func(r pgx.Row) error { return r.Scan(&deleted) })
		err = s.commit(ctx, b)
	}
	if err != nil {
		return 0, err
	}
	b := begin() // Routes now leaves the route out, unless it has events
	b.Queue(`UPDATE hapax_inbox_routes SET attended = 0 WHERE route = $1 AND attended BETWEEN 1 AND `+nowMicro+` - $2::bigint`, []byte(route), inbox.UnattendedAfter.Microseconds())
	return 0, s.commit(ctx, b)
}
