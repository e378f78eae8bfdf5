package clienttest

import (
	"context"
	"io"
	"net"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/hapaxkv/hapax"
	"github.com/hapaxkv/hapax/internal/testkit/testserver"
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

// A cluster client's pipeline is sent again after a redirection or a failed dial. If the replies
// are lost then, the first error says nothing about the commands.
func TestPipelineThatWasSentAgain(t *testing.T) {
	t.Parallel()
	for _, first := range []string{"moved", "no connection"} {
		t.Run(first, func(t *testing.T) {
			t.Parallel()
			addr := testserver.Start(t).Addr
			old, leader := testserver.StartProxy(t, addr), testserver.StartProxy(t, addr)
			var refusals atomic.Int32
			home := map[string]string{"moved": old.Addr, "no connection": leader.Addr}[first]
			all := []redis.ClusterSlot{{Start: 0, End: 16383, Nodes: []redis.ClusterNode{{Addr: home}}}}
			rdb := redis.NewClusterClient(&redis.ClusterOptions{
				ClusterSlots:  func(context.Context) ([]redis.ClusterSlot, error) { return all, nil },
				DialerRetries: 1, ConnMaxLifetime: time.Nanosecond, ReadTimeout: hangGuard,
				Dialer: func(ctx context.Context, network, addr string) (net.Conn, error) {
					if refusals.Add(-1) >= 0 {
						return nil, &net.OpError{Op: "dial", Err: syscall.ECONNREFUSED}
					}
					return new(net.Dialer).DialContext(ctx, network, addr)
				},
			})
			t.Cleanup(func() { require.NoError(t, rdb.Close()) })
			ctx := t.Context()
			require.NoError(t, rdb.Set(ctx, "warm", 1, 0).Err()) // go-redis asks for the table of commands first

			old.Answer("once", strings.Repeat("-MOVED 1 "+leader.Addr+"\r\n", 2))
			if first == "no connection" {
				refusals.Store(2) // a pipeline tries two pools
			}
			lost := leader.LoseReply("once")
			pipe := rdb.Pipeline()
			a, b := hapax.On(pipe).Once(ctx, "a", time.Minute), hapax.On(pipe).Once(ctx, "b", time.Minute)
			_, err := pipe.Exec(ctx)
			require.Error(t, err)
			<-lost
			require.ErrorContains(t, b.Err(), map[string]string{"moved": "MOVED", "no connection": "dial"}[first])
			require.EqualValues(t, 1, rdb.Exists(ctx, "b").Val(), "the command has run")
			require.ErrorIs(t, a.Err(), hapax.ErrUncertain)
			require.ErrorIs(t, b.Err(), hapax.ErrUncertain)
		})
	}
}

// A node that does not lead has run nothing, so the command is sent again.
func TestChangeOfTheLeader(t *testing.T) {
	t.Parallel()
	each(t, func(t *testing.T, c *hapax.Client, network *testserver.Proxy) {
		for _, code := range []string{"READONLY", "MASTERDOWN", "CLUSTERDOWN", "LOADING"} {
			network.Answer("begin", "-"+code+" not now\r\n")
		}
		got, err := c.IdemBegin(t.Context(), "k", "f", hapax.NewToken(), time.Minute)
		require.NoError(t, err)
		require.Equal(t, hapax.Acquired, got.State)
	})
}

// If no node leads for long, the caller gets the refusal, and knows that nothing ran.
func TestNoLeader(t *testing.T) {
	t.Parallel()
	network := testserver.StartProxy(t, testserver.Start(t).Addr)
	rdb := clients["RESP3"](network.Addr)
	t.Cleanup(func() { require.NoError(t, rdb.Close()) })
	for range 100 {
		network.Answer("once", "-READONLY No node leads\r\n")
	}
	_, err := hapax.New(rdb).Once(t.Context(), "k", time.Minute)
	require.ErrorContains(t, err, "READONLY No node leads")
	require.NotErrorIs(t, err, hapax.ErrUncertain)
}

// A ring would send the keys of a failed server to another one, which acquires them again.
func TestRingOfSeveralServersIsRefused(t *testing.T) {
	t.Parallel()
	one := map[string]string{"a": testserver.Start(t).Addr}
	two := map[string]string{"a": one["a"], "b": testserver.Start(t).Addr}
	for _, first := range []map[string]string{two, one, nil} {
		ring := redis.NewRing(&redis.RingOptions{Addrs: first})
		t.Cleanup(func() { require.NoError(t, ring.Close()) })
		c := hapax.New(ring)
		ring.SetAddrs(two)
		require.ErrorIs(t, c.Err(), hapax.ErrRing)
		_, err := c.IdemBegin(t.Context(), "k", "f", hapax.NewToken(), time.Minute)
		require.ErrorIs(t, err, hapax.ErrRing)
		require.NotErrorIs(t, err, hapax.ErrUncertain)
		require.Zero(t, ring.Exists(t.Context(), "k").Val())
	}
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

// overPipe returns a client for a synctest bubble. answer gets the lines of each request, and returns the reply or
// "" for none.
func overPipe(t *testing.T, o redis.Options, answer func(words []string) string) *hapax.Client {
	o.Addr, o.Protocol, o.DisableIdentity = "127.0.0.1:1", 2, true // go-redis would look a name up, which a bubble must not
	o.Dialer = func(context.Context, string, string) (net.Conn, error) {
		client, server := net.Pipe()
		go func() {
			request := make([]byte, 1024)
			for n, err := server.Read(request); err == nil; n, err = server.Read(request) {
				reply := "-ERR unknown command\r\n"
				if words := strings.Fields(string(request[:n])); words[2] != "hello" {
					reply = answer(words)
				}
				if reply != "" {
					_, _ = io.WriteString(server, reply) // the next read fails too
				}
			}
		}()
		return client, nil
	}
	rdb := redis.NewClient(&o)
	t.Cleanup(func() { require.NoError(t, rdb.Close()) })
	return hapax.New(rdb)
}

// If the server does not answer, the call ends when its context does.
func TestDeadline(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := overPipe(t, redis.Options{ReadTimeout: -1, ContextTimeoutEnabled: true}, func([]string) string { return "" })
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		_, err := c.DedupClaim(ctx, "k", time.Minute, 0)
		require.ErrorIs(t, err, hapax.ErrUncertain)

		<-ctx.Done()
		_, err = c.DedupClaim(ctx, "k", time.Minute, 0)
		require.ErrorIs(t, err, context.DeadlineExceeded)
		require.NotErrorIs(t, err, hapax.ErrUncertain, "nothing was sent")
	})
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

// A cluster client still knows a leader that has died. The caller must not conclude that the store is away.
func TestDeadLeaderOfAClusterClient(t *testing.T) {
	t.Parallel()
	old, next := testserver.Start(t), testserver.Start(t)
	var leader atomic.Value
	leader.Store(old.Addr)
	rdb := redis.NewClusterClient(&redis.ClusterOptions{
		ClusterSlots: func(context.Context) ([]redis.ClusterSlot, error) {
			return []redis.ClusterSlot{{End: 16383, Nodes: []redis.ClusterNode{{Addr: leader.Load().(string)}}}}, nil
		},
		DialerRetries: 1, ConnMaxLifetime: time.Nanosecond, ReadTimeout: hangGuard,
	})
	t.Cleanup(func() { require.NoError(t, rdb.Close()) })
	c := hapax.New(rdb)
	_, err := c.Once(t.Context(), "before", time.Minute)
	require.NoError(t, err)
	old.Stop()
	_, err = c.Once(t.Context(), "k", time.Minute)
	require.ErrorIs(t, err, syscall.ECONNREFUSED)
	require.NotErrorIs(t, err, hapax.ErrUncertain)
	leader.Store(next.Addr)
	first, err := c.Once(t.Context(), "k", time.Minute)
	require.NoError(t, err)
	require.True(t, first)
}

// Redis and Hapax both listen on port 6379 by default. If the server is a Redis, the error says so.
func TestARedisServerIsNamed(t *testing.T) {
	c := overPipe(t, redis.Options{ReadTimeout: hangGuard}, func([]string) string {
		return "-ERR unknown command 'idem', with args beginning with: 'k' \r\n"
	})
	_, err := c.IdemBegin(t.Context(), "k", "digest", "owner", time.Minute)
	require.ErrorIs(t, err, hapax.ErrNoCommand)
	require.ErrorContains(t, err, "is it a Hapax server? ERR unknown command 'idem'")
	require.NotErrorIs(t, err, hapax.ErrUncertain)
	require.ErrorAs(t, err, new(redis.Error), "it is known that a server answered")
}
