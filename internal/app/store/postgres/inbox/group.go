package pginbox

import (
	"context"
	"database/sql"
	"slices"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/hapaxkv/hapax/internal/clientkit/operation"
	"github.com/hapaxkv/hapax/internal/clientkit/sqlstore"
)

// Under load, the new events of a route share one statement and one commit. If their group fails, each goes on alone.
// So a bad event, a locked line or a dead connection fails no other event (E6). If the group has committed all the
// same, its events then count as duplicates, as they would in their senders' retries.

const (
	// maxGroupedBytes keeps the time to send and compress a long event from the others.
	maxGroupedBytes = 32 << 10
	// groupLimit is the timeout of a group. It is short, so that its events still have time for a second try, each alone.
	groupLimit = operation.DefaultTimeout / 5
	// groupWait is far below deadlock_timeout. A group that waits for one line must soon free its others.
	groupWait = 100 * time.Millisecond
)

// grouper tells each caller whether its event was new.
type grouper = sqlstore.Grouper[arrival, bool]

// addInGroup is addAlone, but the event joins a group if PostgreSQL is busy with others of its route.
func (s *Store) addInGroup(ctx context.Context, route string, a arrival) (added bool, err error) {
	alone := func() (bool, error) { return s.addAlone(ctx, route, a) }
	if len(a.request) > maxGroupedBytes {
		return alone()
	}
	a.tables, err = s.tables(ctx)
	if err != nil {
		return false, err
	}
	return s.grouperOf(route).Write(ctx, string(a.id), a, alone)
}

func (s *Store) grouperOf(route string) *grouper {
	g, ok := s.groupers.Load(route)
	if !ok {
		write := func(ctx context.Context, pooled *sql.Conn, all []arrival) (map[string]bool, error) {
			return s.addAll(ctx, pooled, route, all)
		}
		g, _ = s.groupers.LoadOrStore(route, sqlstore.NewGrouper(s.db, s.groupLimit, write))
	}
	return g.(*grouper)
}

// addAllSQL is addSQL for a group. The events get their times and places in the order of the arrays, but are inserted
// in the order of their ids, so that two groups cannot deadlock.
const addAllSQL = `
WITH added AS (
	INSERT INTO hapax_inbox_events (id, route, state, received, line, place, queue, due, type, sender_id, body_bytes, request)
	SELECT id, $1::bytea, 'waiting', now, line, CASE WHEN line = '' THEN 0 ELSE last + row_number() OVER in_line END, queue,
		CASE WHEN line = '' OR last + row_number() OVER in_line = 1 THEN now ELSE 0 END, type, sender_id, body_bytes, request
	FROM (
		SELECT e.*, ` + nowMicro + ` AS now, coalesce((
			SELECT place FROM hapax_inbox_events WHERE e.line <> '' AND route = $1::bytea AND line = e.line AND place > 0 ORDER BY place DESC LIMIT 1), 0) AS last
		FROM unnest($2::bytea[], $3::bytea[], $4::bytea[], $5::bytea[], $6::bigint[], $7::bytea[], $8::text[])
			WITH ORDINALITY e (id, line, type, sender_id, body_bytes, request, queue, n)
		WHERE (SELECT true FROM hapax_inbox_events WHERE route IS NOT DISTINCT FROM $1::bytea AND id = e.id) IS NULL) fresh
	WINDOW in_line AS (PARTITION BY line ORDER BY n) ORDER BY id
	ON CONFLICT DO NOTHING RETURNING id
)
INSERT INTO hapax_inbox_counts AS c SELECT $1::bytea, 'waiting', $9::int, count(*) FROM added
ON CONFLICT (route, name, slot) DO UPDATE SET events = c.events + excluded.events RETURNING ARRAY(SELECT id FROM added)`

// addAll stores a group in one transaction, and returns the ids that were new.
func (s *Store) addAll(ctx context.Context, pooled *sql.Conn, route string, all []arrival) (map[string]bool, error) {
	slices.SortFunc(all, func(a, b arrival) int { return a.at.Compare(b.at) })
	lines := column(all, func(a arrival) []byte { return a.line })
	toLock := slices.DeleteFunc(slices.Clone(lines), func(line []byte) bool { return len(line) == 0 })
	b := begin()
	limitLockWaits(b, s.groupWait)
	if len(toLock) > 0 {
		lock(b, route, column(toLock, lineLock)...)
	}
	var ids [][]byte
	b.Queue(addAllSQL, []byte(route), column(all, func(a arrival) []byte { return a.id }), lines,
		column(all, func(a arrival) []byte { return a.kind }), column(all, func(a arrival) []byte { return a.senderID }),
		column(all, func(a arrival) int64 { return int64(a.bodyBytes) }), column(all, func(a arrival) []byte { return a.request }),
		column(all, func(a arrival) string { return a.queue }), anySlot()).
		QueryRow(func(r pgx.Row) error { return r.Scan(&ids) })
	if len(toLock) > 1 { // ON CONFLICT passes over the first of a line if its id has just been stored with another order
		advance(b, route, toLock)
	}
	b.Queue(commitSQL)
	if _, err := s.useConn(pooled, all[0].tables, func(conn connection) error { return conn.send(ctx, b) }); err != nil {
		return nil, err
	}
	added := make(map[string]bool, len(ids))
	for _, id := range ids {
		added[string(id)] = true
	}
	return added, nil
}
