package clients

import (
	"context"
	"io"
	"net"
	"net/http"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/redis/rueidis"

	"github.com/hapaxkv/hapax/e2e/harness"
)

// isSentinelOf reports whether a client listens to this node for changes of the leader.
func isSentinelOf(n *harness.ClusterNode) bool {
	return n.Ask("PUBSUB", "NUMSUB", "+switch-master") == `["+switch-master" 1]`
}

// go-redis keeps the Sentinel that answers first, and would wait a minute for a silent one. So it must not stay
// with the leader, even if that is the nearest node.
func TestSentinelClientLeavesASilentLeader(t *testing.T) {
	t.Parallel()
	for name, leadsLater := range map[string]bool{"leads at first": false, "leads later": true} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			c := harness.NewCluster(t)
			near := c.Leader()
			if leadsLater {
				near = near.Next()
			}
			var far atomic.Int64 // how long it takes to reach the other nodes
			far.Store(int64(20 * time.Millisecond))
			if leadsLater {
				far.Store(int64(500 * time.Millisecond))
			}
			rdb := redis.NewFailoverClient(&redis.FailoverOptions{
				MasterName: "mymaster", SentinelAddrs: c.Addrs(), DisableIdentity: leadsLater,
				// A connection for questions is dropped when it was idle for a while, by default for half an hour.
				ConnMaxIdleTime: time.Millisecond,
				Dialer: func(ctx context.Context, network, addr string) (net.Conn, error) {
					if addr != near.Addr {
						time.Sleep(time.Duration(far.Load()))
					}
					return new(net.Dialer).DialContext(ctx, network, addr)
				},
			})
			defer rdb.Close()
			write := func() bool { return rdb.Incr(t.Context(), "count").Err() == nil }
			harness.WaitFor(t, write, "the client cannot write")
			if leadsLater {
				harness.WaitFor(t, func() bool { return isSentinelOf(near) }, "the client has not chosen the nearest node")
				far.Store(int64(20 * time.Millisecond))
				near.Lead()
				harness.WaitFor(t, write, "the client cannot write")
			}
			chosen := near
			harness.WaitFor(t, func() bool { chosen = chosen.Next(); return chosen != near && isSentinelOf(chosen) }, "the leader stays the Sentinel")
			subscriber := func() string { return strings.Fields(chosen.Ask("CLIENT", "LIST", "TYPE", "pubsub"))[0] }
			before := subscriber()

			near.Signal(syscall.SIGSTOP)
			began := time.Now()
			harness.WaitFor(t, write, "the client does not find the new leader")
			t.Logf("the client writes again after %d ms", time.Since(began).Milliseconds())
			if subscriber() != before {
				t.Error("the client has looked for another Sentinel, and so has waited for the silent node")
			}
		})
	}
}

// The leader still is a Sentinel for those who know no other one, and for operators.
func TestLeaderAsTheOnlySentinel(t *testing.T) {
	t.Parallel()
	c := harness.NewCluster(t)
	leader := c.Leader()
	for _, timeout := range []time.Duration{0, 150 * time.Millisecond} { // the default, and less than the leader's delay
		rdb := redis.NewFailoverClient(&redis.FailoverOptions{MasterName: "mymaster", SentinelAddrs: []string{leader.Addr}, ReadTimeout: timeout})
		harness.WaitFor(t, func() bool { return rdb.Incr(t.Context(), "count").Err() == nil }, "go-redis finds no master")
		rdb.Close()
	}
	r, err := rueidis.NewClient(rueidis.ClientOption{InitAddress: []string{leader.Addr}, Sentinel: rueidis.SentinelOption{MasterSet: "mymaster"}})
	if err != nil {
		t.Fatal(err)
	}
	defer r.Close()

	operator := harness.Dial(t, leader.Next().Server)
	for _, n := range []*harness.ClusterNode{leader, leader.Next()} {
		n.Lead()
		harness.WaitFor(t, func() bool { return r.Do(t.Context(), r.B().Incr().Key("count").Build()).Error() == nil }, "rueidis finds no master")
		for range 3 {
			operator.Want(`["127.0.0.1" "`+n.ClientPort+`"]`, "SENTINEL GET-MASTER-ADDR-BY-NAME mymaster")
		}
	}
}

// StackExchange.Redis opens connections of two kinds to the same nodes, and believes redis_mode on each. These are
// the requests with which its version 2 begins.
func TestRedisModeForStackExchange(t *testing.T) {
	t.Parallel()
	leader := harness.NewLeaderPortCluster(t, harness.LeaderPort).Leader()
	const forData = "CLIENT SETNAME app, CLIENT SETINFO lib-name SE.Redis, CLIENT ID, CONFIG GET replica-read-only, CONFIG GET databases"
	mode := func(w *harness.Wire, before string) string {
		for _, request := range strings.FieldsFunc(before+",SENTINEL MASTERS", func(r rune) bool { return r == ',' }) {
			w.Do(strings.Fields(request)...)
		}
		return w.Info("redis_mode")
	}
	for _, n := range []*harness.ClusterNode{leader, leader.Next()} {
		for before, want := range map[string]string{
			"":                              "sentinel",
			"AUTH default any":              "sentinel",
			"HELLO 3 SETNAME app":           "sentinel",
			forData:                         "standalone",
			"HELLO 3, " + forData:           "standalone",
			"CONFIG GET databases":          "standalone",
			"CLIENT SETNAME app, NO-CONFIG": "standalone",
		} {
			w := harness.Dial(t, n.Server)
			if got, again := mode(w, before), mode(w, "PING"); got != want || again != want {
				t.Errorf("after %q: redis_mode is %s and then %s, want %s", before, got, again, want)
			}
		}
		if got := mode(n.ToLeader(), ""); got != "standalone" {
			t.Errorf("on leader-port, redis_mode is %s", got)
		}
	}
}

// A load balancer finds the leader by /leaderz. Until it notices a change, it sends new connections to the former
// leader. They close at their first write, as the older ones do.
func TestLoadBalancerFindsTheLeader(t *testing.T) {
	t.Parallel()
	c := harness.NewLeaderPortCluster(t, []string{"--metrics-port"})
	passes := func(n *harness.ClusterNode) bool {
		r, err := http.Get("http://127.0.0.1:" + n.PortOf("--metrics-port") + "/leaderz")
		if err != nil {
			t.Fatal(err)
		}
		defer r.Body.Close()
		io.Copy(io.Discard, r.Body)
		return r.StatusCode == http.StatusOK
	}
	passesAlone := func(n *harness.ClusterNode) {
		t.Helper()
		harness.WaitFor(t, func() bool { return passes(n) }, "the leader does not pass")
		if passes(n.Next()) || passes(n.Next().Next()) {
			t.Error("another node passes too")
		}
	}
	closes := func(n *harness.ClusterNode) {
		t.Helper()
		harness.WaitFor(t, func() bool { return n.Ask("GET", "written") == `"1"` }, "the former leader answers no reads")
		w := harness.Dial(t, n.Server)
		w.Want(`"1"`, "GET written")
		harness.WantText(t, "a write", w.Do("SET", "a", "1"), "READONLY")
		w.Closed()
	}

	first := c.Leader()
	passesAlone(first)
	second, third := first.Next(), first.Next().Next()
	second.Ask("CLUSTER", "FAILOVER")
	passesAlone(second)
	closes(first)
	w := harness.Dial(t, third.Server) // it has never led
	harness.WantText(t, "a write", w.Do("SET", "a", "1"), "READONLY")
	w.Want("+PONG", "PING")

	second.Kill()
	c.Leader()
	second.Launch() // before the load balancer has noticed
	closes(second)
}
