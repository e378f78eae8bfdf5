package sim

import (
	"path"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/hapaxkv/hapax/internal/base/budget"
	"github.com/hapaxkv/hapax/internal/base/vfs/vfstest"
	"github.com/hapaxkv/hapax/internal/datadir"
	"github.com/hapaxkv/hapax/internal/snapshot/results"
)

// withResults returns a calm cluster in which each node has the results of a0 to a4 only in a result file.
func withResults(t *testing.T, audited bool) (c *cluster, leader, second, third *node) {
	c, leader, second, third = calmed(newClusterOnDisk(t, 1, audited))
	leader.complete("a", 5)
	c.rounds(3, c.nodes...)
	for _, n := range c.nodes {
		n.checkpoint()
		n.checkpoint()
	}
	return c, leader, second, third
}

// findDamage damages the result files of n, and lets it notice that.
func (n *node) findDamage() {
	dir := path.Join(dataDir, results.DirName)
	names, err := n.mem.List(dir)
	require.NoError(n.c.t, err)
	for _, name := range names {
		f, err := n.mem.Open(path.Join(dir, name))
		require.NoError(n.c.t, err)
		_, err = f.WriteAt([]byte("damage"), 30)
		require.NoError(n.c.t, err)
		require.NoError(n.c.t, f.Sync())
	}
	n.c.calm = true
	require.Contains(n.c.t, n.say("GET a1"), "UNREADABLE")
	n.c.calm = false
}

// askForRelief does what node.Node does once in a while.
func (n *node) askForRelief() {
	if shortage, ok := n.eng.Shortage(); ok {
		n.c.leader().eng.Sender.Relieve(n.id, shortage)
		n.c.flush()
	}
}

// awaitOffer returns when the next askForRelief gets a snapshot.
func (n *node) awaitOffer() {
	n.c.leader().checkpoint()
	n.c.rounds(2, n.c.nodes...)
}

// onFetch calls f when n begins to copy a snapshot.
func (n *node) onFetch(f func()) {
	n.fs.Inject(vfstest.Fault{Op: vfstest.OpCreate, Path: datadir.SnapshotDir, Before: f})
}

// Only the leader and the damaged node have the last writes. They must survive the loss of the leader.
func TestMendAtEveryCrashPoint(t *testing.T) {
	atEveryCrashPoint(t, func(t *testing.T, operations int) bool {
		c, leader, second, third := withResults(t, false)
		second.findDamage()
		second.awaitOffer()
		c.isolate(third)
		leader.push(3)
		second.fs.HaltAfter(operations)
		second.mayHalt = true
		second.askForRelief()
		halted := second.fs.Halted()
		require.True(t, halted || second.eng.ResultStatus().DamagedFiles == 0)
		second.powerCut()
		second.mayHalt = false
		leader.stop()
		clear(c.cut)
		c.rounds(60, second, third)
		require.NotNil(t, c.leader())
		c.allHave(3)
		if !halted {
			c.allHold("a1", "result-a1")
		}
		return halted
	})
}

// Fetching takes much longer than the time between two checkpoints.
func TestEntriesStayWhileANodeMends(t *testing.T) {
	c, leader, second, _ := withResults(t, false)
	second.findDamage()
	second.awaitOffer()
	second.onFetch(func() {
		for range 3 {
			leader.push(1)
			c.rounds(2, c.nodes...)
			second.checkpoint()
		}
	})
	second.askForRelief()
	c.allHold("a1", "result-a1")
	c.allHave(3)
}

func TestLateSnapshotMendsNothing(t *testing.T) {
	c, leader, second, _ := withResults(t, false)
	second.findDamage()
	second.awaitOffer()
	shortage, _ := second.eng.Shortage()
	for range 3 {
		leader.push(1)
		c.rounds(2, c.nodes...)
		second.checkpoint()
	}
	leader.eng.Sender.Relieve(second.id, shortage)
	c.flush()
	require.True(t, second.eng.Damaged(), "it has released the entries after that snapshot")
	second.powerCut()
	c.allHave(3)
}

func TestLeaderDoesNotMend(t *testing.T) {
	c, leader, second, _ := withResults(t, false)
	second.findDamage()
	second.awaitOffer()
	second.onFetch(func() {
		leader.eng.Group().HandOver(second.id)
		c.rounds(3, c.nodes...)
		require.Same(t, second, c.leader())
	})
	second.askForRelief()
	require.True(t, second.eng.Damaged(), "clients are using its store")
}

func TestFormerLeaderTakesNoSnapshotForRelief(t *testing.T) {
	c, leader, second, third := withResults(t, false)
	second.findDamage()
	started := leader.eng.Snapshots.Status().Started
	second.askForRelief()
	leader.eng.Group().HandOver(third.id)
	c.flush()
	require.Same(t, third, c.leader())
	c.rounds(3, c.nodes...)
	require.Equal(t, started, leader.eng.Snapshots.Status().Started)
}

func TestMendWaitsForTheAudit(t *testing.T) {
	c, leader, second, _ := withResults(t, true)
	c.rounds(20, c.nodes...)
	for _, n := range c.nodes { // now the audit files need no older snapshot
		n.checkpoint()
		c.rounds(20, c.nodes...)
		n.checkpoint()
	}
	second.findDamage()
	second.fs.Inject(fullAuditDisk)
	c.acquire(leader)
	second.awaitOffer()
	second.askForRelief()
	require.True(t, second.eng.Damaged())
	second.fs.Clear()
	c.rounds(60, c.nodes...)
	second.askForRelief()
	c.allHold("a1", "result-a1")
	want, _ := leader.auditLines()
	got, _ := second.auditLines()
	require.Equal(t, want, got)
}

func TestNodesThatAreAllDamagedKeepTheirFiles(t *testing.T) {
	c, leader, second, _ := withResults(t, false)
	for _, n := range c.nodes {
		n.findDamage()
	}
	started := leader.eng.Snapshots.Status().Started
	for range 30 {
		second.askForRelief()
		c.rounds(10, c.nodes...)
		leader.push(1)
	}
	require.LessOrEqual(t, leader.eng.Snapshots.Status().Started, started+3, "the pauses grow")
	require.NoError(t, second.mem.Remove(path.Join(dataDir, results.DirName, results.Name(1))))
	second.powerCut()
	c.allHave(30)
	c.allHold("a1", "UNREADABLE")
}

func TestBadDiskIsNotMendedForEver(t *testing.T) {
	c, leader, second, _ := withResults(t, false)
	for i := range 4 {
		second.findDamage()
		second.awaitOffer()
		second.askForRelief()
		require.Equal(t, i == 3, second.eng.Damaged())
	}
	leader.push(1)
	c.allHave(1)
}

func TestMendLeavesRoomForTheLog(t *testing.T) {
	c, _, second, _ := withResults(t, false)
	second.findDamage()
	second.mem.SizeBytes = second.eng.Log().Budget().NeedBytes[budget.Restart]
	_, asks := second.eng.Shortage()
	require.False(t, asks)
	second.mem.SizeBytes = 0
	second.awaitOffer()
	second.askForRelief()
	c.allHold("a1", "result-a1")
}

// A former leader loads its store again. Its older snapshot has no result files, but the entries after it are gone.
func TestNodeLoadsAgainWithoutAResultFile(t *testing.T) {
	c, old, second, third := calmed(newClusterOnDisk(t, 1, false))
	old.complete("a", 5)
	old.checkpoint()
	old.powerCut()
	c.settle(newPromises())
	c.leader().eng.Group().HandOver(old.id)
	c.rounds(40, c.nodes...)
	require.Same(t, old, c.leader())
	require.NoError(t, old.mem.Remove(path.Join(dataDir, results.DirName, results.Name(1))))
	c.isolate(old)
	old.say("SET never committed")
	c.rounds(60, old, second, third)
	c.settle(newPromises())
	require.True(t, old.eng.Damaged())
	old.awaitOffer()
	old.askForRelief()
	c.allHold("a1", "result-a1")
}

// The leader's checkpoint is older than the entries that the node still has, so the node's request starts a new one.
func TestLeaderTakesASnapshotForANodeThatMends(t *testing.T) {
	eachKindOfNode(t, func(t *testing.T, olderNodes bool) {
		c, leader, second, _ := withResults(t, false)
		c.olderNodes = olderNodes
		for range 3 {
			leader.push(1)
			c.rounds(2, c.nodes...)
			second.checkpoint()
		}
		second.findDamage()
		second.askForRelief()
		require.True(t, second.eng.Damaged())
		c.rounds(1, c.nodes...)
		for !leader.eng.Snapshots.Step() {
		}
		second.askForRelief()
		require.Equal(t, olderNodes, len(second.copies()) > 0)
		c.allHold("a1", "result-a1")
	})
}

// A node that mends lacks no entry, so only the pin keeps the leader's files.
func TestFilesStayWhileANodeMends(t *testing.T) {
	c, leader, second, _ := withResults(t, false)
	second.findDamage()
	second.awaitOffer()
	second.fs.Inject(vfstest.Fault{Op: vfstest.OpWrite, Path: datadir.SnapshotDir, Before: func() {
		leader.say("DEL a0 a2 a3 a4") // so checkpoints copy a1 to another file
		for range 4 {
			c.rounds(2, c.nodes...)
			leader.checkpoint()
		}
	}})
	second.askForRelief()
	require.False(t, second.eng.Damaged())
	c.allHold("a1", "result-a1")
}
