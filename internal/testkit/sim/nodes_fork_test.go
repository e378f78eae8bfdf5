package sim

import (
	"testing"

	"github.com/stretchr/testify/require"
	pb "go.etcd.io/raft/v3/raftpb"

	"github.com/hapaxkv/hapax/internal/base/clock"
	"github.com/hapaxkv/hapax/internal/base/vfs/vfstest"
	"github.com/hapaxkv/hapax/internal/datadir"
	"github.com/hapaxkv/hapax/internal/engine"
	"github.com/hapaxkv/hapax/internal/replica"
)

// olderCopy stops n, copies its disk, and starts it again.
func (n *node) olderCopy() *vfstest.Mem {
	n.stop()
	older := n.mem.Crash(1)
	n.powerCut()
	n.c.rounds(15, n.c.nodes...)
	return older
}

// halts lets the cluster run until n has ended by itself. It checks that n does not start again.
func (n *node) halts(why error) {
	t := n.c.t
	n.mayHalt = true
	for i := 0; n.eng.Err() == nil; i++ {
		require.Less(t, i, 100, "the node goes on")
		n.c.rounds(1, n.c.nodes...)
	}
	require.ErrorContains(t, n.eng.Err(), why.Error())
	n.stop()
	n.mem = n.mem.Crash(1)
	err := n.open()
	require.ErrorAs(t, err, new(datadir.HaltedError))
	require.ErrorContains(t, err, why.Error())
	n.stop()
}

// keysAlone returns how many keys the stopped node n has after repair --new-cluster.
func (n *node) keysAlone() int64 {
	o := engine.Options{FS: n.mem.Kill(), Dir: dataDir, Databases: databases, Inline: true, Clock: clock.New(n.source, nil)}
	require.NoError(n.c.t, engine.LeaveCluster(o))
	e, err := engine.Open(o)
	require.NoError(n.c.t, err)
	defer e.Close()
	require.NoError(n.c.t, e.Recover())
	return e.Store.DBStats(1).Keys
}

func TestOlderCopyHalts(t *testing.T) {
	c, leader, second, _ := calmCluster(t)
	older := second.olderCopy()
	leader.push(3)
	second.stop()
	second.mem = older
	second.start()
	second.halts(replica.ErrOlderCopy)
	leader.push(1)
	require.Same(t, leader, c.leader())
}

// fork lets the leader acknowledge a write with the second node. Then it stops, and the second node forgets the
// write. fork returns the next leader, which lacks it.
func (c *cluster) fork(leader, second, third *node, older *vfstest.Mem) (next *node) {
	c.isolate(third)
	require.Contains(c.t, leader.say("IDEM k BEGIN digest first 600000"), "acquired")
	leader.say("SELECT 1") // no other node will have a key there
	leader.push(3)
	leader.stop()
	second.stop()
	second.mem = older
	second.start()
	clear(c.cut)
	c.rounds(50, c.nodes...)
	next = c.leader()
	require.Contains(c.t, next.say("IDEM k BEGIN digest second 600000"), "acquired")
	return next
}

// The node that returns has the only copy of an acknowledged write.
func TestNodeWithLostWritesHalts(t *testing.T) {
	snapshots := func(n *node) {
		for range 2 { // the log goes back to the older one
			n.push(10)
			n.snapshot()
		}
	}
	for name, meanwhile := range map[string]func(next, other *node){
		"entries":  func(_, _ *node) {},
		"snapshot": func(next, _ *node) { snapshots(next) },
		"snapshot after restarts": func(next, other *node) {
			snapshots(next)
			other.snapshot()
			next.powerCut()
			other.powerCut()
			next.c.rounds(50, next, other)
		},
		"snapshot of a node that has only got a snapshot": func(next, other *node) {
			snapshots(next)
			c := next.c
			c.nodes = append(c.nodes, &node{c: c, id: 9, mem: vfstest.NewMem(), source: next.source, noClock: true})
			c.nodes[3].start()
			c.rounds(100, c.nodes...)
			c.handOver(next, c.nodes[3])
		},
	} {
		t.Run(name, func(t *testing.T) {
			c, old, second, third := calmCluster(t)
			c.records = nil
			next, other := c.fork(old, second, third, second.olderCopy()), second
			if next == second {
				other = third
			}
			meanwhile(next, other)
			offered := false
			c.loses = func(m *pb.Message) bool {
				offered = offered || m.GetType() == pb.MsgSnap && m.GetTo() == old.id
				return false
			}
			old.powerCut()
			old.halts(replica.ErrForked)
			require.Equal(t, name != "entries", offered)
			require.EqualValues(t, 1, old.keysAlone())
		})
	}
}

// The older copy has also forgotten a vote, so two leaders have the same term.
func TestTwoLeadersOfOneTerm(t *testing.T) {
	for _, later := range []bool{false, true} {
		c, third, old, second := calmCluster(t)
		c.records = nil
		older := second.olderCopy()
		c.loses = func(m *pb.Message) bool { return m.GetTo() == third.id && m.GetTerm() > third.eng.Group().Term() }
		c.handOver(third, old)
		c.loses = nil
		third.powerCut()
		term := old.eng.Group().Term()
		next := c.fork(old, second, third, older)
		require.Equal(t, term, next.eng.Group().Term())
		if next.push(10); later { // this leader sends none of the entries that both have
			c.handOver(next, map[*node]*node{second: third, third: second}[next])
		}
		old.powerCut()
		old.halts(replica.ErrForked)
	}
}
