package pginbox

import (
	"errors"
	"fmt"
	"time"

	"github.com/jackc/pgx/v5"
)

// Another session, such as an operator's open transaction, can lock the row of an event for any time. A transaction
// that has the lock of a route must not wait for such a row, because all events of the route would wait with it (E6).

var errLocked = errors.New("another transaction has locked the row of this event, or of the next one of its order. End that transaction, and try again")

const skipLocked = ` FOR NO KEY UPDATE SKIP LOCKED`

// tryLockSQL also locks the next event of the same line, because that one becomes due when this one leaves.
const tryLockSQL = `
SELECT e.id FROM (SELECT id, line, place FROM hapax_inbox_events WHERE route IS NOT DISTINCT FROM $1 AND id = ANY ($2::bytea[])` + skipLocked + `) e
LEFT JOIN LATERAL (
	SELECT id FROM hapax_inbox_events WHERE e.place > 0 AND route = $1 AND line = e.line AND place > 0 AND place > e.place ORDER BY place LIMIT 1) follower ON true
WHERE follower.id IS NULL OR EXISTS (SELECT FROM hapax_inbox_events WHERE route IS NOT DISTINCT FROM $1 AND id = follower.id` + skipLocked + `)`

// tryLock queues a statement that locks these events without waiting. After send, c.writable has those that it has got.
func (c *change) tryLock(ids []string) {
	if len(ids) == 0 {
		return
	}
	c.Queue(tryLockSQL, []byte(c.route), asBytes(ids)).Query(func(rows pgx.Rows) error {
		var id []byte
		_, err := pgx.ForEachRow(rows, []any{&id}, func() error {
			c.writable[string(id)] = true
			return nil
		})
		return err
	})
}

// limitLockWaits queues a limit for each later wait of the transaction for a lock.
func limitLockWaits(b *pgx.Batch, limit time.Duration) {
	b.Queue(`SELECT set_config('lock_timeout', $1, true)`, fmt.Sprint(limit.Milliseconds()))
}

// rowWait is for the rare statements that cannot skip a locked row, and fail instead.
const rowWait = 250 * time.Millisecond

// hasLockedRows reports whether a turn has recently chosen an event of the route that it could not lock. Only then do
// turns read the queues with SKIP LOCKED, because that locks each row that is read, which is a write.
func (s *Store) hasLockedRows(route string) bool {
	const memory = 10 * time.Second
	seen, ok := s.lockSeen.Load(route)
	return ok && time.Since(seen.(time.Time)) < memory
}
