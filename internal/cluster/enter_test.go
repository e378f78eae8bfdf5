package cluster

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/hapaxkv/hapax/internal/clock"
	"github.com/hapaxkv/hapax/internal/peers"
)

// All nodes choose the same founder from the same answers, whatever their order.
func TestFounder(t *testing.T) {
	list := []string{"a:1", "b:1", "c:1"}
	hello := func(id uint64, hasData bool, nodes ...string) peers.Hello {
		return peers.Hello{Node: id, HasData: hasData, ClusterNodes: nodes}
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
	n.receive(nil)
	require.Empty(t, n.answer(peers.Hello{Request: requestJoin, Payload: []byte("{}")}).Request)
	require.Empty(t, n.answer(peers.Hello{Request: requestLead, Payload: []byte("1")}).Request)
}
