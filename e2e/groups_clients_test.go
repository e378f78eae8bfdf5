package e2e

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

	"github.com/hapaxkv/hapax/internal/testkit/testserver"
)

// TestClientsFollowTheSlots lets client libraries count at their defaults, while the cluster grows, all slots move, and
// it shrinks again. They know only the first group at their start. None of them sees an error.
func TestClientsFollowTheSlots(t *testing.T) {
	t.Parallel()
	python, node := needPython(t, "redis.cluster"), testserver.Need(t, "node")
	testserver.Need(t, "npm")
	packages, err := nodeDir()
	if err != nil {
		t.Fatalf("npm install: %v", err)
	}
	g := newGroups(t, []int{3})
	first := g.all[0]
	f := &followers{t: t, longestMilli: map[string]int64{}}
	defer f.end()
	f.count(defaultClients(t, first.addrs()))
	args := []string{"groups", first.nodes[0].clientPort}
	f.program(packages, node, append([]string{"failover.js"}, args...))
	f.program("python", python, append([]string{"failover.py"}, args...))
	f.awaitMore()

	check := func() {
		g.awaitAll()
		checkWithCLI(t, []string{first.leader().next().String(), g.all[1].leader().String()})
	}
	f.planned("a join", func() { g.add(1) })
	check()
	f.planned("a move of one half", func() { g.spread() })
	check()
	f.planned("a move of the other half", func() { g.move(0, 16383, g.all[1]) })
	f.planned("moves back", func() {
		for at := 0; at < 16384; at += 2048 {
			g.move(at, at+2047, first)
		}
	})
	check()
	f.planned("the end of a group", func() {
		g.all[1].want("+OK", "CLUSTER", "FORGETGROUP", g.all[1].id())
		g.all[1].nodes[0].stop(syscall.SIGTERM)
		g.all = g.all[:1]
		g.awaitAll()
	})
	f.check(func(key string) string { return g.ask(key, "GET", key) })
}

func defaultClients(t *testing.T, nodes []string) map[string]step {
	ctx := context.Background()
	rdb := redis.NewClusterClient(&redis.ClusterOptions{Addrs: nodes, ReadTimeout: wireTimeout}) // the machine may stall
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
			for began := time.Now(); time.Since(began) < wireTimeout; time.Sleep(time.Millisecond) {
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
func awaitMessagesOf(publisher, subscriber *clusterNode) {
	w, channel := dial(subscriber.t, subscriber.server), "from "+publisher.String()
	w.do("SUBSCRIBE", channel)
	waitFor(subscriber.t, func() bool {
		publisher.ask("PUBLISH", channel, "")
		return strings.Contains(w.do("PING"), channel)
	}, "no message arrives")
}

// TestConnectionsAcrossGroups has what a connection keeps between its requests: subscriptions, waits, watches and caches.
func TestConnectionsAcrossGroups(t *testing.T) {
	t.Parallel()
	g := newGroups(t, []int{3, 1})
	from, to := g.all[0], g.all[1]
	leader := from.leader()
	next := func(w *wire, want string) {
		t.Helper()
		if got := w.reply().String(); got != want {
			t.Fatalf("got %s, want %s", got, want)
		}
	}
	open := func(n *clusterNode, requests ...string) *wire {
		w := dial(t, n.server)
		for _, request := range requests {
			if got := w.do(strings.Fields(request)...); strings.HasPrefix(got, "-") {
				t.Fatalf("%s: %s", request, got)
			}
		}
		return w
	}

	for _, n := range from.nodes {
		awaitMessagesOf(n, to.nodes[0])
	}
	awaitMessagesOf(to.nodes[0], leader)
	var subscribers []*wire
	for _, n := range g.nodes() {
		subscribers = append(subscribers, open(n, "SUBSCRIBE news"))
	}
	for _, n := range g.nodes() { // a second copy would stand before the next message
		open(n, "PUBLISH news 1@"+n.clientPort, "PUBLISH news 2@"+n.clientPort)
		for _, w := range subscribers {
			next(w, `["message" "news" "1@`+n.clientPort+`"]`)
			next(w, `["message" "news" "2@`+n.clientPort+`"]`)
		}
	}

	const slotOfA = 15495 // b has slot 3300, and stays
	moved := fmt.Sprintf("-MOVED %d %s", slotOfA, to.nodes[0])
	open(leader, "SET {a}watched 1", "SET {a}cached 1")
	shards := []*wire{open(leader, "SSUBSCRIBE a", "SSUBSCRIBE b"), open(leader.next(), "SSUBSCRIBE a", "SSUBSCRIBE b")}
	watcher := open(leader, "WATCH {a}watched", "MULTI", "INCR {a}watched")
	waitFor(t, func() bool { return open(leader.next(), "READONLY").do("GET", "{a}cached") == `"1"` }, "the follower lacks a key")
	caches := []*wire{
		open(leader, "HELLO 3", "CLIENT TRACKING ON", "GET {a}cached"),
		open(leader.next(), "HELLO 3", "READONLY", "CLIENT TRACKING ON", "GET {a}cached"),
	}
	waiter, stays, asker := open(leader), open(leader), open(leader)
	waiter.send(encode("BLPOP", "{a}list", "0"))
	stays.send(encode("BLPOP", "{b}list", "0"))
	waitFor(t, func() bool { return asker.infoInt("blocked_clients") == 2 }, "BLPOP does not wait")

	g.move(slotOfA, slotOfA, to)
	next(waiter, moved)
	asker.want("1", "RPUSH {b}list x")
	next(stays, `["{b}list" "x"]`)
	watcher.want(moved, "EXEC")
	for _, w := range caches {
		if got := w.reply().String(); !strings.Contains(got, "invalidate") {
			t.Errorf("a cache gets %s", got)
		}
	}
	for _, w := range shards {
		next(w, `["sunsubscribe" "a" 1]`)
		w.want(moved, "SSUBSCRIBE a")
	}
	asker.want(moved, "SPUBLISH a x")
	there := open(to.nodes[0], "SSUBSCRIBE a")
	to.want("1", "SPUBLISH", "a", "x")
	next(there, `["smessage" "a" "x"]`)
	asker.want("1", "SPUBLISH b y")
	for _, w := range shards {
		next(w, `["smessage" "b" "y"]`)
	}
	to.want(`"1"`, "GET", "{a}watched")

	figures := func(want string) {
		t.Helper()
		for _, n := range from.nodes {
			waitFor(t, func() bool {
				return strings.Contains(n.text("INFO", "hapax"), strings.ReplaceAll(want, " ", "\r\ncluster_"))
			}, "INFO lacks"+want)
		}
	}
	figures(" groups:2 groups_silent:0 slots_held:16383 slots_unserved:0 slots_moving:0 leftover_keys:0")
	to.kill()
	figures(" groups:2 groups_silent:1 slots_held:16383 slots_unserved:1 ")
}
