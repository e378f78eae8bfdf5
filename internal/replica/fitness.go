package replica

import pb "go.etcd.io/raft/v3/raftpb"

// Fitness is what a member can do now. Each level includes those before it.
type Fitness int

const (
	Unfit    Fitness = iota // it is silent, loads, or lacks data
	CanVote                 // it may be given a vote
	CanServe                // it may answer reads, and counts as a copy
	CanLead                 // it could accept writes at once, and the cluster can rely on it when another node stops
)

// Fitness is the one rule for hand-overs, new votes, INFO and /servez. It does not look at the length of the member's
// log: a node that loads has every entry, and under load a distant node always lacks some.
func (p Peer) Fitness() Fitness {
	switch {
	case !p.Active || !p.CaughtUp:
		return Unfit
	case p.Full: // it still gets a vote, or a cluster on full disks could never form and delete keys
		return CanVote
	case !p.Voter || !p.Informed:
		return CanServe
	}
	return CanLead
}

// OwnFitness is Fitness from the facts that a follower tells its leader. It takes no lock, and is at most CanServe.
func (g *Group) OwnFitness(monoNano int64) Fitness {
	return Peer{Active: true, CaughtUp: g.hasData(monoNano), Full: g.own.SpaceErr() != nil}.Fitness()
}

// hasData is Peer.CaughtUp for this node.
func (g *Group) hasData(monoNano int64) bool { return g.CaughtUp(monoNano) && !g.Reloading() }

// leadsTooEarly tells whether m would make this node the leader while its store still loads. All writes would then wait
// for the load, although another node could run them. Such a message is dropped, which is always safe, and the node
// still votes for others. g.mu is held.
func (g *Group) leadsTooEarly(m *pb.Message) bool {
	stands := m.GetType() == pb.MsgPreVote && m.GetFrom() == g.o.ID
	isAsked := m.GetType() == pb.MsgTimeoutNow && m.GetTo() == g.o.ID // the load may have begun after the leader chose this node
	if !stands && !isAsked || g.hasData(g.o.Clock.MonoNano()) {
		return false
	}
	// Without a leader, no node counts as caught up. Then it is enough to have applied all that is known to be committed.
	return g.Reloading() || g.applier.index.Load() < g.node.BasicStatus().HardState.GetCommit()
}
