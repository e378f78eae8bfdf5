package ops_test

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"

	"github.com/hapaxkv/hapax"
	"github.com/hapaxkv/hapax/internal/app/ops"
	hapaxstore "github.com/hapaxkv/hapax/internal/app/store/hapax"
)

// The clock of the bubble steps forward, and that of the real server does not.
func TestAPeriodAllowsForTheLagOfTheStore(t *testing.T) {
	b := newDiskBench(t)
	paidAt := time.Now().Add(-time.Second)
	b.paid("ann", paidAt, paidAt)
	b.finished("denied:", "bob POST /pay k", "r")
	b.checkpoint()
	require.NoError(t, b.rdb.Do(t.Context(), "acl", "setuser", "default", "-time", "-info", "resetkeys", "%R~*", "~p:*").Err())

	lastHour := func(step time.Duration, ended bool) (since ops.Since) {
		now := time.Now()
		synctest.Test(t, func(t *testing.T) {
			time.Sleep(time.Until(now.Add(step)))
			rdb := redis.NewClient(&redis.Options{Addr: b.server.Addr, ReadTimeout: -1, WriteTimeout: -1, DialTimeout: 1000 * time.Hour})
			defer rdb.Close()
			since = ops.Since{Time: time.Now().Add(-time.Hour)}.WithLag(t.Context(), hapaxstore.New(hapax.New(rdb)).Operations(), ended)
		})
		return since
	}
	const step = 48 * time.Hour
	require.Empty(t, lastHour(0, true).Note())
	require.Zero(t, lastHour(-step, true).Lag, "a period never gets narrower")
	since := lastHour(step, true)
	require.InDelta(t, step, since.Lag, float64(30*time.Minute))
	_, keys := b.findSince(b.through(&scans{}).Operations(), since.InStore())
	require.Len(t, keys, 1)

	require.Zero(t, lastHour(step, false).Lag, "a list reads no finished record")
	b.begin(ops.Hold, "p:stuck", time.Hour)
	b.backdate("p:stuck", paidAt, paidAt)
	require.InDelta(t, step, lastHour(step, false).Lag, float64(30*time.Minute))
}
