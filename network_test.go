package hapax_test

import (
	"context"
	"net"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/hapaxkv/hapax"
	"github.com/hapaxkv/hapax/internal/testserver"
)

// If the reply to one of these commands is lost, the client must not repeat the command,
// because the second reply would be misleading.
func TestLostReplyIsNotRepeated(t *testing.T) {
	t.Parallel()
	each(t, func(t *testing.T, c *hapax.Client, network *testserver.Proxy) {
		ctx := t.Context()
		for word, call := range map[string]func(p hapax.Pipe, key string) interface{ Err() error }{
			"begin": func(p hapax.Pipe, key string) interface{ Err() error } {
				return p.IdemBegin(ctx, key, "f", hapax.NewToken(), time.Minute)
			},
			"claim": func(p hapax.Pipe, key string) interface{ Err() error } {
				return p.DedupClaim(ctx, key, time.Minute, 0)
			},
			"once": func(p hapax.Pipe, key string) interface{ Err() error } {
				return p.Once(ctx, key, time.Minute)
			},
			"limit": func(p hapax.Pipe, key string) interface{ Err() error } {
				return p.Limit(ctx, key, 1, time.Minute, 1)
			},
		} {
			pipe := c.Redis().Pipeline()
			lost := network.LoseReply(word)
			first, second := call(hapax.On(pipe), word+"1"), call(hapax.On(pipe), word+"2")
			_, err := pipe.Exec(ctx)
			require.Error(t, err)
			<-lost
			require.ErrorIs(t, first.Err(), hapax.ErrUncertain, word)
			require.ErrorIs(t, second.Err(), hapax.ErrUncertain, word)
		}

		lost, owner := network.LoseReply("begin"), hapax.NewToken()
		_, err := c.IdemBegin(ctx, "begin", "f", owner, time.Minute)
		<-lost
		require.ErrorIs(t, err, hapax.ErrUncertain)
		for token, right := range map[string]bool{owner: true, hapax.NewToken(): false} {
			owns, err := c.IdemOwns(ctx, "begin", "f", token)
			require.NoError(t, err)
			require.Equal(t, right, owns)
		}
		lost = network.LoseReply("claim")
		_, err = c.DedupClaim(ctx, "claim", time.Minute, 0)
		<-lost
		require.ErrorIs(t, err, hapax.ErrUncertain)
		again, err := c.DedupClaim(ctx, "claim", time.Minute, 0)
		require.NoError(t, err)
		require.Equal(t, hapax.InFlight, again.State, "the server had carried it out")
	})
}

// A cluster client follows a redirection. This does not count as a repeated command.
func TestMoved(t *testing.T) {
	t.Parallel()
	network := testserver.StartProxy(t, testserver.Start(t).Addr)
	next := testserver.Start(t).Addr
	rdb := clients["cluster"](network.Addr)
	t.Cleanup(func() { require.NoError(t, rdb.Close()) })
	c, ctx := hapax.New(rdb), t.Context()

	moved := network.Answer("claim", "-MOVED 1 "+next+"\r\n")
	got, err := c.DedupClaim(ctx, "k", time.Minute, 0)
	<-moved
	require.NoError(t, err)
	require.Equal(t, hapax.Claimed, got.State)

	moved = network.Answer("claim", "-MOVED 1 "+next+"\r\n")
	pipe := rdb.Pipeline()
	piped := hapax.On(pipe).DedupClaim(ctx, "k", time.Minute, 0)
	_, err = pipe.Exec(ctx)
	<-moved
	require.NoError(t, err)
	got, err = piped.Result()
	require.NoError(t, err)
	require.Equal(t, hapax.InFlight, got.State, "the same server was asked")
}

// If the command was certainly not sent, the error is not ErrUncertain.
func TestNeverConnected(t *testing.T) {
	t.Parallel()
	for name, dial := range map[string]func(context.Context, string, string) (net.Conn, error){
		"refused": func(context.Context, string, string) (net.Conn, error) {
			return net.Dial("tcp", "127.0.0.1:1")
		},
		"timed out": func(context.Context, string, string) (net.Conn, error) {
			return net.DialTimeout("tcp", "127.0.0.1:1", time.Nanosecond)
		},
	} {
		t.Run(name, func(t *testing.T) {
			rdb := redis.NewClient(&redis.Options{Dialer: dial, DialerRetries: 1})
			t.Cleanup(func() { require.NoError(t, rdb.Close()) })
			_, err := hapax.New(rdb).Once(t.Context(), "k", time.Minute)
			require.Error(t, err)
			assert.NotErrorIs(t, err, hapax.ErrUncertain)
		})
	}
}

// If the server does not answer, the call ends when its context does.
func TestDeadline(t *testing.T) {
	t.Parallel()
	network := testserver.StartProxy(t, testserver.Start(t).Addr)
	rdb := redis.NewClient(&redis.Options{Addr: network.Addr, ReadTimeout: -1, ContextTimeoutEnabled: true})
	t.Cleanup(func() { require.NoError(t, rdb.Close()) })
	ctx, cancel := context.WithTimeout(t.Context(), 100*time.Millisecond)
	defer cancel()
	network.Answer("claim", "")
	_, err := hapax.New(rdb).DedupClaim(ctx, "k", time.Minute, 0)
	require.ErrorIs(t, err, hapax.ErrUncertain)
	<-ctx.Done()
	_, err = hapax.New(rdb).DedupClaim(ctx, "k", time.Minute, 0)
	require.ErrorIs(t, err, context.DeadlineExceeded)
	require.NotErrorIs(t, err, hapax.ErrUncertain, "nothing was sent")
}

// In a transaction, all commands take effect or none, if a watched key has changed. The client
// reports which.
func TestTxPipeline(t *testing.T) {
	t.Parallel()
	each(t, func(t *testing.T, c *hapax.Client, _ *testserver.Proxy) {
		ctx := t.Context()
		var claim *hapax.Cmd[hapax.Claim]
		run := func(change bool) error {
			return c.Redis().Watch(ctx, func(tx *redis.Tx) error {
				if change {
					require.NoError(t, c.Redis().Set(ctx, "k{1}", "changed", 0).Err())
				}
				_, err := tx.TxPipelined(ctx, func(p redis.Pipeliner) error {
					claim = hapax.On(p).DedupClaim(ctx, "message{1}", time.Minute, 0)
					return nil
				})
				return err
			}, "k{1}")
		}
		require.ErrorIs(t, run(true), redis.TxFailedErr)
		require.ErrorIs(t, claim.Err(), redis.TxFailedErr)
		require.NotErrorIs(t, claim.Err(), hapax.ErrUncertain)
		require.NoError(t, run(false))
		got, err := claim.Result()
		require.NoError(t, err)
		require.Equal(t, hapax.Claimed, got.State)
	})
}

// If a proxy has lost its server, it replies with an error of its own, without an error code of
// Redis. This does not mean that the server has refused the command.
func TestProxyFails(t *testing.T) {
	t.Parallel()
	each(t, func(t *testing.T, c *hapax.Client, network *testserver.Proxy) {
		network.Answer("claim", "-upstream failure\r\n")
		_, err := c.DedupClaim(t.Context(), "k", time.Minute, 0)
		require.ErrorIs(t, err, hapax.ErrUncertain)
		network.Answer("claim", "-OOM command not allowed\r\n")
		_, err = c.DedupClaim(t.Context(), "k", time.Minute, 0)
		require.ErrorIs(t, err, hapax.ErrOOM)
		require.NotErrorIs(t, err, hapax.ErrUncertain)
	})
}

// If a reply is not one that Hapax sends, the client reports that the outcome is unknown.
func TestNonsense(t *testing.T) {
	t.Parallel()
	each(t, func(t *testing.T, c *hapax.Client, network *testserver.Proxy) {
		ctx := t.Context()
		for _, reply := range []string{
			":1\r\n", "+claimed\r\n", "*0\r\n", "*1\r\n$7\r\nclaimed\r\n", "*3\r\n$7\r\nclaimed\r\n$0\r\n\r\n:1\r\n",
			"*3\r\n$7\r\nclaimed\r\n$1\r\nt\r\n:0\r\n", "*2\r\n$9\r\nduplicate\r\n:1\r\n",
		} {
			network.Answer("claim", reply)
			got, err := c.DedupClaim(ctx, "k", time.Minute, 0)
			require.ErrorIs(t, err, hapax.ErrReply, reply)
			require.ErrorIs(t, err, hapax.ErrUncertain, reply)
			require.Zero(t, got)
		}
	})
}
