package node

import (
	"net"
	"slices"
	"strconv"

	"github.com/hapaxkv/hapax/internal/command"
)

// Role implements command.Cluster.
func (n *Node) Role() command.Role {
	r := command.Role{Slots: n.o.Slots, Joins: len(n.o.Seeds) > 0, Consensus: n.cluster.Load()}
	g, leader := n.group(), uint64(0) // no group before the store has been read
	if g != nil {
		leader = g.Leader()
	}
	now, timeoutNano := n.o.Clock.MonoNano(), int64(n.o.TimeoutMilli)*1e6
	switch {
	case g != nil && g.Leads():
		r.Serving = n.leased(g, now) && !n.handsOver.Load() && n.formed.Load()
		r.Waits = !r.Serving && n.formed.Load()
		r.Fresh = r.Serving
	default:
		// While the nodes choose a leader, or this one has just started and does not know it, commands wait,
		// but not for ever. If ledBy names one, changed has not learned yet that it is gone.
		r.Waits = (leader == 0 || leader == n.id.Load()) && (n.ledBy.Load() != 0 || now-n.lostNano.Load() < timeoutNano)
		r.Fresh = g != nil && g.CaughtUp(now) && g.RecentMark() && !n.eng.Loading() && n.eng.Log().SpaceErr() == nil && now-n.heardNano.Load() < timeoutNano &&
			n.keepsUpWithMessages(g)
	}
	return r
}

// View implements command.Cluster.
func (n *Node) View() command.ClusterView {
	v := command.ClusterView{
		Role: n.Role(), ID: n.cluster.Load(), MasterName: n.o.MasterName, TimeoutMilli: n.o.TimeoutMilli, Self: n.id.Load(),
		DifferentSettings: *n.settings.different.Load(),
	}
	g := n.group()
	if g == nil {
		return v
	}
	v.Leader, v.Term, v.SnapshotsSent = g.Leader(), g.Term(), n.snapshotsSent.Load()
	if heard := n.heardNano.Load(); g.Leads() {
		v.CommitMicro = g.Journal.SyncLatencyMicro()
	} else if heard == 0 {
		v.HeardMilli = -1
	} else {
		v.HeardMilli = (n.o.Clock.MonoNano() - heard) / 1e6
	}
	roster, known := g.Members(), g.Peers()
	for _, m := range roster.Members {
		_, port, _ := net.SplitHostPort(m.Bus)
		bus, _ := strconv.Atoi(port)
		node := command.ClusterNode{
			ID: m.ID, Host: m.Host, Port: m.Port, TLSPort: m.TLSPort, BusPort: bus, Bus: m.Bus,
			Voter: slices.Contains(roster.Conf.GetVoters(), m.ID),
			Up:    m.ID == v.Self || known == nil && (m.ID != v.Leader || v.HeardMilli < int64(v.TimeoutMilli)),
		}
		for _, p := range known {
			if p.ID == m.ID {
				node.Up, node.Informed, node.Synced = p.Active, p.Informed && p.KeepsUp, p.Synced
			}
		}
		v.Nodes = append(v.Nodes, node)
	}
	slices.SortFunc(v.Nodes, func(a, b command.ClusterNode) int {
		if a.ID < b.ID {
			return -1
		}
		return 1
	})
	return v
}

// interrupted is peers.Options.Interrupted.
func (n *Node) interrupted(id uint64) {
	if g := n.group(); g != nil {
		g.Interrupted(id)
	}
}
