package clienttest

import (
	"context"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/hapaxkv/hapax"
	"github.com/hapaxkv/hapax/internal/testkit/testserver"
)

func TestIdemAwait(t *testing.T) {
	t.Parallel()
	each(t, func(t *testing.T, c *hapax.Client, network *testserver.Proxy) {
		ctx, owner := t.Context(), hapax.NewToken()
		await := func(fingerprint string, timeout time.Duration) hapax.Begin {
			got, err := c.IdemAwait(ctx, "k", fingerprint, timeout)
			require.NoError(t, err)
			return got
		}
		require.Equal(t, hapax.Begin{State: hapax.Missing}, await("f", time.Minute))
		_, err := c.IdemBegin(ctx, "k", "f", owner, time.Minute)
		require.NoError(t, err)
		require.Equal(t, hapax.Begin{State: hapax.Pending}, await("f", 0))
		require.Equal(t, hapax.Begin{State: hapax.Pending}, await("f", time.Microsecond))
		require.Equal(t, hapax.Begin{State: hapax.Conflict}, await("g", time.Minute))

		got := make(chan hapax.Begin)
		go func() {
			b, err := c.IdemAwait(ctx, "k", "f", time.Minute)
			assert.NoError(t, err)
			got <- b
		}()
		untilBlocked(t, c, "1")
		require.NoError(t, c.IdemComplete(ctx, "k", "f", owner, []byte("result")))
		require.Equal(t, hapax.Begin{State: hapax.Completed, Result: []byte("result")}, <-got)

		network.Answer("await", "*1\r\n$8\r\nacquired\r\n")
		_, err = c.IdemAwait(ctx, "k", "f", 0)
		require.ErrorIs(t, err, hapax.ErrReply, "only BEGIN can acquire")
	})
}

// untilBlocked waits until so many clients wait on the server.
func untilBlocked(t *testing.T, c *hapax.Client, many string) {
	require.Eventually(t, func() bool {
		return strings.Contains(c.Redis().Info(t.Context(), "clients").Val(), "blocked_clients:"+many+"\r\n")
	}, time.Minute, time.Millisecond, "%s clients wait", many)
}

// pendingOn returns a client with these options, on a server where operation k is pending.
func pendingOn(t *testing.T, o redis.Options) *hapax.Client {
	o.Addr, o.ReadTimeout = testserver.Start(t).Addr, hangGuard
	rdb := redis.NewClient(&o)
	t.Cleanup(func() { require.NoError(t, rdb.Close()) })
	c := hapax.New(rdb)
	_, err := c.IdemBegin(t.Context(), "k", "f", "owner", time.Minute)
	require.NoError(t, err)
	return c
}

// A call can wait for longer than go-redis waits for a reply.
func TestIdemAwaitOutlastsReadTimeout(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := overPipe(t, redis.Options{ReadTimeout: 200 * time.Millisecond}, func(words []string) string {
			milli, err := strconv.Atoi(words[len(words)-1])
			assert.NoError(t, err)
			time.Sleep(time.Duration(milli) * time.Millisecond)
			return "*1\r\n$7\r\npending\r\n"
		})
		begun := time.Now()
		got, err := c.IdemAwait(t.Context(), "k", "f", 500*time.Millisecond)
		require.NoError(t, err)
		require.Equal(t, hapax.Pending, got.State)
		require.Equal(t, 500*time.Millisecond, time.Since(begun))
	})
}

// A call ends soon after its context, although go-redis does not stop reading.
func TestIdemAwaitCancelled(t *testing.T) {
	t.Parallel()
	c := pendingOn(t, redis.Options{})
	ctx, cancel := context.WithCancel(t.Context())
	ended := make(chan error)
	go func() {
		_, err := c.IdemAwait(ctx, "k", "f", time.Hour)
		ended <- err
	}()
	untilBlocked(t, c, "1")
	cancel()
	require.ErrorIs(t, <-ended, context.Canceled)
}

// More calls wait than the pool has connections. The owner can still complete the operation, and
// all of them get the result.
func TestIdemAwaitLeavesConnections(t *testing.T) {
	t.Parallel()
	c := pendingOn(t, redis.Options{PoolSize: 4})
	const many = 10
	got := make(chan hapax.Begin, many)
	for range many {
		go func() {
			b, err := c.IdemAwait(t.Context(), "k", "f", time.Minute)
			assert.NoError(t, err)
			got <- b
		}()
	}
	untilBlocked(t, c, "2")
	require.NoError(t, c.IdemComplete(t.Context(), "k", "f", "owner", []byte("result")))
	for range many {
		require.Equal(t, hapax.Begin{State: hapax.Completed, Result: []byte("result")}, <-got)
	}
}
