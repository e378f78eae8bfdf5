package pginbox

import (
	"context"
	"errors"
	"math/rand/v2"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/hapaxkv/hapax/internal/app/inbox"
)

// arrival has the columns of a new event. It shares no memory with the event, because a group can outlast its callers.
type arrival struct {
	id, line, kind, senderID, request []byte
	queue                             string
	bodyBytes                         int
	at                                time.Time // of the call
	tables                            Tables    // only for a group, which has its connection before it could ask for them
}

// Add implements inbox.Store.
func (s *Store) Add(ctx context.Context, route string, e *inbox.Event) (inbox.State, error) {
	summary := e.Summary()
	a := arrival{
		at: time.Now(), id: []byte(e.ID), line: []byte(e.Order), kind: []byte(summary.Type), senderID: []byte(summary.SenderID),
		request: e.Encode(), queue: string(inbox.NewQueue(e.Lane())), bodyBytes: summary.BodyBytes,
	}
	for {
		if added, err := s.addInGroup(ctx, route, a); err != nil || added {
			return "", err
		}
		if known, err := s.StateOf(ctx, route, e.ID); !errors.Is(err, inbox.ErrNotFound) { // otherwise it was dropped just now
			return known, err
		}
	}
}

// countSlots is how many rows count the new events of a route. With one row, each event would wait for the sync of the last.
const countSlots = 64

func anySlot() int { return 1 + rand.IntN(countSlots) }

// addSQL writes even for a duplicate, because only a write waits for a synchronous standby. The first copy of the event
// may not have reached the standby yet. If we acknowledged the duplicate without waiting, a failover could lose the event.
// It looks for the event first, because ON CONFLICT would wait for a transaction that has changed its row.
const addSQL = `
WITH added AS (
	INSERT INTO hapax_inbox_events (id, route, state, received, line, place, queue, due, type, sender_id, body_bytes, request)
	SELECT $2::bytea, $1::bytea, 'waiting', now, $3::bytea, CASE WHEN $3 = '' THEN 0 ELSE last + 1 END, $9::text, CASE WHEN last = 0 THEN now ELSE 0 END,
		$4::bytea, $5::bytea, $6::bigint, $7::bytea
	FROM (SELECT ` + nowMicro + ` AS now, coalesce((
		SELECT place FROM hapax_inbox_events WHERE $3::bytea <> '' AND route = $1::bytea AND line = $3 AND place > 0 ORDER BY place DESC LIMIT 1), 0) AS last) t
	WHERE NOT EXISTS (SELECT FROM hapax_inbox_events WHERE route IS NOT DISTINCT FROM $1::bytea AND id = $2::bytea)
	ON CONFLICT DO NOTHING RETURNING route
)
INSERT INTO hapax_inbox_counts AS c SELECT $1::bytea, 'waiting', $8::int, count(*) FROM added
ON CONFLICT (route, name, slot) DO UPDATE SET events = c.events + excluded.events RETURNING EXISTS (SELECT FROM added)`

// addAlone stores an event in a transaction of its own, unless the inbox has its id.
func (s *Store) addAlone(ctx context.Context, route string, a arrival) (added bool, err error) {
	b := begin()
	if len(a.line) > 0 {
		lock(b, route, lineLock(a.line))
	}
	b.Queue(addSQL, []byte(route), a.id, a.line, a.kind, a.senderID, a.bodyBytes, a.request, anySlot(), a.queue).
		QueryRow(func(r pgx.Row) error { return r.Scan(&added) })
	err = s.commit(ctx, b)
	return added, err
}
