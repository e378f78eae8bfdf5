package command

import (
	"net"
	"strconv"

	"github.com/hapaxkv/hapax/internal/slotmap"
)

// GroupView is a group of nodes as clients see it: a shard of a Redis Cluster. For another group, ClusterView has only
// ID, Leader, Term and Nodes.
type GroupView struct {
	ClusterView
	Slots   []slotmap.Range // those that clients are sent there for
	Silent  bool            // it does not answer the leader of this node's group
	Gone    bool            // it was forgotten. Only this node's group is shown then
	Doubted bool            // as in shard.Ownership. Only known of this node's group
	Edition uint64          // as in slotmap.Group
}

// Epoch is the config epoch of Redis. It grows with each new leader, and when the group gains or loses slots.
// valkey-glide counts a node's slots as scanned only if the epoch was the same before and after the scan.
func (g *GroupView) Epoch() uint64 { return g.Term + g.Edition }

// Works tells whether the group serves its slots, as far as this node knows.
func (g *GroupView) Works() bool { return g.Leader != 0 && !g.Silent && (!g.Leads() || g.Serving) }

// Layout returns this node's group as v has it, and then the other ones as state has them. state may be nil.
// A slot that nobody is known to serve is in none of them.
func Layout(v ClusterView, state *slotmap.State) []GroupView {
	own := GroupView{ClusterView: v}
	if state == nil {
		if !v.Joins {
			own.Slots = []slotmap.Range{slotmap.All}
		}
		return []GroupView{own}
	}
	own.Edition = state.Group(state.Self).Edition
	own.ID, own.Gone = uint64(state.Self), state.Group(state.Self).Gone
	if own.Doubted = state.Restored || state.Replaced || own.Gone || uint64(state.Consensus) != v.ID; !own.Doubted {
		own.Slots = ownSlots(state)
	}
	all := []GroupView{own}
	for _, g := range state.Peers() {
		all = append(all, GroupView{ClusterView: viewOf(&g), Slots: state.Runs.Of(g.ID), Silent: g.Silent, Edition: g.Edition})
	}
	return all
}

// ownSlots returns those that the group holds, and those that it is known to get in a moment.
func ownSlots(state *slotmap.State) []slotmap.Range {
	runs := state.Runs
	if state.Import != nil {
		runs = runs.Edit(state.Import.Slots, func(r slotmap.Run) slotmap.Run {
			r.Held = r.Owner == state.Self
			return r
		})
	}
	return runs.Held()
}

func viewOf(g *slotmap.Group) ClusterView {
	v := ClusterView{ID: uint64(g.ID), Leader: uint64(g.Contact().ID), Term: g.Term}
	for _, n := range g.Nodes {
		_, port, _ := net.SplitHostPort(n.Bus)
		busPort, _ := strconv.Atoi(port)
		v.Nodes = append(v.Nodes, ClusterNode{
			ID: uint64(n.ID), Host: n.Host, Port: n.Port, TLSPort: n.TLSPort, BusPort: busPort, Bus: n.Bus, Up: n.Up && !g.Silent,
		})
	}
	return v
}

// SlotMap returns nil unless this is a node whose group has a map of slots.
func (c *Ctx) SlotMap() *slotmap.State {
	if c.Cluster == nil || c.Tx == nil {
		return nil
	}
	return c.Tx.SlotMap()
}

// GroupStats describes a cluster with several groups, as this node knows it.
type GroupStats struct {
	Groups, Silent int64
	HeldSlots      int64 // by this group
	UnservedSlots  int64 // of all groups
	MovingSlots    int64 // from or to this group
	Leftovers      int64 // as in slotmap.Report
}

// CountGroups summarizes the report of a group that has a map of slots.
func CountGroups(v ClusterView, r slotmap.Report) *GroupStats {
	s := &GroupStats{HeldSlots: int64(slotmap.Count(r.State.Runs.Held())), UnservedSlots: slotmap.Slots, Leftovers: r.Leftovers}
	for _, g := range Layout(v, r.State) {
		if !g.Gone {
			s.Groups++
		}
		if g.Silent {
			s.Silent++
		}
		if g.Works() {
			s.UnservedSlots -= int64(slotmap.Count(g.Slots))
		}
	}
	switch {
	case r.Sending != nil:
		s.MovingSlots = int64(r.Sending.Slots.Count())
	case r.State.Given != nil:
		s.MovingSlots = int64(r.State.Given.Slots.Count())
	case r.State.Import != nil:
		s.MovingSlots = int64(r.State.Import.Slots.Count())
	}
	return s
}
