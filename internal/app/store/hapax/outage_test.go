package hapaxstore

import (
	"context"
	"net"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"

	"github.com/hapaxkv/hapax"
	"github.com/hapaxkv/hapax/dedup"
	"github.com/hapaxkv/hapax/internal/app/store"
	"github.com/hapaxkv/hapax/internal/clientkit/operation"
	"github.com/hapaxkv/hapax/internal/testkit/testserver"
)

// failingDials is a go-redis hook that refuses so many connections.
type failingDials struct{ left atomic.Int32 }

func (f *failingDials) DialHook(next redis.DialHook) redis.DialHook {
	return func(ctx context.Context, network, address string) (net.Conn, error) {
		if f.left.Add(-1) >= 0 {
			return nil, &net.OpError{Op: "dial", Err: syscall.ECONNREFUSED}
		}
		return next(ctx, network, address)
	}
}

func (*failingDials) ProcessHook(next redis.ProcessHook) redis.ProcessHook { return next }

func (*failingDials) ProcessPipelineHook(next redis.ProcessPipelineHook) redis.ProcessPipelineHook {
	return next
}

func TestAClaimThatOutlastsAnOutageLeavesTheOwnerTimeToRenew(t *testing.T) {
	server := testserver.StartPaced(t, "--dedup-grace-period", "0")
	connect := func(t *testing.T, failures int32) *hapax.Client {
		r, dials := newRouter(&Target{kind: single, addrs: []string{server.Addr}}, store.Options{}), new(failingDials)
		t.Cleanup(func() { r.rdb.Close() })
		dials.left.Store(failures)
		r.rdb.Options().DialerRetryTimeout = time.Nanosecond
		r.rdb.OnNewNode(func(node *redis.Client) { node.AddHook(dials) })
		return hapax.New(r.rdb)
	}
	lapsed := func(t *testing.T, hold bool) string {
		owner := connect(t, 0)
		_, err := owner.DedupClaimWith(t.Context(), "dedup:"+t.Name(), time.Millisecond, hapax.ClaimOptions{Retain: time.Hour, Hold: hold})
		require.NoError(t, err)
		for {
			info, err := owner.DedupInfo(t.Context(), "dedup:"+t.Name())
			require.NoError(t, err)
			if info.Lease == 0 {
				return "dedup:" + t.Name()
			}
		}
	}
	for name, failures := range map[string]int32{"go-redis dials again": 1, "Follow sends again": 5} {
		for _, mode := range []operation.Mode{operation.Hold, operation.Lease} {
			t.Run(name+"/"+string(mode), func(t *testing.T) {
				begin := func(key string) operation.Outcome {
					var runner operation.Runner
					defer runner.Close()
					terms := operation.Terms{Mode: mode, Lease: time.Hour, Retention: time.Hour, Timeout: time.Minute}
					return runner.Begin(t.Context(), &operation.Request{Terms: terms, Store: operation.StoreOf(connect(t, failures)), Key: key}).Outcome
				}
				require.Equal(t, operation.Run, begin("new:"+t.Name()))
				require.Equal(t, operation.InProgress, begin(lapsed(t, mode == operation.Hold)))
			})
		}
		t.Run(name+"/dedup", func(t *testing.T) {
			lapsed(t, false)
			for key, want := range map[string]dedup.State{t.Name(): dedup.InFlight, "new:" + t.Name(): dedup.Claimed} {
				claim, err := dedup.NewHapax(connect(t, failures), dedup.Options{}).Claim(t.Context(), key)
				require.NoError(t, err)
				require.Equal(t, want, claim.State)
			}
		})
	}
}
