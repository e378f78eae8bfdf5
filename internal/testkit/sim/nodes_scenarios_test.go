package sim

import (
	"errors"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	pb "go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"

	"github.com/hapaxkv/hapax/internal/base/clock"
	"github.com/hapaxkv/hapax/internal/base/vfs/vfstest"
	"github.com/hapaxkv/hapax/internal/replica"
	"github.com/hapaxkv/hapax/internal/shard"
)

// calmCluster returns three nodes with a leader, and the other two.
func calmCluster(t *testing.T) (c *cluster, leader, second, third *node) {
	return calmed(newCluster(t, 1, nodesAtFirst, false))
}

func calmed(c *cluster) (_ *cluster, leader, second, third *node) {
	c.settle(newPromises())
	for i, n := range c.nodes {
		if n.eng.Group().Leads() {
			return c, n, c.nodes[(i+1)%3], c.nodes[(i+2)%3]
		}
	}
	c.t.Fatal("nobody leads")
	return nil, nil, nil, nil
}

// isolate cuts all links of n.
func (c *cluster) isolate(n *node) {
	for _, other := range c.nodes {
		if other != n {
			c.cut[[2]uint64{n.id, other.id}], c.cut[[2]uint64{other.id, n.id}] = true, true
		}
	}
}

// rounds lets time pass on all machines, but only these nodes notice it.
func (c *cluster) rounds(ticks int, nodes ...*node) {
	for range ticks {
		c.pass(tickNano / 1e6)
		for _, n := range nodes {
			if n.eng != nil {
				n.tick()
			}
		}
		c.flush()
	}
}

// say sends a request to n, and returns the reply if it leaves at once.
func (n *node) say(text string) string {
	c := n.clients[0]
	require.NoError(n.c.t, c.session.Feed([]byte(text+"\r\n")))
	return n.hear()
}

func (n *node) hear() string {
	c := n.clients[0]
	if c.session.Closed() {
		return "closed"
	}
	require.NoError(n.c.t, c.session.Commit())
	n.c.flush()
	require.NoError(n.c.t, c.session.Commit())
	return string(c.session.Output())
}

// The snapshot of a former leader may be hours old. So loading lasts until the entries after it are applied.
func TestLoadingIncludesTheEntries(t *testing.T) {
	c, old, _, _ := calmCluster(t)
	require.Equal(t, "+OK\r\n", old.say("SET kept 1"))
	c.isolate(old)
	require.Empty(t, old.say("SET lost 1"))
	loading := false
	old.eng.Store.Listen(nil, func(*shard.Tx, []shard.Change) { loading = old.eng.Loading() })
	c.rounds(30, old)
	require.True(t, loading)
	require.False(t, old.eng.Loading())
}

// A leader is cut off while a reply waits. The next one gives the same number to another record. When
// the first one learns that this is durable, it must not take that for its own.
func TestReplyOfAFormerLeaderNeverLeaves(t *testing.T) {
	c, old, second, third := calmCluster(t)
	c.isolate(old)
	require.Empty(t, old.say("SET k old"))
	waiting := old.clients[0]
	session := waiting.session
	c.rounds(25, second, third)
	next := second
	if third.eng.Group().Leads() {
		next = third
	}
	require.Equal(t, "+OK\r\n", next.say("SET k new"))
	require.Equal(t, "+OK\r\n", next.say("SET j new"))
	clear(c.cut)
	c.rounds(5, second, third, old)
	require.Equal(t, old.eng.Durable(), next.eng.Durable())
	require.NoError(t, session.Commit())
	require.Empty(t, session.Output())
	require.True(t, session.Closed())
	c.calm = true
	require.Equal(t, "$3\r\nnew\r\n", old.say("GET k"))
}

// A leader whose process was stopped for a while must not answer reads from old data, although it
// does not know yet that another node leads.
//
// Known bug in etcd #20418, #21387, TiKV #7971: old reads after pauses and retries.
func TestStoppedLeaderDoesNotAnswer(t *testing.T) {
	c, old, second, third := calmCluster(t)
	require.Equal(t, "+OK\r\n", old.say("SET k 1"))
	c.isolate(old)
	c.rounds(25, second, third)
	next := second
	if third.eng.Group().Leads() {
		next = third
	}
	require.Equal(t, "+OK\r\n", next.say("SET k 2"))
	require.True(t, old.eng.Group().Leads(), "it should not know")
	require.Empty(t, old.say("GET k"))
}

// A node that has restarted has forgotten its leader. If it helped another node to lead at once, the
// old leader would still answer reads, because it relies on the time that this takes.
//
// Known bug in nebula #5352: a voter that had restarted broke the lease.
func TestRestartedNodeDoesNotVoteAtOnce(t *testing.T) {
	c, _, second, third := calmCluster(t)
	c.loses = func(*pb.Message) bool { return true }
	second.stop()
	second.mem = second.mem.Kill()
	second.start()
	c.rounds(1, second) // it finds the others
	require.False(t, c.vote(second, third, 100))
	c.rounds(11, second)
	require.True(t, c.vote(second, third, 100))
}

// vote tells whether n votes for another node.
func (c *cluster) vote(n, candidate *node, term uint64) bool {
	c.letters = nil
	n.eng.Group().Receive([]*pb.Message{{
		Type: pb.MsgVote.Enum(), From: &candidate.id, To: &n.id, Term: &term,
		Index: proto.Uint64(1000), LogTerm: new(term - 1),
	}})
	for _, l := range c.letters {
		m := &pb.Message{}
		require.NoError(c.t, proto.Unmarshal(l.text, m))
		if m.GetType() == pb.MsgVoteResp {
			return !m.GetReject()
		}
	}
	return false
}

// A vote is a promise for a whole term, also after a power cut.
func TestVoteSurvivesAPowerCut(t *testing.T) {
	c, first, second, third := calmCluster(t)
	c.loses = func(*pb.Message) bool { return true }
	c.rounds(30, second) // it has no leader any more
	const term = 100
	require.True(t, c.vote(second, third, term))
	second.stop()
	second.mem = second.mem.Crash(1)
	second.start()
	c.rounds(11, second)
	require.False(t, c.vote(second, first, term))
	require.True(t, c.vote(second, third, term))
}

// A leader that cannot read what another node lacks ends, and says why.
func TestLeaderWithUnreadableLog(t *testing.T) {
	c, leader, _, third := calmCluster(t)
	c.isolate(third)
	for range 100 { // more than stays in memory
		require.Equal(t, "+OK\r\n", leader.say("SET k "+strings.Repeat("x", 100)))
	}
	clear(c.cut)
	leader.fs.Inject(vfstest.Fault{Op: vfstest.OpRead, Path: "wal", Err: errors.New("bad sector"), Sticky: true})
	c.pass(tickNano / 1e6)
	leader.eng.Group().Tick()
	for len(c.letters) > 0 && leader.eng.Err() == nil {
		if l := c.letters[0]; l.to != leader.id {
			c.deliver(0)
			continue
		}
		m := &pb.Message{}
		require.NoError(t, proto.Unmarshal(c.letters[0].text, m))
		c.letters = c.letters[1:]
		leader.eng.Group().Receive([]*pb.Message{m})
	}
	require.ErrorContains(t, leader.eng.Err(), "bad sector")
	require.False(t, leader.eng.Group().Leads())
}

// Right after the third node got its vote, the power of all machines is cut, and one of them is lost. The
// two others know that they are enough.
func TestAnyTwoGoOnAfterAPowerCut(t *testing.T) {
	for lost := range nodesAtFirst {
		c, _, _, _ := calmCluster(t)
		for _, n := range c.nodes {
			n.stop()
			n.mem = n.mem.Crash(1)
		}
		left := slices.Delete(slices.Clone(c.nodes), lost, lost+1)
		for _, n := range left {
			n.start()
		}
		c.rounds(60, left...)
		require.NotEqual(t, left[0].eng.Group().Leads(), left[1].eng.Group().Leads(), "without node %d", lost+1)
		for _, n := range left {
			n.stop() // before the next cluster begins
		}
	}
}

// A node that counts by the new members still does after a power cut, even if no entry has followed.
func TestMembersSurviveAPowerCut(t *testing.T) {
	c, leader, second, third := calmCluster(t)
	require.NoError(t, leader.eng.Group().Remove(third.id))
	c.flush()
	leader.eng.Group().Tick()
	c.flush()
	require.Len(t, second.eng.Group().Members().Members, 2)
	second.powerCut()
	require.Len(t, second.eng.Group().Members().Members, 2)
}

// A follower that hears heartbeats, but gets no entries, knows that its data is old.
func TestFollowerKnowsThatItIsBehind(t *testing.T) {
	c, leader, second, third := calmCluster(t)
	caughtUp := func(n *node) bool { return n.eng.Group().CaughtUp(n.source.MonoNano()) }
	c.loses = func(m *pb.Message) bool { return m.GetTo() == third.id && m.GetType() == pb.MsgApp }
	for range 15 {
		leader.push(1)
		c.rounds(1, c.nodes...)
	}
	require.True(t, caughtUp(second))
	require.False(t, caughtUp(third))
	c.loses = nil
	c.rounds(3, c.nodes...)
	require.True(t, caughtUp(third))
}

// A removal that would have no effect is refused.
func TestOneChangeOfMembersAtATime(t *testing.T) {
	c, leader, second, third := calmCluster(t)
	g := leader.eng.Group()
	require.NoError(t, g.Remove(second.id))
	require.ErrorContains(t, g.Remove(third.id), "in progress")
	c.flush()
	require.NoError(t, g.Remove(third.id))
	c.flush()
	require.Len(t, g.Members().Members, 1)
}

// The request to take over arrives when the leader has given up, and answers reads again. The others vote
// at once for a node that was asked, so the request must not count any more.
func TestLateHandOver(t *testing.T) {
	c, old, second, _ := calmCluster(t)
	c.rounds(10, c.nodes...)
	handed := old.eng.Group().HandOver(second.id)
	late := c.letters
	c.letters = nil
	c.rounds(12, c.nodes...)
	require.False(t, <-handed)
	c.letters = late
	c.deliver(0)
	c.isolate(old)
	c.flush()
	require.True(t, old.Role().Serving)
	require.False(t, second.Role().Serving, "two nodes serve")
}

// A leader that hands over has ended its lease, so nodes that have just started may vote.
func TestHandOverRightAfterAStart(t *testing.T) {
	c, old, second, third := calmCluster(t)
	second.powerCut()
	third.powerCut()
	c.rounds(1, c.nodes...)
	c.loses = func(m *pb.Message) bool { return m.GetFrom() == old.id && m.GetType() == pb.MsgVoteResp }
	c.handOver(old, second)
}

// Nodes that answer count as up at every moment. Otherwise a hand-over would now and then find no node.
func TestNodesStayActive(t *testing.T) {
	c, leader, _, _ := calmCluster(t)
	for range 20 {
		leader.tick()
		for _, p := range leader.eng.Group().Peers() {
			require.True(t, p.Active)
		}
		c.flush()
	}
}

// A node counts as down after cluster-node-timeout, whenever its silence begins. After a shorter pause, the leader
// would drop the clients of its leader-port, or refuse writes if another node has a full disk.
func TestSilentNodeIsDownAfterTheTimeout(t *testing.T) {
	const timeoutTicks = 10
	c, leader, second, third := calmCluster(t)
	up := func() bool {
		return slices.ContainsFunc(leader.eng.Group().Peers(), func(p replica.Peer) bool { return p.ID == third.id && p.Active })
	}
	for range timeoutTicks { // 11 ticks each, so the silence begins at each tick of the library's period
		c.loses = func(m *pb.Message) bool { return m.GetFrom() == third.id }
		for silent := 1; silent <= timeoutTicks; silent++ {
			c.rounds(1, leader, second)
			require.Equal(t, silent < timeoutTicks, up(), "after %d ticks", silent)
		}
		c.loses = nil
		c.rounds(1, leader, second)
		require.True(t, up())
	}
}

// Whoever begins with a snapshot applies the changes of members after it. So it must not have them already.
func TestSnapshotHasTheMembersOfItsEntry(t *testing.T) {
	c, leader, second, _ := calmCluster(t)
	g := leader.eng.Group()
	leader.push(2)
	require.NoError(t, g.Remove(second.id))
	c.flush()
	require.Len(t, g.Members().Members, 2)
	m, err := g.PointAfter(leader.eng.Last() - 1)
	require.NoError(t, err)
	require.Len(t, m.Members, 3)
}

// A leader learns of the next one between a command and its commit. If it kept that record, it would skip
// the record that the next leader has acknowledged with the same number.
func TestRecordThatWasNeverProposedIsDiscarded(t *testing.T) {
	c, old, second, third := calmCluster(t)
	c.isolate(old)
	require.NoError(t, old.clients[0].session.Feed([]byte("SET k lost\r\n")))
	c.rounds(40, second, third)
	next := c.leader()
	require.Equal(t, "+OK\r\n", next.say("SET k kept"))
	require.Equal(t, "+OK\r\n", next.say("SET other 1"))
	clear(c.cut)
	c.rounds(5, second, third)
	c.handOver(next, old)
	c.rounds(2, c.nodes...)
	require.Equal(t, "$4\r\nkept\r\n", old.say("GET k"))
}

// A new node asks again and again while its change cannot be committed. That must not fill the leader's disk.
func TestRepeatedChangeOfMembersWritesNothing(t *testing.T) {
	_, leader, _, _ := calmCluster(t)
	g := leader.eng.Group()
	require.NoError(t, g.Join(replica.Member{ID: 9}, 0))
	written := leader.eng.Log().Last()
	require.NoError(t, g.Join(replica.Member{ID: 9}, 0))
	require.Equal(t, written, leader.eng.Log().Last())
}

// A node without a vote never stands for election. Still it must not name a dead leader to clients and new nodes.
func TestNodeWithoutAVoteForgetsASilentLeader(t *testing.T) {
	c, leader, _, _ := calmCluster(t)
	spare := &node{c: c, id: nodesAtFirst + 1, mem: vfstest.NewMem(), source: clock.NewManual(startMilli)}
	c.nodes = append(c.nodes, spare)
	spare.start()
	require.NoError(t, leader.eng.Group().Join(replica.Member{ID: spare.id}, 0))
	for i := range 60 {
		leader.eng.Group().Tick() // tick would give the spare a vote
		leader.background.Tick()
		leader.eng.Snapshots.Step()
		if c.rounds(1, spare); i > 20 {
			require.Equal(t, leader.id, spare.eng.Group().Leader())
		}
	}
	require.Equal(t, []uint64{spare.id}, spare.eng.Group().Members().Conf.GetLearners())
	c.rounds(25, spare)
	require.Zero(t, spare.eng.Group().Leader())
}

// The lease of a leader relies on each node that has heard it, however long that node was alone before.
func TestNodeKeepsALeaderThatItHasJustHeard(t *testing.T) {
	c, leader, _, third := calmCluster(t)
	for ticks := range 45 {
		c.isolate(third)
		c.rounds(ticks, c.nodes...)
		clear(c.cut)
		leader.eng.Group().Tick()
		c.deliver(slices.IndexFunc(c.letters, func(l letter) bool { return l.to == third.id }))
		third.tick()
		require.Equal(t, leader.id, third.eng.Group().Leader(), "after %d ticks", ticks)
		c.rounds(2, c.nodes...)
	}
}
