package leader

import (
	"bytes"
	"context"
	"net"
	"os"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"

	"github.com/hapaxkv/hapax/internal/testkit/testsize"
)

type errorReply string

func (e errorReply) Error() string { return string(e) }
func (errorReply) RedisError()     {}

// The clock is that of a synctest bubble, and no connection is made.
func TestAClusterClientLeavesALostLeader(t *testing.T) {
	const old, next = ":1", ":2"
	for name, c := range map[string]struct {
		takes     time.Duration
		err       error
		askedHung bool // the first search goes to the node that hangs
		want      string
	}{
		"it hangs":             {3 * time.Second, nil, true, next},
		"it has no majority":   {0, errorReply("CLUSTERDOWN The cluster is down"), true, next},
		"a short read timeout": {time.Millisecond, os.ErrDeadlineExceeded, false, next},
		"a blocking command":   {time.Second, nil, false, old},
		"an ordinary refusal":  {0, errorReply("STALE the claim has ended"), false, old},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				var readings atomic.Int32
				rdb := redis.NewClusterClient(&redis.ClusterOptions{Addrs: []string{old}, ClusterSlots: func(ctx context.Context) ([]redis.ClusterSlot, error) {
					addr, n := next, readings.Add(1)
					if n == 1 {
						addr = old
					} else if n == 2 && c.askedHung {
						<-ctx.Done()
					}
					return []redis.ClusterSlot{{End: Slots - 1, Nodes: []redis.ClusterNode{{Addr: addr}}}}, ctx.Err()
				}})
				defer rdb.Close()
				defer time.Sleep(refreshLimit)
				reload(t.Context(), rdb)
				var requests sync.WaitGroup
				for range 100 {
					requests.Go(func() {
						_ = Follow(t.Context(), rdb, "k", func() error { time.Sleep(c.takes); return c.err })
					})
				}
				requests.Wait()
				synctest.Wait()
				node, err := rdb.MasterForKey(t.Context(), "k")
				require.NoError(t, err)
				require.Equal(t, c.want, node.Options().Addr)
				require.Less(t, readings.Load(), int32(20), "requests share their searches")
			})
		})
	}
}

func TestASentinelClientLeavesALeaderThatIsItsSentinel(t *testing.T) {
	t.Parallel()
	var nodes sentinels
	rdb := redis.NewFailoverClient(nodes.options())
	defer rdb.Close()
	require.NoError(t, dialLeader(t.Context(), rdb))
	nodes.loseLeader(t, rdb, nodes.nextDialled.Load)
}

func TestAFailoverClusterClientLeavesALeaderThatIsItsSentinel(t *testing.T) {
	testsize.Slow(t)
	t.Parallel()
	var nodes sentinels
	options := nodes.options()
	options.ContextTimeoutEnabled = sharesReadings // otherwise nothing ends the one reading, because there is no ReadTimeout
	rdb := redis.NewFailoverClusterClient(options)
	defer rdb.Close()
	// Nothing can end a reading that go-redis begins itself, as it does when it has chosen a Sentinel.
	read := rdb.Options().ClusterSlots
	rdb.Options().ClusterSlots = func(ctx context.Context) ([]redis.ClusterSlot, error) {
		if ctx.Done() == nil {
			return nil, net.ErrClosed
		}
		return read(ctx)
	}
	uses := func(addr string) bool {
		node, err := rdb.MasterForKey(t.Context(), "k")
		return err == nil && strings.HasSuffix(addr, node.Options().Addr) // go-redis drops a loopback host
	}
	require.True(t, uses(oldLeader))
	nodes.loseLeader(t, rdb, func() bool { return uses(nextLeader) })
}

const oldLeader, follower, nextLeader = "127.0.0.1:1", "127.0.0.1:2", "127.0.0.1:3"

// sentinels are three nodes in memory. At first only the leader answers, so a client keeps it as its Sentinel.
type sentinels struct{ lost, nextDialled atomic.Bool }

func (s *sentinels) options() *redis.FailoverOptions {
	return &redis.FailoverOptions{
		MasterName: "mymaster", SentinelAddrs: []string{oldLeader, follower}, ReadTimeout: -1, Protocol: 2, DisableIdentity: true,
		Dialer: func(ctx context.Context, _, addr string) (net.Conn, error) {
			switch {
			case addr == oldLeader && !s.lost.Load():
				return sentinelNaming("1", &s.lost), nil
			case addr == oldLeader:
				<-ctx.Done()
			case addr == follower && s.lost.Load():
				return sentinelNaming("3", new(atomic.Bool)), nil
			case addr == nextLeader:
				s.nextDialled.Store(true)
			}
			return nil, net.ErrClosed
		},
	}
}

// loseLeader silences the leader, and lets a request wait until the client has found the next one.
func (s *sentinels) loseLeader(t *testing.T, rdb redis.UniversalClient, found func() bool) {
	s.lost.Store(true)
	require.NoError(t, Watch(rdb, func() error {
		require.Eventually(t, found, time.Minute, 10*time.Millisecond)
		return nil
	}))
}

// sentinelNaming returns a connection to a Sentinel that names a leader on a port of one digit.
func sentinelNaming(port string, silent *atomic.Bool) net.Conn {
	client, server := net.Pipe()
	go func() {
		request := make([]byte, 1024)
		for n, err := server.Read(request); err == nil; n, err = server.Read(request) {
			reply := "-ERR unknown command\r\n"
			if bytes.Contains(request[:n], []byte("get-master-addr-by-name")) {
				reply = "*2\r\n$9\r\n127.0.0.1\r\n$1\r\n" + port + "\r\n"
			}
			if bytes.Contains(request[:n], []byte("replicas")) {
				reply = "*0\r\n"
			}
			if !silent.Load() {
				_, _ = server.Write([]byte(reply)) // the next read fails too
			}
		}
	}()
	return client
}
