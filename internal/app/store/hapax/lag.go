package hapaxstore

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/hapaxkv/hapax"
	"github.com/hapaxkv/hapax/internal/app/ops"
)

// Lag implements ops.Lagger, with the largest lag of all groups. It ignores errors, because the search that follows
// meets and reports them.
//
// It does not send TIME, which an operator may lack the permission for. Any record of DEDUP tells the server's time,
// as the sum of its own time and its age. Without such a record the lag does not matter, because IDEM has only ages.
func (c operations) Lag(ctx context.Context, ended bool) (most time.Duration) {
	var mu sync.Mutex
	measure := func(node redis.UniversalClient) {
		lag, known := lagOf(ctx, node, "open") // these have an index
		if !known && ended {
			lag, _ = lagOf(ctx, node, "accepted")
		}
		mu.Lock()
		defer mu.Unlock()
		most = max(most, lag)
	}
	if cluster, ok := c.Redis().(*redis.ClusterClient); ok {
		_ = cluster.ForEachMaster(ctx, func(_ context.Context, node *redis.Client) error { measure(node); return nil })
	} else {
		measure(c.Redis())
	}
	return most
}

// lagOf scans the records in this state until one tells the time.
func lagOf(ctx context.Context, node redis.UniversalClient, state string) (_ time.Duration, known bool) {
	const keysAtOnce = 64 // the first one is enough, unless the user may not read it
	for cursor := uint64(0); ; {
		scan := redis.NewScanCmd(ctx, node.Process, "dedup", "scan", cursor, "state", state, "count", scanCount)
		if node.Process(ctx, scan) != nil {
			return 0, false
		}
		var keys []string
		keys, cursor = scan.Val()
		// Many users may not read an inbox, and each refusal appears in ACL LOG.
		slices.SortFunc(keys, func(a, b string) int { return int(ops.Operation{Key: a}.Kind() - ops.Operation{Key: b}.Kind()) })
		for size := 1; len(keys) > 0; size = min(keysAtOnce, len(keys)) {
			if lag, known := lagIn(ctx, node.Pipeline(), keys[:size]); known {
				return lag, true
			}
			keys = keys[size:]
		}
		if cursor == 0 {
			return 0, false
		}
	}
}

func lagIn(ctx context.Context, pipe redis.Pipeliner, keys []string) (_ time.Duration, known bool) {
	var replies []*hapax.Cmd[hapax.Info]
	for _, key := range keys {
		replies = append(replies, hapax.On(pipe).DedupInfo(ctx, key))
	}
	asked := time.Now()   // before the request, so that a slow reply does not pass for lag
	_, _ = pipe.Exec(ctx) // each command has its own error
	for _, reply := range replies {
		switch r, err := reply.Result(); {
		case err != nil, r.Age == 0: // a time in the server's future has the age 0 too
		case r.State == hapax.Duplicate:
			return asked.Sub(r.Accepted) - r.Age, true
		case r.State != hapax.Released && !r.ClaimedAt.IsZero():
			return asked.Sub(r.ClaimedAt) - r.Age, true
		}
	}
	return 0, false
}
