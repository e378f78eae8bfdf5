package e2e

import (
	"context"
	"math/rand/v2"
	"net"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/hapaxkv/hapax/internal/testkit/pace"
	"github.com/hapaxkv/hapax/internal/testkit/sim"
	"github.com/hapaxkv/hapax/internal/testkit/testserver"
)

const (
	clusterClients = 4 // of each node
	clusterPause   = 10 * time.Millisecond
	repliesBetween = 300 // replies before a failure, and before its end
)

// TestClusterUnderLoad lets nodes fail in each way while clients use all of them. There must be an order
// of all commands that explains all replies: nothing that was acknowledged is lost, no read is old, and
// no operation has two owners. That holds at any speed, so these nodes are the real program on the machine's clock.
//
// Known bug in etcd #20418, #21387, TiKV #7971: old reads after pauses and retries.
// Known bug in etcd #3504, #21178: a member came back without its disk, and panicked or voted.
func TestClusterUnderLoad(t *testing.T) {
	t.Parallel()
	for range clusterCycles(t) {
		c := newClusterOn(t, nil, loopback(t))
		l := loadCluster(c)
		l.fail("killed", func(leader *clusterNode) { leader.kill() }, (*clusterNode).launch)
		l.fail("frozen", signal(syscall.SIGSTOP), signal(syscall.SIGCONT))
		l.fail("stopped in order", func(leader *clusterNode) {
			if code := leader.stop(syscall.SIGTERM); code != 0 {
				t.Errorf("exit code %d after SIGTERM", code)
			}
		}, (*clusterNode).launch)
		l.fail("without its directory", (*clusterNode).wipe, (*clusterNode).launch)
		c.clock = pace.New(t) // for the hand-overs of check
		l.failAll((*clusterNode).kill, (*clusterNode).launch)
		l.check()
		for _, n := range c.nodes {
			n.wipe()
		}
	}
}

// TestClusterMembersChange does the same while nodes are removed and new ones join.
//
// Known bug in RedisRaft #17, #28, #44, NATS #7545: lost data or two leaders, when members changed during partitions and
// kills.
func TestClusterMembersChange(t *testing.T) {
	t.Parallel()
	c := newCluster(t)
	for range clusterCycles(t) {
		l := loadCluster(c)
		gone := ""
		l.fail("replaced at another address", func(leader *clusterNode) {
			gone = leader.id()
			leader.wipe()
		}, func(n *clusterNode) {
			n.busPort = testserver.FreePort(t)
			n.launch()
			waitFor(t, func() bool { return n.ask("EXISTS", "written") == "1" }, "the new node gets no data")
			c.forget(gone)
		})
		n := c.leader().next()
		c.forget(n.id()) // it runs on
		l.awaitReplies()
		n.wipe()
		n.launch()
		l.failAll((*clusterNode).kill, (*clusterNode).launch) // it may be joining still
		l.check()
	}
}

// A working node cannot be removed while the majority needs it.
func TestClusterKeepsItsMajority(t *testing.T) {
	t.Parallel()
	c := newCluster(t)
	leader := c.leader()
	down, working := leader.next().id(), leader.next().next().id()
	leader.next().kill()
	waitFor(t, func() bool {
		return strings.Contains(leader.ask("INFO", "replication"), "connected_slaves:1")
	}, "the leader misses no node")
	if got := leader.ask("CLUSTER", "FORGET", working); !strings.Contains(got, "too few nodes") {
		t.Fatalf("CLUSTER FORGET returns %s", got)
	}
	c.forget(down)
}

func (n *clusterNode) id() string { return strings.Trim(n.ask("CLUSTER", "MYID"), `"`) }

// forget removes a member, and waits until the leader does not know it any more.
func (c *cluster) forget(id string) {
	c.t.Helper()
	waitFor(c.t, func() bool {
		return strings.Contains(c.leader().ask("CLUSTER", "FORGET", id), "Unknown node "+id)
	}, "the node is not removed")
}

// clusterCycles is how often a cluster suffers each failure. One cycle has several of them.
func clusterCycles(t *testing.T) int { return (*killCycles + 1) / 2 }

func signal(sig syscall.Signal) func(n *clusterNode) { return func(n *clusterNode) { n.signal(sig) } }

// clusterLoad is clients of all nodes, and what they see.
type clusterLoad struct {
	c       *cluster
	seen    *sim.Recorder
	over    context.Context // when it ends, the clients do
	end     func()
	clients sync.WaitGroup
}

// loadCluster starts clients on an empty store.
func loadCluster(c *cluster) *clusterLoad {
	c.t.Helper()
	l := &clusterLoad{c: c, seen: sim.NewRecorder()}
	l.seen.Pause = clusterPause
	l.over, l.end = context.WithCancel(context.Background())
	c.t.Cleanup(func() { l.end(); l.clients.Wait() })
	for i := range clusterClients * len(c.nodes) {
		l.clients.Go(func() { l.client(i) })
	}
	return l
}

// client uses one node whenever that leads.
func (l *clusterLoad) client(id int) {
	n := l.c.nodes[id%len(l.c.nodes)]
	rnd := rand.New(rand.NewPCG(uint64(id), 0))
	for l.over.Err() == nil {
		time.Sleep(time.Duration(rnd.Int64N(int64(10 * clusterPause))))
		c, err := n.dial()
		if err != nil {
			continue
		}
		closeAtEnd := context.AfterFunc(l.over, func() { c.Close() })
		if leads(c) {
			l.seen.Client(c, id, rnd)
		}
		closeAtEnd()
		c.Close()
	}
}

// fail lets the leader fail. When others have used the next one, the failed node comes back.
func (l *clusterLoad) fail(how string, down, up func(n *clusterNode)) {
	t := l.c.t
	t.Helper()
	leader, used := l.leader()
	l.awaitReplies()
	began := time.Now()
	down(leader)
	next := l.c.leader()
	t.Logf("%s was %s: %s accepted a write after %d ms", leader, how, next, time.Since(began).Milliseconds())
	l.awaitReplies()
	// The failed node gets these requests when others have changed the keys elsewhere. It must not say what
	// it still has.
	l.clients.Go(func() { l.seen.ReadAll(used) })
	time.Sleep(clusterPause)
	up(leader)
	l.c.awaitAll()
}

// failAll lets all nodes fail at once, and then come back.
func (l *clusterLoad) failAll(down, up func(n *clusterNode)) {
	l.c.t.Helper()
	l.awaitReplies()
	for _, n := range l.c.nodes {
		down(n)
	}
	for _, n := range l.c.nodes {
		up(n)
	}
	l.c.awaitAll()
}

// awaitReplies waits until clients have got some more replies.
func (l *clusterLoad) awaitReplies() {
	l.c.t.Helper()
	before := l.seen.Replies()
	waitFor(l.c.t, func() bool { return l.seen.Replies() > before+repliesBetween }, "the clients get no replies")
}

// leader returns the leader, and a connection that it has served.
func (l *clusterLoad) leader() (*clusterNode, net.Conn) {
	l.c.t.Helper()
	for {
		n := l.c.leader()
		c, err := n.dial()
		if err != nil {
			continue
		}
		l.c.t.Cleanup(func() { c.Close() })
		if leads(c) {
			return n, c
		}
	}
}

// check ends the clients, reads all keys from each node as the leader, and checks what everybody saw.
// It leaves an empty store.
func (l *clusterLoad) check() {
	t := l.c.t
	t.Helper()
	l.end()
	l.clients.Wait()
	for _, n := range l.c.nodes {
		n.lead()
		if _, c := l.leader(); !l.seen.ReadAll(c) {
			t.Fatalf("%s leads, but does not answer", n)
		}
	}
	if commands := l.seen.Unexplained(); commands != "" {
		t.Errorf("no order explains what the clients saw:\n%s", commands)
	}
	t.Logf("%d replies", l.seen.Replies())
	l.c.want("+OK", "FLUSHALL")
}
