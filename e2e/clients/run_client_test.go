package clients

import (
	"fmt"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	client "github.com/hapaxkv/hapax"
	"github.com/hapaxkv/hapax/e2e/harness"
)

// The cluster client routes by what COMMAND says about IDEM, and must find the next leader.
func TestIdemRunWithTheClusterClient(t *testing.T) {
	t.Parallel()
	c, ctx := harness.NewCluster(t, "--cluster-enabled", "yes"), t.Context()
	rdb := redis.NewClusterClient(&redis.ClusterOptions{Addrs: []string{c.Nodes[0].Addr, c.Nodes[1].Addr, c.Nodes[2].Addr}, ReadTimeout: harness.WireTimeout})
	defer rdb.Close()
	once := client.New(rdb)
	for round := range 2 {
		for _, commands := range []int64{2, 1} {
			var n *redis.IntCmd
			key := fmt.Sprint("{a}", commands)
			err := once.IdemRun(ctx, key+":call", time.Hour, func(p redis.Pipeliner) {
				for range commands {
					n = p.Incr(ctx, key)
				}
			})
			if err != nil || n.Val() != commands {
				t.Fatalf("round %d, %d commands: got %d, %v", round, commands, n.Val(), err)
			}
		}
		if round == 0 {
			c.Leader().Kill()
			c.Leader()
		}
	}
}
