package sim

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/hapaxkv/hapax/internal/replica"
	"github.com/hapaxkv/hapax/internal/wal/journal"
)

// inquiry is what SAVE does before its snapshot.
type inquiry struct {
	*replica.Inquiry
	durable journal.LSN // the last record that any node had acknowledged at its beginning
}

// inquire is a step of a random run. The node also hurries the others, as WAIT and published messages do.
func (n *node) inquire() {
	if n.eng == nil || !n.thaw() {
		return
	}
	g := n.eng.Group()
	n.inquiry = &inquiry{Inquiry: g.Inquire()}
	for _, other := range n.c.nodes {
		if other.eng != nil {
			n.inquiry.durable = max(n.inquiry.durable, other.eng.Durable())
		}
	}
	n.inquiry.Ask()
	g.Hurry(n.inquiry.durable)
}

func (n *node) checkInquiry() {
	if q := n.inquiry; q != nil && q.Current() {
		if n.inquiry = nil; n.eng.Last() < q.durable {
			n.c.fail("node %d would take a backup up to record %d, but record %d was acknowledged", n.id, n.eng.Last(), q.durable)
		}
	}
}

// No tick passes here, so nothing waits for a heartbeat. Whichever node wants the record can ask for it.
func TestHurriedRecordReachesTheStores(t *testing.T) {
	c, leader, second, third := calmCluster(t)
	g := leader.eng.Group()
	for _, wanting := range []*node{leader, second} {
		leader.push(1)
		lsn := leader.eng.Last()
		lacking := func() (n int) {
			for _, p := range g.Peers() {
				if p.ID != leader.id && g.Applied(p) < lsn {
					n++
				}
			}
			return n
		}
		require.Less(t, second.eng.Last(), lsn, "a lone write costs a further message")
		require.Equal(t, 2, lacking())
		wanting.eng.Group().Hurry(lsn)
		c.flush()
		require.Equal(t, lsn, second.eng.Last())
		require.Equal(t, lsn, third.eng.Last())
		require.Zero(t, lacking())
	}
}

// A node knows that its store is current only through a leader that a majority confirms.
func TestInquiryNeedsAMajority(t *testing.T) {
	c, old, second, third := calmCluster(t)
	inquire := func(n *node) *replica.Inquiry {
		q := n.eng.Group().Inquire()
		q.Ask()
		c.flush()
		return q
	}
	old.push(1)
	require.True(t, inquire(second).Current())
	require.Equal(t, old.eng.Last(), second.eng.Last())
	require.True(t, inquire(old).Current())

	c.isolate(third)
	old.push(1)
	behind := inquire(third)
	require.False(t, behind.Current())
	clear(c.cut)
	behind.Ask()
	c.deliver(0)
	require.False(t, behind.Current())
	c.rounds(2, c.nodes...)
	require.True(t, behind.Current())
	require.Equal(t, old.eng.Last(), third.eng.Last())

	c.isolate(old)
	require.True(t, old.Role().Serving, "it should not know")
	require.False(t, inquire(old).Current())
}
