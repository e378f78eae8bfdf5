package clienttest

import (
	"context"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"

	"github.com/hapaxkv/hapax"
	"github.com/hapaxkv/hapax/internal/testkit/testserver"
)

// afterClaim is a hook that runs between the server's reply to a claim, and the caller.
type afterClaim func()

func (afterClaim) DialHook(next redis.DialHook) redis.DialHook { return next }

func (afterClaim) ProcessPipelineHook(next redis.ProcessPipelineHook) redis.ProcessPipelineHook {
	return next
}

func (f afterClaim) ProcessHook(next redis.ProcessHook) redis.ProcessHook {
	return func(ctx context.Context, cmd redis.Cmder) error {
		if slices.Contains(cmd.Args(), "claim") {
			defer f()
		}
		return next(ctx, cmd)
	}
}

// While the grant is on its way, the lease ends, an operator releases the key, and a retry pays.
func TestALateGrantRunsNothingTwice(t *testing.T) {
	t.Parallel()
	addr, ctx := testserver.Start(t).Addr, t.Context()
	connect := func() *redis.Client {
		rdb := redis.NewClient(&redis.Options{Addr: addr, ReadTimeout: time.Minute})
		t.Cleanup(func() { rdb.Close() })
		return rdb
	}
	late, other, o := connect(), hapax.New(connect()), patient(hapax.RunOptions{})
	o.Lease = 30 * time.Millisecond
	late.AddHook(afterClaim(sync.OnceFunc(func() {
		time.Sleep(o.Lease)
		info, err := other.DedupInfoWithTokens(ctx, "hapax:k")
		require.NoError(t, err)
		require.NoError(t, other.DedupAbandon(ctx, "hapax:k", info.Token))
		_, err = other.Run(ctx, "k", returns("retry", nil), patient(o))
		require.NoError(t, err)
	})))
	got, err := hapax.New(late).Run(ctx, "k", returns(nil, errDeclined), o)
	require.NoError(t, err)
	require.Equal(t, `"retry"`, string(got.Value))
}
