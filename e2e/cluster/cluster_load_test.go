package cluster

import (
	"context"
	"math/rand/v2"
	"net"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/hapaxkv/hapax/e2e/harness"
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
	for range clusterCycles() {
		c := harness.NewClusterOn(t, nil, harness.Loopback(t))
		l := loadCluster(c)
		l.fail("killed", func(leader *harness.ClusterNode) { leader.Kill() }, (*harness.ClusterNode).Launch)
		l.fail("frozen", signal(syscall.SIGSTOP), signal(syscall.SIGCONT))
		l.fail("stopped in order", func(leader *harness.ClusterNode) {
			if code := leader.Stop(syscall.SIGTERM); code != 0 {
				t.Errorf("exit code %d after SIGTERM", code)
			}
		}, (*harness.ClusterNode).Launch)
		l.fail("without its directory", (*harness.ClusterNode).Wipe, (*harness.ClusterNode).Launch)
		c.Clock = pace.New(t) // for the hand-overs of check
		l.failAll((*harness.ClusterNode).Kill, (*harness.ClusterNode).Launch)
		l.check()
		for _, n := range c.Nodes {
			n.Wipe()
		}
	}
}

// TestClusterMembersChange does the same while nodes are removed and new ones join.
//
// Known bug in RedisRaft #17, #28, #44, NATS #7545: lost data or two leaders, when members changed during partitions and
// kills.
func TestClusterMembersChange(t *testing.T) {
	t.Parallel()
	c := harness.NewCluster(t)
	for range clusterCycles() {
		l := loadCluster(c)
		gone := ""
		l.fail("replaced at another address", func(leader *harness.ClusterNode) {
			gone = leader.ID()
			leader.Wipe()
		}, func(n *harness.ClusterNode) {
			n.BusPort = testserver.FreePort(t)
			n.Launch()
			harness.WaitFor(t, func() bool { return n.Ask("EXISTS", "written") == "1" }, "the new node gets no data")
			c.Forget(gone)
		})
		n := c.Leader().Next()
		c.Forget(n.ID()) // it runs on
		l.awaitReplies()
		n.Wipe()
		n.Launch()
		l.failAll((*harness.ClusterNode).Kill, (*harness.ClusterNode).Launch) // it may be joining still
		l.check()
	}
}

// A working node cannot be removed while the majority needs it.
func TestClusterKeepsItsMajority(t *testing.T) {
	t.Parallel()
	c := harness.NewCluster(t)
	leader := c.Leader()
	down, working := leader.Next().ID(), leader.Next().Next().ID()
	leader.Next().Kill()
	harness.WaitFor(t, func() bool {
		return strings.Contains(leader.Ask("INFO", "replication"), "connected_slaves:1")
	}, "the leader misses no node")
	if got := leader.Ask("CLUSTER", "FORGET", working); !strings.Contains(got, "too few nodes") {
		t.Fatalf("CLUSTER FORGET returns %s", got)
	}
	c.Forget(down)
}

// clusterCycles is how often a cluster suffers each failure. One cycle has several of them.
func clusterCycles() int { return (*harness.Cycles + 1) / 2 }

func signal(sig syscall.Signal) func(n *harness.ClusterNode) {
	return func(n *harness.ClusterNode) { n.Signal(sig) }
}

// clusterLoad is clients of all nodes, and what they see.
type clusterLoad struct {
	c       *harness.Cluster
	seen    *sim.Recorder
	over    context.Context // when it ends, the clients do
	end     func()
	clients sync.WaitGroup
}

// loadCluster starts clients on an empty store.
func loadCluster(c *harness.Cluster) *clusterLoad {
	c.T.Helper()
	l := &clusterLoad{c: c, seen: sim.NewRecorder()}
	l.seen.Pause = clusterPause
	l.over, l.end = context.WithCancel(context.Background())
	c.T.Cleanup(func() { l.end(); l.clients.Wait() })
	for i := range clusterClients * len(c.Nodes) {
		l.clients.Go(func() { l.client(i) })
	}
	return l
}

// client uses one node whenever that leads.
func (l *clusterLoad) client(id int) {
	n := l.c.Nodes[id%len(l.c.Nodes)]
	rnd := rand.New(rand.NewPCG(uint64(id), 0))
	for l.over.Err() == nil {
		time.Sleep(time.Duration(rnd.Int64N(int64(10 * clusterPause))))
		c, err := n.Dial()
		if err != nil {
			continue
		}
		closeAtEnd := context.AfterFunc(l.over, func() { c.Close() })
		if harness.Leads(c) {
			l.seen.Client(c, id, rnd)
		}
		closeAtEnd()
		c.Close()
	}
}

// fail lets the leader fail. When others have used the next one, the failed node comes back.
func (l *clusterLoad) fail(how string, down, up func(n *harness.ClusterNode)) {
	t := l.c.T
	t.Helper()
	leader, used := l.leader()
	l.awaitReplies()
	began := time.Now()
	down(leader)
	next := l.c.Leader()
	t.Logf("%s was %s: %s accepted a write after %d ms", leader, how, next, time.Since(began).Milliseconds())
	l.awaitReplies()
	// The failed node gets these requests when others have changed the keys elsewhere. It must not say what
	// it still has.
	l.clients.Go(func() { l.seen.ReadAll(used) })
	time.Sleep(clusterPause)
	up(leader)
	l.c.AwaitAll()
}

// failAll lets all nodes fail at once, and then come back.
func (l *clusterLoad) failAll(down, up func(n *harness.ClusterNode)) {
	l.c.T.Helper()
	l.awaitReplies()
	for _, n := range l.c.Nodes {
		down(n)
	}
	for _, n := range l.c.Nodes {
		up(n)
	}
	l.c.AwaitAll()
}

// awaitReplies waits until clients have got some more replies.
func (l *clusterLoad) awaitReplies() {
	l.c.T.Helper()
	before := l.seen.Replies()
	harness.WaitFor(l.c.T, func() bool { return l.seen.Replies() > before+repliesBetween }, "the clients get no replies")
}

// leader returns the leader, and a connection that it has served.
func (l *clusterLoad) leader() (*harness.ClusterNode, net.Conn) {
	l.c.T.Helper()
	for {
		n := l.c.Leader()
		c, err := n.Dial()
		if err != nil {
			continue
		}
		l.c.T.Cleanup(func() { c.Close() })
		if harness.Leads(c) {
			return n, c
		}
	}
}

// check ends the clients, reads all keys from each node as the leader, and checks what everybody saw.
// It leaves an empty store.
func (l *clusterLoad) check() {
	t := l.c.T
	t.Helper()
	l.end()
	l.clients.Wait()
	for _, n := range l.c.Nodes {
		n.Lead()
		if _, c := l.leader(); !l.seen.ReadAll(c) {
			t.Fatalf("%s leads, but does not answer", n)
		}
	}
	if commands := l.seen.Unexplained(); commands != "" {
		t.Errorf("no order explains what the clients saw:\n%s", commands)
	}
	t.Logf("%d replies", l.seen.Replies())
	setRule := func(rule string) {
		for _, n := range l.c.Nodes { // any of them may lead
			harness.WaitFor(t, func() bool { return n.Ask("ACL", "SETUSER", "default", rule) == "+OK" }, "a node does not take "+rule)
		}
	}
	setRule("skip-idem-protect")
	l.c.Want("+OK", "FLUSHALL")
	setRule("idem-protect")
}
