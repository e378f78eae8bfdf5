package e2e

import (
	"fmt"
	"strings"
	"testing"

	"github.com/hapaxkv/hapax/internal/testkit/testserver"
)

// TestClusterPowerCut does the same as TestClusterUnderLoad with the power cuts of TestPowerCut: first of
// the leader, then of all machines.
//
// Known bug in NATS #7567: a power cut of one node split the cluster.
func TestClusterPowerCut(t *testing.T) {
	t.Parallel()
	places, disks := loopback(t), map[string]*loopDisk{}
	for i, p := range places {
		disks[p.clientPort] = newLoopDisk(t, "ext4")
		places[i].dir = disks[p.clientPort].mount
	}
	c := newClusterAt(t, places, "--wal-segment-size", "4mb", "--audit-file", "audit.jsonl", "--save", "1 1")
	cut := func(n *clusterNode) {
		disks[n.clientPort].cut()
		n.kill()
	}
	revive := func(n *clusterNode) {
		n.dir = disks[n.clientPort].revive()
		n.launch()
	}
	for range clusterCycles(t) {
		l := loadCluster(c)
		l.fail("without power", cut, revive)
		l.failAll(cut, revive)
		l.check()
	}
	c.checkAudits()
}

// TestClusterWithHangingDisk lets a sync of the leader hang. Another node takes over, and no acknowledged write is lost.
//
// Known bug in etcd #15247, hashicorp/raft #503: the leader's disk hung, and no election began.
func TestClusterWithHangingDisk(t *testing.T) {
	t.Parallel()
	strace := testserver.Need(t, "strace")
	c := newCluster(t)
	l := loadCluster(c)
	var release func()
	l.fail("without its disk", func(leader *clusterNode) {
		release = inject(t, strace, leader.server, commitCalls, hang)
		waitFor(t, func() bool { return c.leader() != leader }, "no other node takes over")
	}, func(*clusterNode) { release() })
	l.check()
}

// TestClusterWithFullDisk fills the disk of the leader. Another node leads then, and writes go on. The full
// node does not end. When there is room again, it catches up.
func TestClusterWithFullDisk(t *testing.T) {
	t.Parallel()
	c := newCluster(t, "--wal-segment-size", "4mb")
	small := c.nodes[0]
	small.kill()
	dir, enlarge := smallDisk(t)
	small.dir = dir // somebody has replaced the machine
	small.launch()
	c.awaitAll()
	small.lead()
	value := strings.Repeat("x", 100_000)
	acknowledged := 0
	write := func(n *clusterNode) string {
		reply := n.ask("SET", fmt.Sprintf("full:%d", acknowledged), value)
		if reply == "+OK" {
			acknowledged++
		}
		return reply
	}
	for last := "+OK"; last == "+OK"; last = write(small) {
		if acknowledged > 1000 {
			t.Fatal("the disk does not become full")
		}
	}
	next := c.leader()
	for enough := acknowledged + 300; acknowledged < enough; { // more than the full disk could ever take
		if got := write(next); got != "+OK" {
			t.Fatalf("write %d on the next leader: %s", acknowledged, got)
		}
	}
	if next == small || small.ask("PING") != "+PONG" {
		t.Fatalf("%s leads, and the node with the full disk answers %q", next, small.ask("PING"))
	}
	enlarge()
	c.awaitAll()
	small.lead()
	if got := small.ask("DBSIZE"); got != fmt.Sprint(acknowledged+1) { // leads writes a key
		t.Errorf("%s keys are there, %d were acknowledged", got, acknowledged)
	}
}
