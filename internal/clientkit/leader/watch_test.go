package leader

import (
	"context"
	"os"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"
)

type errorReply string

func (e errorReply) Error() string { return string(e) }
func (errorReply) RedisError()     {}

// The clock is that of a synctest bubble, and no connection is made.
func TestAClusterClientLeavesALostLeader(t *testing.T) {
	const old, next = ":1", ":2"
	for name, c := range map[string]struct {
		takes     time.Duration
		err       error
		askedHung bool // the first search goes to the node that hangs
		want      string
	}{
		"it hangs":             {3 * time.Second, nil, true, next},
		"it has no majority":   {0, errorReply("CLUSTERDOWN The cluster is down"), true, next},
		"a short read timeout": {time.Millisecond, os.ErrDeadlineExceeded, false, next},
		"a blocking command":   {time.Second, nil, false, old},
		"an ordinary refusal":  {0, errorReply("STALE the claim has ended"), false, old},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				var readings atomic.Int32
				rdb := redis.NewClusterClient(&redis.ClusterOptions{ClusterSlots: func(ctx context.Context) ([]redis.ClusterSlot, error) {
					addr, n := next, readings.Add(1)
					if n == 1 {
						addr = old
					} else if n == 2 && c.askedHung {
						<-ctx.Done()
					}
					return []redis.ClusterSlot{{End: Slots - 1, Nodes: []redis.ClusterNode{{Addr: addr}}}}, ctx.Err()
				}})
				defer rdb.Close()
				defer time.Sleep(refreshLimit)
				reload(t.Context(), rdb)
				var requests sync.WaitGroup
				for range 100 {
					requests.Go(func() {
						_ = Follow(t.Context(), rdb, "k", func() error { time.Sleep(c.takes); return c.err })
					})
				}
				requests.Wait()
				synctest.Wait()
				node, err := rdb.MasterForKey(t.Context(), "k")
				require.NoError(t, err)
				require.Equal(t, c.want, node.Options().Addr)
				require.Less(t, readings.Load(), int32(20), "requests share their searches")
			})
		})
	}
}
