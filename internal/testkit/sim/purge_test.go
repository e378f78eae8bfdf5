package sim

import (
	"path"
	"testing"

	"github.com/stretchr/testify/require"
	pb "go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"

	"github.com/hapaxkv/hapax/internal/datadir"
	purger "github.com/hapaxkv/hapax/internal/engine/purge"
	"github.com/hapaxkv/hapax/internal/engine/snapshotter"
	"github.com/hapaxkv/hapax/internal/testkit/residue"
	"github.com/hapaxkv/hapax/internal/testkit/testsize"
)

// The node that loses power during a purge keeps every write, and purges when it is back.
func TestPurgeOfANodeAtEveryPowerCut(t *testing.T) {
	atEveryCrashPoint(t, func(t *testing.T, operations int) bool {
		c, leader, second, third := withResults(t, false)
		leader.push(3)
		require.Equal(t, ":1\r\n", leader.say("DEL a1"))
		require.NoError(t, leader.clients[0].session.Feed([]byte("PURGE\r\n")))
		c.rounds(2, c.nodes...)
		second.fs.HaltAfter(operations * testsize.Of(5, 2))
		second.mayHalt = true
		purged := func(n *node) bool { return n.eng != nil && n.eng.Purge.Status().UpToMilli > 0 }
		await := func(done func() bool) {
			for rounds := 0; !done(); rounds++ {
				if rounds == 2000 {
					c.fail("the purge does not end")
				}
				c.rounds(1, c.nodes...)
			}
		}
		await(func() bool { return second.eng == nil || second.fs.Halted() || purged(second) })
		halted := !purged(second)
		second.powerCut()
		second.mayHalt = false
		second.purgesDaily()
		await(func() bool { return purged(leader) && purged(second) && purged(third) })
		require.Equal(t, "+OK\r\n", leader.hear())
		for _, n := range c.nodes {
			require.Empty(t, residue.Find(n.mem, dataDir, "result-a1"))
		}
		c.allHave(3)
		c.allHold("a2", "result-a2")
		return halted
	})
}

// The node fetches the snapshot a second time, but does not install it again. It must not keep that file for ever.
func TestRepeatedOfferLeavesNoSnapshotBehind(t *testing.T) {
	c, leader, _, third := farBehind(t)
	var offer *pb.Message
	c.loses = func(m *pb.Message) bool {
		if m.GetType() == pb.MsgSnap {
			offer = proto.CloneOf(m)
		}
		return false
	}
	clear(c.cut)
	for i := 0; third.eng.Last() < leader.eng.Last(); i++ {
		require.Less(t, i, 200)
		c.rounds(1, c.nodes...)
	}
	third.eng.Group().Receive([]*pb.Message{offer})
	installed, err := datadir.ReadManifest(third.mem, dataDir)
	require.NoError(t, err)
	for range 2 {
		leader.push(1)
		c.rounds(2, c.nodes...)
		third.checkpoint()
	}
	names, err := third.mem.List(path.Join(dataDir, datadir.SnapshotDir))
	require.NoError(t, err)
	require.NotContains(t, names, installed.Snapshots[0].Name())
	c.allHold("b1", "result-b1")
}

// purge requests a purge, and runs it with one of the actions after each of its steps. The model knows no PURGE.
func purge(between ...action) action {
	return func(w *world) {
		tx := w.eng.Store.NewTx()
		tx.Begin(w.now(), 0)
		tx.LockAll()
		request := tx.RequestPurge()
		tx.End()
		for i := 0; w.eng.Purge.Status().Served < request && w.eng.Err() == nil && !w.halted(); i++ {
			w.expire()
			w.cron()
			if w.stepSnapshot(1); i < len(between) && !w.halted() {
				between[i](w)
			}
		}
		if err := w.eng.Purge.Status().LastErr; err != nil && !w.halted() {
			w.fail("the purge has failed: %v", err)
		}
	}
}

// purgesDaily sets the default of purge-within.
func (n *node) purgesDaily() {
	n.eng.Snapshots.SetRules(snapshotter.Rules{PurgeWithinMilli: 24 * 3600e3})
}

// honestUntil runs the cluster until done. Meanwhile n must not report a purge after erasedMilli while its files have a1.
func (n *node) honestUntil(erasedMilli int64, done func(st purger.Status) bool) {
	for rounds := 0; ; rounds++ {
		st := n.eng.Purge.Status()
		if st.UpToMilli > erasedMilli {
			require.Empty(n.c.t, residue.Find(n.mem, dataDir, "result-a1"))
		}
		if done(st) {
			return
		} else if rounds == 2000 {
			n.c.fail("the purge does not end: %+v", st)
		}
		n.c.rounds(1, n.c.nodes...)
	}
}

// The node is cut off, so it does not know of the erasure when its own purge is due.
func TestNodeThatIsBehindReportsNoPurge(t *testing.T) {
	c, leader, second, _ := withResults(t, false)
	c.isolate(second)
	require.Equal(t, ":1\r\n", leader.say("DEL a1"))
	erasedMilli := leader.eng.Clock.NowMilli()
	c.rounds(20, c.nodes...)
	second.eng.Snapshots.SetRules(snapshotter.Rules{PurgeWithinMilli: 1000})
	second.honestUntil(erasedMilli, func(st purger.Status) bool { return st.LastErr != nil })
	require.ErrorContains(t, second.eng.Purge.Status().LastErr, "leader")
	second.purgesDaily()
	clear(c.cut)
	second.honestUntil(erasedMilli, func(st purger.Status) bool { return st.UpToMilli > erasedMilli && st.LastErr == nil })
}

// The leader has not purged yet, so its files bring back what this node has purged.
func TestNodePurgesTheFilesThatItFetches(t *testing.T) {
	for _, restarts := range []bool{false, true} {
		c, leader, second, third := withResults(t, false)
		require.Equal(t, ":1\r\n", leader.say("DEL a1"))
		erasedMilli := leader.eng.Clock.NowMilli()
		purged := func(st purger.Status) bool { return st.UpToMilli > erasedMilli && !st.Running }
		second.eng.Snapshots.SetRules(snapshotter.Rules{PurgeWithinMilli: 1000})
		second.honestUntil(erasedMilli, purged)
		second.eng.Snapshots.SetRules(snapshotter.Rules{})
		c.isolate(second)
		for range 3 {
			leader.push(1)
			c.rounds(1, leader, third)
			leader.checkpoint()
		}
		clear(c.cut)
		second.honestUntil(erasedMilli, func(purger.Status) bool { return len(residue.Find(second.mem, dataDir, "result-a1")) > 0 })
		if restarts {
			second.powerCut()
		}
		second.purgesDaily()
		second.honestUntil(erasedMilli, purged)
	}
}
