package pginbox

import (
	"context"

	"github.com/jackc/pgx/v5"
)

// mergeStep is how many events one transaction changes, while the route's deliveries wait.
const mergeStep = 100

// mergeSQL returns the last event of its step, or no row at the end.
const mergeSQL = `
WITH step AS (
	SELECT received, id FROM hapax_inbox_events WHERE state = 'waiting' AND route = $1 AND (received, id) > ($2::bigint, $3::bytea) ORDER BY received, id LIMIT $4
), merged AS (
	UPDATE hapax_inbox_events SET queue = split_part(queue, ':', 1) WHERE route IS NOT DISTINCT FROM $1 AND id = ANY (ARRAY(SELECT id FROM step)) AND queue LIKE '%:%'
)
SELECT received, id FROM step ORDER BY received DESC, id DESC LIMIT 1`

// MergeLanes implements inbox.Store.
func (s *Store) MergeLanes(ctx context.Context, route string) (err error) {
	receivedMicro, id := int64(0), []byte{}
	for more := true; more && err == nil; {
		b := begin()
		lock(b, route, 0)
		limitLockWaits(b, rowWait)
		b.Queue(mergeSQL, []byte(route), receivedMicro, id, mergeStep).Query(func(rows pgx.Rows) error {
			more = rows.Next()
			if more {
				return rows.Scan(&receivedMicro, &id)
			}
			return nil
		})
		err = s.commit(ctx, b)
	}
	return err
}
