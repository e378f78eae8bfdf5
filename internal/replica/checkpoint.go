package replica

import (
	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/tracker"
)

// A node fetches a checkpoint together with its result files. Nodes of older releases cannot, so while one is a member, all
// get a copy with all values instead. That is much larger, so the leader makes one only when another node needs it.

// setOffer makes m the newest snapshot. g.mu is held.
func (g *Group) setOffer(m *Meta) {
	if g.offered, g.demanded = m, false; !m.Checkpoint {
		g.copied = m
	}
}

// OfferCopy says that there is a file with all values for the snapshot m.
func (g *Group) OfferCopy(m Meta) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.copied == nil || g.copied.Index <= m.Index {
		g.copied, g.demanded = &m, false
	}
}

// WithdrawCopy says that the file with all values for snapshot id is gone or damaged.
func (g *Group) WithdrawCopy(id uint64) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.copied != nil && g.copied.ID == id {
		g.copied = nil
	}
}

// needsCopy tells whether some node could not use the newest snapshot as it is. g.mu is held.
func (g *Group) needsCopy() bool {
	return g.offered != nil && g.offered.Checkpoint && g.o.Host.OlderNodes()
}

// usable returns the newest snapshot that all nodes can fetch, and after which this node has the entries. It may be nil.
// g.mu is held.
func (g *Group) usable() *Meta {
	if !g.needsCopy() {
		return g.offered
	}
	if first, _ := g.storage.FirstIndex(); g.copied == nil || g.copied.Index+1 < first { // it cannot fail
		return nil
	}
	return g.copied
}

// MemberLacks tells whether this node leads, and another one does not have this entry.
func (g *Group) MemberLacks(index uint64) (lacks bool) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.node.BasicStatus().RaftState != raft.StateLeader {
		return false
	}
	g.node.WithProgress(func(id uint64, _ raft.ProgressType, p tracker.Progress) {
		lacks = lacks || id != g.o.ID && p.Match < index
	})
	return lacks
}
