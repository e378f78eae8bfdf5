package sim

import (
	"strconv"
	"testing"

	"github.com/stretchr/testify/require"
	pb "go.etcd.io/raft/v3/raftpb"

	"github.com/hapaxkv/hapax/internal/engine/cause"
)

const dayMilli = 24 * 60 * 60 * 1000

// handOver changes the leader as planned.
func (c *cluster) handOver(from, to *node) {
	from.eng.Group().HandOver(to.id)
	c.flush()
	require.True(c.t, to.eng.Group().Leads())
}

// One clock is wrong by a day. Whichever node leads, T stays near the true time, and no key ends early or
// comes back.
//
// Known bug in Redis: keys came back or ended early on replicas.
func TestOneWrongClock(t *testing.T) {
	for _, wrongMilli := range []int64{dayMilli, -dayMilli} {
		c, leader, next, third := calmCluster(t)
		next.source.StepWallMilli(wrongMilli)
		for i := range 10 {
			c.rounds(600, c.nodes...)
			require.InDelta(t, startMilli+c.realNano/1e6, leader.eng.Clock.NowMilli(), 250)
			key := strconv.Itoa(i)
			require.Equal(t, "+OK\r\n", leader.say("SET gone 1 PX 50"))
			require.Equal(t, ":1\r\n", leader.say("ONCE "+key+" 1020"))
			c.rounds(1, c.nodes...)
			require.Equal(t, "$-1\r\n", leader.say("GET gone"))
			c.handOver(leader, next)
			leader, next, third = next, third, leader
			require.Equal(t, "$-1\r\n", leader.say("GET gone"))
			c.rounds(9, c.nodes...)
			require.Equal(t, ":0\r\n", leader.say("ONCE "+key+" 1020"), "take-over %d", i)
			c.rounds(1, c.nodes...)
			require.Equal(t, ":1\r\n", leader.say("ONCE "+key+" 1020"), "take-over %d", i)
		}
	}
}

// The T of a leader is behind that of the others, as after a late message. The next leader must count a
// deadline in that T, even if it has heard nothing but entries.
//
// Known bug in Redis: keys came back or ended early on replicas.
func TestNextLeaderContinuesALateTime(t *testing.T) {
	c, first, second, third := calmCluster(t)
	c.pass(10_000) // without marks, because T cannot be earlier than a record
	c.loses = func(m *pb.Message) bool { return m.GetTo() == third.id && m.GetType() == pb.MsgHeartbeat }
	first.eng.Group().HandOver(second.id)
	c.deliver(0)
	second.eng.Clock.Adopt(second.eng.Clock.NowMilli() - 9000)
	c.flush()
	c.isolate(first) // so only the third node can lead next
	require.Contains(t, second.say("IDEM k BEGIN digest a 7000"), "acquired")
	second.stop()
	clear(c.cut)
	c.rounds(60, c.nodes...)
	require.Contains(t, third.say("IDEM k BEGIN digest b 7000"), "pending")
}

// A snapshot may have keys that expired before its last mark, and no further mark may come.
func TestSnapshotKeepsTheMark(t *testing.T) {
	goneAfterAStart := func(n *node) {
		n.stop()
		n.c.rounds(40, n.c.nodes...)
		n.powerCut()
		n.c.rounds(3, n.c.nodes...)
		n.c.calm = true
		require.Equal(n.c.t, ":0\r\n", n.say("EXISTS k"))
	}
	t.Run("before the snapshot", func(t *testing.T) {
		c, leader, second, _ := calmCluster(t)
		require.Equal(t, "+OK\r\n", leader.say("SET k v PX 10"))
		c.rounds(25, leader)
		second.snapshot()
		goneAfterAStart(second)
	})
	t.Run("after its last piece", func(t *testing.T) {
		c, leader, _, _ := calmCluster(t)
		leader.snapshot() // ends the one that runs
		require.NoError(t, leader.clients[0].session.Feed([]byte("SET k v PX 10\r\n")))
		_, err := leader.eng.Snapshots.Start(cause.Rule)
		require.NoError(t, err)
		for range 5 { // the file, and a piece for each shard
			leader.eng.Snapshots.Step()
		}
		c.pass(20)
		leader.background.Tick()
		c.flush()
		c.rounds(25, c.nodes...)
		goneAfterAStart(leader)
	})
}

// Marks are no changes. Otherwise a save rule would make an idle cluster write all its data again and again.
func TestIdleNodesHaveNothingToSave(t *testing.T) {
	c, leader, _, _ := calmCluster(t)
	leader.push(1)
	c.rounds(2, c.nodes...)
	for _, n := range c.nodes {
		n.snapshot()
	}
	before := leader.eng.Last()
	c.rounds(50, c.nodes...)
	require.Greater(t, leader.eng.Last(), before+3)
	for _, n := range c.nodes {
		require.Zero(t, n.eng.Snapshots.Status().Changes, "node %d", n.id)
	}
	leader.push(1)
	c.rounds(50, c.nodes...)
	for _, n := range c.nodes {
		require.Positive(t, n.eng.Snapshots.Status().Changes, "node %d", n.id)
	}
}
