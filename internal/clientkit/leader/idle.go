package leader

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/hapaxkv/hapax/internal/clientkit/hang"
)

// MayAbandon reports whether [FollowInTime] may return while its request still runs. Without ContextTimeoutEnabled,
// go-redis waits for its ReadTimeout, also in the handshake, and that may be longer than a lease.
func MayAbandon(ctx context.Context, rdb redis.UniversalClient) bool {
	obeysContext := false
	switch client := rdb.(type) {
	case *redis.Client:
		obeysContext = client.Options().ContextTimeoutEnabled
	case *redis.ClusterClient:
		obeysContext = client.Options().ContextTimeoutEnabled
	}
	return !obeysContext && hang.HasLimit(ctx)
}

// FollowInTime is [Follow] for a request that a lease depends on. send must suit [hang.Await].
func FollowInTime(ctx context.Context, rdb redis.UniversalClient, key string, send func() error) error {
	if !MayAbandon(ctx, rdb) {
		return Follow(ctx, rdb, key, send)
	}
	began := time.Now()
	err := hang.Await(ctx, func() error { return Follow(ctx, rdb, key, send) })
	if errors.Is(err, hang.ErrAbandoned) {
		closeIdle(rdb, key, began)
	}
	return err
}

// closeIdle closes the idle connections to the node with this key. go-redis has no method for that, but it closes a
// connection on which it cannot write a command.
func closeIdle(rdb redis.UniversalClient, key string, began time.Time) {
	node, _ := Of(ended, rdb, key) // after an error, there is no client
	if ring, ok := rdb.(*redis.Ring); ok {
		node, _ = ring.GetShardClientForKey(key)
	}
	client, _ := node.(*redis.Client)
	if client == nil {
		return
	}
	hang.CloseIdle(client, began, func() []func(context.Context) {
		ping := func(ctx context.Context) redis.Cmder { return Once{redis.NewCmd(ctx, "ping", unwritable{})} }
		p := newProbe(client)
		alone := func(ctx context.Context) { _ = p.alone(ctx, ping(ctx)) }
		inPipeline := func(ctx context.Context) { _ = p.inPipeline(ctx, []redis.Cmder{ping(ctx)}) }
		stats := client.PoolStats()
		closers := slices.Repeat([]func(context.Context){alone}, int(stats.IdleConns))
		if stats.PipelineStats != nil { // pipelines have a pool of their own
			closers = append(closers, slices.Repeat([]func(context.Context){inPipeline}, int(stats.PipelineStats.IdleConns))...)
		}
		return closers
	})
}

// unwritable is an argument that fails to marshal, so its command is never sent and go-redis closes the connection.
type unwritable struct{}

var errClosingIdle = errors.New("hapax: closing an idle connection, because another one has timed out")

func (unwritable) MarshalBinary() ([]byte, error) { return nil, errClosingIdle }
