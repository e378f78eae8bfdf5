package node

import (
	"fmt"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	pb "go.etcd.io/raft/v3/raftpb"

	"github.com/hapaxkv/hapax/internal/base/clock"
	"github.com/hapaxkv/hapax/internal/datadir"
	"github.com/hapaxkv/hapax/internal/engine"
	"github.com/hapaxkv/hapax/internal/node/peers"
	"github.com/hapaxkv/hapax/internal/replica"
)

// All nodes choose the same founder from the same answers, whatever their order.
func TestFounder(t *testing.T) {
	list := []string{"a:1", "b:1", "c:1"}
	hello := func(id uint64, hasData bool, nodes ...string) peers.Hello {
		return peers.Hello{Node: id, Entering: true, HasData: hasData, ClusterNodes: nodes}
	}
	for _, c := range []struct {
		name    string
		answers []peers.Hello
		founder uint64
		err     string
	}{
		{"the lowest id", []peers.Hello{hello(7, false, list...), hello(3, false, list...), hello(5, false, list...)}, 3, ""},
		{"the one with data", []peers.Hello{hello(3, false, list...), hello(7, true, list...), hello(5, false, list...)}, 7, ""},
		{"another order of the list", []peers.Hello{hello(3, false, list...), hello(7, false, "c:1", "a:1", "b:1")}, 3, ""},
		{"another list", []peers.Hello{hello(3, false, list...), hello(7, false, "a:1", "b:1", "d:1")}, 0, "must name the same nodes"},
		{"two with data", []peers.Hello{hello(3, true, list...), hello(7, true, list...)}, 0, "two nodes have data"},
	} {
		for range c.answers {
			c.answers = append(c.answers[1:], c.answers[0])
			founder, err := chooseFounder(c.answers)
			if c.err != "" {
				require.ErrorContains(t, err, c.err, c.name)
				continue
			}
			require.NoError(t, err, c.name)
			require.Equal(t, c.founder, founder, c.name)
		}
	}
}

// A node promises only one other node to join its cluster. It is free again when that one is gone, but not
// when that one is only silent.
func TestOnePromiseAtATime(t *testing.T) {
	n, err := New(Options{
		Clock: clock.New(clock.NewManual(1), nil),
		Peers: peers.Options{Warnf: t.Logf, Logf: t.Logf},
	})
	require.NoError(t, err)
	defer n.Close()
	may := func(founder uint64) bool {
		return n.answer(peers.Hello{Node: founder, Request: requestFound}).Request == requestFound
	}
	require.False(t, may(1), "it has not read its directory")
	n.entering.Store(true)
	require.True(t, may(1))
	require.True(t, may(1))
	require.False(t, may(2))
	n.o.Nodes = append(n.o.Nodes, n.o.Announce, n.o.Announce)
	n.keepPromise([]peers.Hello{{Node: 2}}) // one does not answer
	require.False(t, may(2))
	n.keepPromise([]peers.Hello{{Node: 2}, {Node: 3}})
	require.True(t, may(2))
	n.cluster.Store(9)
	require.False(t, may(2), "it is in a cluster")
}

// A node that starts takes the time of those that have agreed on it. At the first start of all, one wrong
// clock does not count.
func TestAgreedTime(t *testing.T) {
	require.EqualValues(t, 100, agreedTime([]peers.Hello{{Milli: 900_000}, {Milli: 100}, {Milli: 90}}))
	require.EqualValues(t, 100, agreedTime([]peers.Hello{{Milli: 900_000}, {Milli: 100}}))
	require.EqualValues(t, 500, agreedTime([]peers.Hello{{Milli: 900_000}, {Milli: 500, Agreed: true}, {Milli: 100}}))
}

// The cluster port is open before the node has a store.
func TestCalledBeforeTheStart(t *testing.T) {
	n := &Node{o: Options{Clock: clock.New(clock.NewManual(1), nil)}}
	n.settings.begin(nil)
	n.receive(nil)
	require.Empty(t, n.answer(peers.Hello{Request: requestJoin, Payload: []byte("{}")}).Request)
	require.Empty(t, n.answer(peers.Hello{Request: requestLead, Payload: []byte("1")}).Request)
}

// newNodes returns three nodes that answer each other, and have not looked into their directories yet. The first
// one has the lowest id.
func newNodes(t *testing.T) (nodes []*Node) {
	list := make([]replica.Member, 3)
	for i := range list {
		n, err := New(Options{
			Nodes: list, Bus: []string{"127.0.0.1:0"}, Clock: clock.New(clock.NewManual(1), nil), Logf: t.Logf, Warnf: t.Logf,
			Peers: peers.Options{Warnf: t.Logf, Logf: t.Logf, Timeout: time.Minute},
		})
		require.NoError(t, err)
		t.Cleanup(func() { require.NoError(t, n.Close()) })
		n.id.Store(uint64(i + 1))
		list[i].Bus, nodes = n.peers.Addrs()[0].String(), append(nodes, n)
	}
	return nodes
}

// founds lets a node ask the others once, and tells whether it founds a cluster.
func founds(n *Node, hasData bool) bool {
	_, self, _ := n.enter(hasData, afterOneRound())
	return self != nil
}

func afterOneRound() (stopped func() bool) {
	rounds := 0
	return func() bool { rounds++; return rounds > 1 }
}

// An empty cluster would let operations run again that the third node has on its disk.
func TestNobodyFoundsBeforeAllKnowTheirData(t *testing.T) {
	t.Parallel()
	nodes := newNodes(t)
	require.False(t, founds(nodes[1], false))
	require.False(t, founds(nodes[0], false))
	require.True(t, founds(nodes[2], true))
}

// The first node gets only some promises, and then another one should found the cluster.
func TestPromisesOfAFailedFoundingEnd(t *testing.T) {
	t.Parallel()
	nodes := newNodes(t)
	require.False(t, founds(nodes[1], false))
	require.False(t, founds(nodes[2], false))
	nodes[2].promised.Store(99)
	require.False(t, founds(nodes[0], false))
	nodes[2].hasData.Store(true)              // it was started again, with another directory
	require.False(t, founds(nodes[0], false)) // it takes another id
	require.False(t, founds(nodes[0], false))
	require.False(t, founds(nodes[1], false))
	require.True(t, founds(nodes[2], true))
}

// The promises that the founder has stay good, however long the others take to ask again.
func TestFounderTriesAgainWithItsPromises(t *testing.T) {
	t.Parallel()
	nodes := newNodes(t)
	require.False(t, founds(nodes[1], false))
	require.False(t, founds(nodes[2], false))
	nodes[2].promised.Store(99)
	require.False(t, founds(nodes[0], true))
	nodes[2].promised.Store(0)
	require.True(t, founds(nodes[0], true))
}

// Two of three disks are lost. The empty nodes must stay free for the cluster that the last one founds after a repair.
func TestNobodyJoinsAClusterWithoutALeader(t *testing.T) {
	t.Parallel()
	nodes := newNodes(t)
	nodes[2].cluster.Store(9)
	for _, n := range nodes[:2] {
		_, _, err := n.enter(false, afterOneRound())
		require.ErrorIs(t, err, errStopped)
	}
	_, _, err := nodes[0].enter(true, afterOneRound())
	require.ErrorContains(t, err, "still has the node at "+nodes[2].o.Nodes[2].Bus+". Keep this directory. If this is the data to keep, stop the other nodes")
	nodes[0].hasData.Store(false)
	nodes[2].cluster.Store(0)
	require.True(t, founds(nodes[2], true))
}

// A leader that has just lost both followers still says that it leads. But it cannot take a node in.
func TestNobodyJoinsBeforeTheLeaderTalksToIt(t *testing.T) {
	t.Parallel()
	nodes := newNodes(t)
	leader, err := peers.New(peers.Options{
		Answer: func(peers.Hello) peers.Hello { return peers.Hello{Node: 3, Cluster: 9, Leader: 3} },
		Self:   func() peers.Hello { return peers.Hello{Node: 3} },
		Logf:   t.Logf, Warnf: t.Logf, Timeout: time.Minute,
	}, "127.0.0.1:0")
	require.NoError(t, err)
	defer leader.Close()
	n := nodes[0]
	n.o.Nodes[2].Bus = leader.Addrs()[0].String()
	require.Empty(t, n.addressed([]*pb.Message{{To: new(uint64(77))}}), "it is for the node that had this address")
	_, _, err = n.enter(false, afterOneRound())
	require.ErrorIs(t, err, engine.ErrStopped)
	require.Len(t, n.addressed([]*pb.Message{{To: new(n.id.Load())}}), 1)
	id, _, err := n.enter(false, afterOneRound())
	require.NoError(t, err)
	require.Equal(t, datadir.Identity{Cluster: 9, Node: 1}, id)
}

// A node advises to give up a cluster only if no node of it can ever lead.
func TestAdviceWithoutALeader(t *testing.T) {
	fresh := peers.Hello{Node: 8}
	member := func(id uint64, voters ...uint64) peers.Hello {
		return peers.Hello{Node: id, Cluster: 9, Address: fmt.Sprint("n", id), Voters: voters}
	}
	empty, joint := member(2), member(2, 1, 2, 3)
	empty.Empty, joint.FormerVoters = true, []uint64{1}
	for name, c := range map[string]struct {
		answers []peers.Hello
		advice  string
	}{
		"two disks are lost":           {[]peers.Hello{fresh, fresh, member(3, 1, 2, 3)}, "Its data is on the node at n3."},
		"the founder is lost":          {[]peers.Hello{fresh, empty, member(3, 1)}, "Its data is on the node at n3."},
		"it is lost during a change":   {[]peers.Hello{fresh, joint, member(3, 1)}, "Its data is on the nodes at n2 and n3."},
		"nobody has copied its data":   {[]peers.Hello{fresh, fresh, empty}, "stop the node at n2, and start again with an empty directory"},
		"a majority is there":          {[]peers.Hello{fresh, member(2, 1, 2, 3), member(3, 1, 2, 3)}, ""},
		"a node is down":               {[]peers.Hello{fresh, member(3, 1, 2, 3)}, ""},
		"a node loads":                 {[]peers.Hello{fresh, fresh, member(3)}, ""},
		"one node has outdated voters": {[]peers.Hello{fresh, member(2, 1), member(3, 1, 2, 3)}, ""},
	} {
		var said []string
		n := &Node{o: Options{Nodes: make([]replica.Member, 3), Clock: clock.New(clock.NewManual(1), nil)}}
		n.o.Warnf = func(format string, args ...any) { said = append(said, fmt.Sprintf(format, args...)) }
		n.beginWait().explainNoLeader(9, c.answers)
		require.Contains(t, said[0], "Start its nodes that are down", name)
		require.Equal(t, c.advice == "", len(said) == 1, name)
		require.Contains(t, said[len(said)-1], c.advice, name)
	}
}

// A damaged node gives up its id only for a leader of its own cluster that a majority has confirmed.
func TestDamagedNodeNeedsAConfirmedLeader(t *testing.T) {
	t.Parallel()
	var says atomic.Pointer[peers.Hello]
	leader, err := peers.New(peers.Options{
		Answer: func(peers.Hello) peers.Hello { return *says.Load() },
		Self:   func() peers.Hello { return peers.Hello{Node: 3} },
		Logf:   t.Logf, Warnf: t.Logf, Timeout: time.Minute,
	}, "127.0.0.1:0")
	require.NoError(t, err)
	defer leader.Close()
	n, at := newNodes(t)[0], leader.Addrs()[0].String()
	n.o.Nodes[2].Bus = at
	heals := func(h peers.Hello) bool {
		h.Node, h.LeaderAddress = 3, at
		says.Store(&h)
		rounds := 0
		return n.awaitOthers(9, "damage", "advice", func() bool { rounds++; return rounds > 2 }) == nil
	}
	require.False(t, heals(peers.Hello{Cluster: 9, Leader: 3, Unconfirmed: true}))
	require.False(t, heals(peers.Hello{Cluster: 8, Leader: 3}))
	require.False(t, heals(peers.Hello{Cluster: 9, Leader: 2}))
	require.EqualValues(t, 1, n.id.Load())
	require.True(t, heals(peers.Hello{Cluster: 9, Leader: 3}))
	require.NotEqualValues(t, 1, n.id.Load())
}
