package node

import (
	"cmp"
	"slices"
	"time"

	"github.com/hapaxkv/hapax/internal/node/peers"
	"github.com/hapaxkv/hapax/internal/replica"
)

// agreeOnTime sets T to that of the nodes that have agreed on it before, or else to the middle of all
// clocks. Without it, a node that has started with a wrong clock and leads next would let keys expire
// too early. It returns false if too few nodes answer, but then none can lead either. It also does while
// this node must not vote yet.
func (n *Node) agreeOnTime(g *replica.Group) bool {
	answers := n.askAll(peers.Hello{})
	if len(answers) <= len(n.o.Nodes)/2 || n.mayBreakLease(answers) {
		return false
	}
	g.BeginAt(agreedTime(answers))
	n.agreed.Store(true)
	return true
}

func agreedTime(answers []peers.Hello) int64 {
	if agreed := slices.DeleteFunc(slices.Clone(answers), func(a peers.Hello) bool { return !a.Agreed }); len(agreed) > 0 {
		answers = agreed
	}
	slices.SortFunc(answers, func(a, b peers.Hello) int { return cmp.Compare(a.Milli, b.Milli) })
	return answers[(len(answers)-1)/2].Milli
}

// compareClocks tells the clock what the other machines think of the time.
func (n *Node) compareClocks() {
	var walls []int64
	for _, a := range n.askAll(peers.Hello{}) {
		walls = append(walls, a.WallMilli)
	}
	ahead := n.o.Clock.Compare(walls, len(n.o.Nodes))
	if ahead != 0 && !n.wrongClock {
		n.o.Warnf("The clock of this machine differs by %v from the time of the cluster, so server time ignores it. Set the clock", ahead.Round(time.Millisecond))
	}
	n.wrongClock = ahead != 0
}
