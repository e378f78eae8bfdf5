package clients

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/redis/rueidis"

	"github.com/hapaxkv/hapax/e2e/harness"
	"github.com/hapaxkv/hapax/internal/testkit/testserver"
)

// TestClientsFollowTheSlots lets client libraries count at their defaults, while the cluster grows, all slots move, and
// it shrinks again. They know only the first group at their start. None of them sees an error.
func TestClientsFollowTheSlots(t *testing.T) {
	t.Parallel()
	python, node := harness.NeedPython(t, "redis.cluster"), testserver.Need(t, "node")
	testserver.Need(t, "npm")
	packages, err := harness.NodeDir()
	if err != nil {
		t.Fatalf("npm install: %v", err)
	}
	g := harness.NewGroups(t, []int{3})
	first := g.All[0]
	first.Want("+OK", "SET", "early", "1")
	second := g.Expect(1)
	f := &followers{t: t, longestMilli: map[string]int64{}}
	defer f.end()
	f.count(defaultClients(t, first.Addrs()))
	args := []string{"groups", first.Nodes[0].ClientPort}
	f.program(packages, node, append([]string{"failover.js"}, args...))
	f.program("python", python, append([]string{"failover.py"}, args...))
	f.awaitMore()

	check := func() {
		g.AwaitAll()
		checkWithCLI(t, []string{first.Leader().Next().String(), g.All[1].Leader().String()})
	}
	f.planned("a join", func() { g.Join(second) })
	check()
	f.planned("a move of one half", func() { g.Spread() })
	check()
	f.planned("a move of the other half", func() { g.Move(0, 16383, g.All[1]) })
	f.planned("moves back", func() {
		for at := 0; at < 16384; at += 2048 {
			g.Move(at, at+2047, first)
		}
	})
	check()
	f.planned("the end of a group", func() {
		g.All[1].Want("+OK", "CLUSTER", "FORGETGROUP", g.All[1].ID())
		g.All[1].Nodes[0].Stop(syscall.SIGTERM)
		g.All = g.All[:1]
		g.AwaitAll()
	})
	f.check(func(key string) string { return g.Ask(key, "GET", key) })
}

func defaultClients(t *testing.T, nodes []string) map[string]step {
	ctx := context.Background()
	rdb := redis.NewClusterClient(&redis.ClusterOptions{Addrs: nodes, ReadTimeout: harness.WireTimeout}) // the machine may stall
	t.Cleanup(func() { rdb.Close() })
	r, err := rueidis.NewClient(rueidis.ClientOption{InitAddress: nodes})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(r.Close)
	var pipelines int64
	return map[string]step{
		"go-redis": incr(rdb), "hapax": begin(rdb),
		"rueidis": func(key string) error { return r.Do(ctx, r.B().Incr().Key(key).Build()).Error() },
		"pipeline of go-redis": func(key string) error {
			pipelines++
			replies, err := rdb.Pipelined(ctx, func(p redis.Pipeliner) error {
				for i := range 16 {
					p.Incr(ctx, key+strconv.Itoa(i))
				}
				return p.Incr(ctx, key).Err()
			})
			for _, reply := range replies {
				if got := reply.(*redis.IntCmd).Val(); got != pipelines {
					err = errors.Join(err, fmt.Errorf("%v, want %d", reply, pipelines))
				}
			}
			return err
		},
		"transaction of go-redis": func(key string) error {
			_, err := rdb.TxPipelined(ctx, func(p redis.Pipeliner) error { return p.Incr(ctx, key).Err() })
			return err
		},
		// A cache that missed an invalidation would keep the old number for an hour.
		"cache of rueidis": func(key string) error {
			count, err := rdb.Incr(ctx, key).Result()
			if err != nil {
				return err
			}
			for began := time.Now(); time.Since(began) < harness.WireTimeout; time.Sleep(time.Millisecond) {
				got, err := r.DoCache(ctx, r.B().Get().Key(key).Cache(), time.Hour).AsInt64()
				if errors.Is(err, rueidis.ErrDoCacheAborted) { // the slot has moved between its GET and its EXEC, whose MOVED it does not follow
					continue
				}
				if got == count || err != nil {
					return err
				}
			}
			return errors.New("the cache keeps an old value")
		},
	}
}

// awaitMessagesOf waits until a node is connected to another group. A handshake has a deadline on the machine's clock,
// and messages that wait for one which fails are dropped.
func awaitMessagesOf(publisher, subscriber *harness.ClusterNode) {
	w, channel := harness.Dial(subscriber.T, subscriber.Server), "from "+publisher.String()
	w.Do("SUBSCRIBE", channel)
	harness.WaitFor(subscriber.T, func() bool {
		publisher.Ask("PUBLISH", channel, "")
		return strings.Contains(w.Do("PING"), channel)
	}, "no message arrives")
}

// TestConnectionsAcrossGroups has what a connection keeps between its requests: subscriptions, waits, watches and caches.
func TestConnectionsAcrossGroups(t *testing.T) {
	t.Parallel()
	g := harness.NewGroups(t, []int{3, 1})
	from, to := g.All[0], g.All[1]
	leader := from.Leader()
	next := func(w *harness.Wire, want string) {
		t.Helper()
		if got := w.Reply().String(); got != want {
			t.Fatalf("got %s, want %s", got, want)
		}
	}
	open := func(n *harness.ClusterNode, requests ...string) *harness.Wire {
		w := harness.Dial(t, n.Server)
		for _, request := range requests {
			if got := w.Do(strings.Fields(request)...); strings.HasPrefix(got, "-") {
				t.Fatalf("%s: %s", request, got)
			}
		}
		return w
	}

	for _, n := range from.Nodes {
		awaitMessagesOf(n, to.Nodes[0])
	}
	awaitMessagesOf(to.Nodes[0], leader)
	var subscribers []*harness.Wire
	for _, n := range g.Nodes() {
		subscribers = append(subscribers, open(n, "SUBSCRIBE news"))
	}
	for _, n := range g.Nodes() { // a second copy would stand before the next message
		open(n, "PUBLISH news 1@"+n.ClientPort, "PUBLISH news 2@"+n.ClientPort)
		for _, w := range subscribers {
			next(w, `["message" "news" "1@`+n.ClientPort+`"]`)
			next(w, `["message" "news" "2@`+n.ClientPort+`"]`)
		}
	}

	const slotOfA = 15495 // b has slot 3300, and stays
	moved := fmt.Sprintf("-MOVED %d %s", slotOfA, to.Nodes[0])
	open(leader, "SET {a}watched 1", "SET {a}cached 1")
	shards := []*harness.Wire{open(leader, "SSUBSCRIBE a", "SSUBSCRIBE b"), open(leader.Next(), "SSUBSCRIBE a", "SSUBSCRIBE b")}
	watcher := open(leader, "WATCH {a}watched", "MULTI", "INCR {a}watched")
	harness.WaitFor(t, func() bool { return open(leader.Next(), "READONLY").Do("GET", "{a}cached") == `"1"` }, "the follower lacks a key")
	caches := []*harness.Wire{
		open(leader, "HELLO 3", "CLIENT TRACKING ON", "GET {a}cached"),
		open(leader.Next(), "HELLO 3", "READONLY", "CLIENT TRACKING ON", "GET {a}cached"),
	}
	waiter, stays, asker := open(leader), open(leader), open(leader)
	waiter.Send(harness.Encode("BLPOP", "{a}list", "0"))
	stays.Send(harness.Encode("BLPOP", "{b}list", "0"))
	harness.WaitFor(t, func() bool { return asker.InfoInt("blocked_clients") == 2 }, "BLPOP does not wait")

	g.Move(slotOfA, slotOfA, to)
	next(waiter, moved)
	asker.Want("1", "RPUSH {b}list x")
	next(stays, `["{b}list" "x"]`)
	watcher.Want(moved, "EXEC")
	for _, w := range caches {
		if got := w.Reply().String(); !strings.Contains(got, "invalidate") {
			t.Errorf("a cache gets %s", got)
		}
	}
	for _, w := range shards {
		next(w, `["sunsubscribe" "a" 1]`)
		w.Want(moved, "SSUBSCRIBE a")
	}
	asker.Want(moved, "SPUBLISH a x")
	there := open(to.Nodes[0], "SSUBSCRIBE a")
	to.Want("1", "SPUBLISH", "a", "x")
	next(there, `["smessage" "a" "x"]`)
	asker.Want("1", "SPUBLISH b y")
	for _, w := range shards {
		next(w, `["smessage" "b" "y"]`)
	}
	to.Want(`"1"`, "GET", "{a}watched")

	figures := func(want string) {
		t.Helper()
		for _, n := range from.Nodes {
			harness.WaitFor(t, func() bool {
				return strings.Contains(n.Text("INFO", "hapax"), strings.ReplaceAll(want, " ", "\r\ncluster_"))
			}, "INFO lacks"+want)
		}
	}
	figures(" groups:2 groups_silent:0 slots_held:16383 slots_unserved:0 slots_moving:0 leftover_keys:0")
	to.Kill()
	figures(" groups:2 groups_silent:1 slots_held:16383 slots_unserved:1 ")
}

func TestGlideScansDuringAMove(t *testing.T) {
	t.Parallel()
	g := harness.NewGroups(t, []int{1, 1}).Spread()
	runNodeAt(t, g.All[1].Nodes[0].ClientPort, "glide.js", "scan", g.All[0].ID())
}
