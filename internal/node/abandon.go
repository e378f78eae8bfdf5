package node

import (
	"slices"

	"github.com/hapaxkv/hapax/internal/node/peers"
	"github.com/hapaxkv/hapax/internal/replica"
)

// At the very first start only the founder votes. If it loses its disk then, the others are in a cluster that can never
// have a leader. They may abandon it, and enter again as new nodes, if it is certain that they lose nothing:
//
//   - Each of them has seen, since its own start, that the founder had no data.
//   - None of them has a record, not even an uncommitted one. The founder cannot acknowledge a write alone.
//   - All nodes answer, so the founder's address belongs to a new node.
//
// In all other cases the nodes wait, and explainNoLeader says what to do.

// noteFounding remembers a cluster whose founder has no record and is still the only voter.
func (n *Node) noteFounding(answers []peers.Hello) {
	for _, a := range answers {
		if a.Unused && slices.Equal(a.Voters, []uint64{a.Node}) {
			n.foundedEmpty.Store(a.Cluster)
		}
	}
}

// unused reports whether this node has seen its cluster founded without data, and still has no record. Other nodes get
// the result as peers.Hello.Unused.
func (n *Node) unused(g *replica.Group) bool {
	cluster := n.foundedEmpty.Load()
	return cluster != 0 && cluster == n.cluster.Load() && g.Unused()
}

// abandonUnused ends this node if it may abandon its cluster. The server then starts again without its files.
func (n *Node) abandonUnused(g *replica.Group) {
	if g.Leader() == 0 && n.unused(g) && n.mayAbandon(n.cluster.Load(), n.askAll()) {
		g.Abandon()
	}
}

// mayAbandon tells whether the members of a cluster have no record, and can never elect a leader.
func (n *Node) mayAbandon(cluster uint64, answers []peers.Hello) bool {
	members, listed := membersOf(cluster, answers), 0
	for _, a := range answers {
		isNew := a.Cluster == 0 && a.Entering && !a.HasData
		isStranded := a.Cluster == cluster && a.Unused && !mayLead(a, members)
		if !isNew && !isStranded {
			return false
		}
		if n.isListed(a) {
			listed++
		}
	}
	return listed >= len(n.o.Nodes)
}

// mayLead reports whether member a could still be elected, because a majority of the voters that it knows have
// answered. A node that is loading names no voters, and counts as electable.
func mayLead(a peers.Hello, members []peers.Hello) bool {
	return !a.Empty && mostAnswer(a.Voters, members) && mostAnswer(a.FormerVoters, members)
}
