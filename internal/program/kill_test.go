package program

import (
	"fmt"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"

	"github.com/hapaxkv/hapax/internal/testkit/testserver"
)

// The real binary is killed while clients write. The second kill meets the files that the first one has left.
func TestAcknowledgedResultsSurviveSIGKILL(t *testing.T) {
	const clients, resultsBeforeKill = 8, 200
	server := testserver.Start(t)
	connect := func() *redis.Client {
		rdb := redis.NewClient(&redis.Options{Addr: server.Addr, ReadTimeout: -1, MaxRetries: -1, PoolSize: clients})
		t.Cleanup(func() { rdb.Close() })
		return rdb
	}
	var acknowledged sync.Map
	for cycle := range 2 {
		rdb := connect()
		var results atomic.Int64
		var writers sync.WaitGroup
		for client := range clients {
			writers.Go(func() {
				for i := 0; ; i++ {
					key := fmt.Sprintf("order:%d:%d:%d", cycle, client, i)
					if rdb.Do(t.Context(), "IDEM", key, "BEGIN", "pay", "first", 86_400_000).Err() != nil ||
						rdb.Do(t.Context(), "IDEM", key, "COMPLETE", "pay", "first", "receipt of "+key).Err() != nil {
						return
					}
					acknowledged.Store(key, "receipt of "+key)
					if results.Add(1) == resultsBeforeKill {
						server.Kill()
					}
				}
			})
		}
		writers.Wait()
		require.GreaterOrEqual(t, results.Load(), int64(resultsBeforeKill), "the clients failed before the kill")

		server.Restart()
		rdb = connect()
		for key, receipt := range acknowledged.Range {
			reply, err := rdb.Do(t.Context(), "IDEM", key, "BEGIN", "pay", "retry", 86_400_000).Result()
			require.NoError(t, err)
			require.Equal(t, []any{"completed", receipt}, reply)
		}
	}
}
