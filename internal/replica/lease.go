package replica

import (
	"encoding/binary"

	pb "go.etcd.io/raft/v3/raftpb"
)

// A leader answers reads only while no other node can have become the leader. Once a tick it asks
// all nodes whether it still leads. When a majority has confirmed, none of these votes for
// another node until electionTicks after the question. So the lease ends a little earlier. Three
// rules make this safe: ticks come from the monotonic clock, a node that has restarted does not vote
// for electionTicks, and the lease ends before leadership is handed over.

// LeaseTicks is how long a lease lasts.
const LeaseTicks = leaseTicks

// RenewLease asks the others between two ticks.
func (g *Group) RenewLease() { g.drive(g.renewLease) }

// renewLease asks the others. The question has its own time, so that no two are the same.
func (g *Group) renewLease() {
	if !g.leads.Load() {
		return
	}
	g.askedNano = max(g.askedNano+1, g.o.Clock.MonoNano())
	g.node.ReadIndex(binary.LittleEndian.AppendUint64(nil, uint64(g.askedNano)))
}

// confirmLease is called when a majority has answered the question.
func (g *Group) confirmLease(question []byte) {
	if g.leads.Load() && g.handsOver == nil {
		askedNano := int64(binary.LittleEndian.Uint64(question))
		g.pursuit.reached.Store(askedNano)
		g.leaseUntil.Store(askedNano + leaseTicks*g.o.TickNano)
		g.Journal.tell()
	}
}

// Leads tells whether this node has everything that was decided, and decides what comes next.
func (g *Group) Leads() bool { return g.leads.Load() }

// Leased tells whether no other node can have become the leader at this time of the monotonic
// clock.
func (g *Group) Leased(monoNano int64) bool { return monoNano < g.leaseUntil.Load() }

// Leader returns the node that leads, 0 if none is known. Term grows with each leader.
func (g *Group) Leader() uint64 { return g.leader.Load() }
func (g *Group) Term() uint64   { return g.inTerm.Load() }

// HandOver makes the member to the leader. The result tells whether it became that. Until then,
// nothing is decided here. Everything must be durable, and nothing may be appended.
func (g *Group) HandOver(to uint64) <-chan bool {
	over := make(chan bool, 1)
	g.drive(func() {
		if !g.leads.Load() {
			over <- true
			return
		}
		g.handsOver = over
		g.leaseUntil.Store(0)
		g.node.TransferLeader(to)
	})
	return over
}

// giveUpHandOver is called when the other node has not taken over in time. It may still do so, and the others
// would vote for it at once, in the middle of a lease. So this node hands over to itself, in a later term.
// That voids the request. g.mu is held.
func (g *Group) giveUpHandOver() {
	g.endHandOver(false)
	term := g.term + 1
	_ = g.node.Step(&pb.Message{Type: pb.MsgTimeoutNow.Enum(), From: &g.o.ID, To: &g.o.ID, Term: &term}) // as in Receive
}

// endHandOver tells the caller of HandOver what came of it. g.mu is held.
func (g *Group) endHandOver(handed bool) {
	if g.handsOver != nil {
		g.handsOver <- handed
		g.handsOver = nil
	}
}
