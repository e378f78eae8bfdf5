package ops_test

import (
	"context"
	"io"
	"net"
	"os"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"

	"github.com/hapaxkv/hapax"
	"github.com/hapaxkv/hapax/internal/app/ops"
	hapaxstore "github.com/hapaxkv/hapax/internal/app/store/hapax"
)

var (
	errTimeout = &net.OpError{Op: "read", Err: os.ErrDeadlineExceeded}
	errNoDial  = &net.OpError{Op: "dial", Err: syscall.ECONNREFUSED}
)

// pause is a go-redis hook that lets the pipeline with this number time out, as a leader does that pauses.
type pause struct {
	at        int64
	pipelines atomic.Int64
}

func (*pause) DialHook(next redis.DialHook) redis.DialHook          { return next }
func (*pause) ProcessHook(next redis.ProcessHook) redis.ProcessHook { return next }

func (p *pause) ProcessPipelineHook(next redis.ProcessPipelineHook) redis.ProcessPipelineHook {
	return func(ctx context.Context, cmds []redis.Cmder) error {
		if name := cmds[0].Name(); name != "idem" && name != "dedup" || p.pipelines.Add(1) != p.at {
			return next(ctx, cmds)
		}
		for _, cmd := range cmds {
			cmd.SetErr(errTimeout)
		}
		return errTimeout
	}
}

func TestASearchOutlastsAPauseAtAnyOfItsReads(t *testing.T) {
	b, ctx := newBench(t), t.Context()
	b.unknown("order-1", "first")
	b.unknown("order-2", "second")
	clients := map[string]func() redis.UniversalClient{
		"one node": func() redis.UniversalClient {
			return redis.NewClient(&redis.Options{Addr: b.server.Addr, ReadTimeout: -1})
		},
		"cluster": func() redis.UniversalClient {
			return redis.NewClusterClient(&redis.ClusterOptions{ReadTimeout: -1, DisableRoutingPolicies: true, ClusterSlots: func(context.Context) ([]redis.ClusterSlot, error) {
				return []redis.ClusterSlot{{End: 16383, Nodes: []redis.ClusterNode{{Addr: b.server.Addr}}}}, nil
			}})
		},
	}
	searches := map[string]func(ops.Store){
		"list": func(s ops.Store) {
			found, err := ops.List(ctx, s, ops.Filter{}, nil)
			require.NoError(t, err)
			require.Len(t, found, 2)
		},
		"find": func(s ops.Store) {
			found, err := ops.FindKey(ctx, s, ops.Query{Key: "order-1"}, nil)
			require.NoError(t, err)
			require.Len(t, found.Operations, 1)
		},
		"resolve-many": func(s ops.Store) {
			batch, err := ops.PlanFilter(ctx, s, ops.Filter{}, "unknown", ops.Decision{}, nil)
			require.NoError(t, err)
			require.Len(t, batch.Ready, 2)
		},
	}
	for client, connect := range clients {
		for name, search := range searches {
			for at, paused := int64(1), true; paused; at++ {
				t.Log(client, name, at)
				rdb, hook := connect(), &pause{at: at}
				rdb.AddHook(hook)
				search(hapaxstore.New(hapax.New(rdb)).Operations())
				require.NoError(t, rdb.Close())
				paused = hook.pipelines.Load() >= at
				require.True(t, paused || at > 1, "the hook has seen no read")
			}
		}
	}
}

func TestOnlyALostReplyIsReadAgain(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for _, c := range []struct {
			tries []error // the last one is repeated
			want  error
		}{
			{[]error{errTimeout, nil}, nil},
			{[]error{io.EOF, errNoDial, nil}, nil}, // the leader has died
			{[]error{errNoDial, nil}, errNoDial},   // a wrong address fails at once
			{[]error{ops.ErrNotFound, nil}, ops.ErrNotFound},
			{[]error{errTimeout, ops.ErrNotFound, nil}, ops.ErrNotFound},
			{[]error{errTimeout}, errTimeout},
		} {
			n := -1
			require.Equal(t, c.want, ops.Reread(t.Context(), func() error {
				n++
				return c.tries[min(n, len(c.tries)-1)]
			}), "%v", c.tries)
		}
	})
}
