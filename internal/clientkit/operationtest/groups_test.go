package operationtest

import (
	"context"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"

	"github.com/hapaxkv/hapax/internal/clientkit/leader"
	. "github.com/hapaxkv/hapax/internal/clientkit/operation"
)

var near, far = leader.Tag(0), leader.Tag(leader.Slots - 1)

// twoGroups is a store in which the keys that begin with far can be out of reach.
type twoGroups struct {
	Memory
	cut atomic.Bool
}

func (g *twoGroups) reach(q *Request) error {
	if g.cut.Load() && strings.HasPrefix(q.Key, far) {
		return ErrUnreached
	}
	return nil
}

func (g *twoGroups) Claim(ctx context.Context, q *Request, a Attempt) (Record, error) {
	if err := g.reach(q); err != nil {
		return Record{}, err
	}
	return g.Memory.Claim(ctx, q, a)
}

func (g *twoGroups) Look(ctx context.Context, q *Request, a Attempt) (Record, error) {
	if err := g.reach(q); err != nil {
		return Record{}, err
	}
	return g.Memory.Look(ctx, q, a)
}

func (g *twoGroups) Complete(ctx context.Context, q *Request, own Record, result []byte) error {
	if err := g.reach(q); err != nil {
		return err
	}
	return g.Memory.Complete(ctx, q, own, result)
}

// runner has a client that only knows the slots. It never connects.
func (*twoGroups) runner(t *testing.T) *Runner {
	rdb := redis.NewClusterClient(&redis.ClusterOptions{ClusterStateReloadInterval: 24 * time.Hour, ClusterSlots: func(context.Context) ([]redis.ClusterSlot, error) {
		return []redis.ClusterSlot{
			{End: 0, Nodes: []redis.ClusterNode{{Addr: ":1"}}},
			{Start: 1, End: leader.Slots - 1, Nodes: []redis.ClusterNode{{Addr: ":2"}}},
		}, nil
	}})
	t.Cleanup(func() { rdb.Close() })
	_, err := rdb.MasterForKey(t.Context(), near) // it reads the slots, as the first command of a real store would
	require.NoError(t, err)
	return &Runner{GroupOf: leader.Groups(rdb, "")}
}

func TestTheBacklogOfOneGroupStopsNoOther(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		store := new(twoGroups)
		r := store.runner(t)
		begin := func(key string) *Operation { return r.Begin(t.Context(), newRequest(t, store, key, Terms{})) }
		op := begin(far + "large")
		store.cut.Store(true)
		op.End(Finished, make([]byte, MaxBacklogBytes))
		require.ErrorIs(t, begin(far+"new").Err, ErrBacklog)
		op = begin(near + "new")
		require.Equal(t, Run, op.Outcome)
		op.End(Finished, nil)
		store.cut.Store(false)
		require.NoError(t, r.Drain(t.Context()))
	})
}
