package replica

import (
	"sync/atomic"

	pb "go.etcd.io/raft/v3/raftpb"

	"github.com/hapaxkv/hapax/internal/shard"
)

// A follower that hears the leader may still lack much, or everything. It must not answer reads then, or
// report that it is ready. The library's heartbeat does not tell it so, because its commit index is never
// more than the follower has. So the leader adds the true one.

// pursuit is how far a follower is behind.
type pursuit struct {
	index   uint64       // was committed at nano. Both are protected by Group.mu
	nano    int64        // monotonic
	reached atomic.Int64 // the store has all that was committed at this time; 0 if none is known
}

// withCommit adds the commit index to a heartbeat. g.mu is held.
func (g *Group) withCommit(m *pb.Message) *pb.Message {
	if m.GetType() == pb.MsgHeartbeat {
		attach(m, g.node.BasicStatus().HardState.GetCommit())
	}
	return m
}

// pursue takes the commit index out of a heartbeat. Under load the store never has the newest entry, so the
// goal stays the same until it is reached. g.mu is held.
func (g *Group) pursue(m *pb.Message) {
	if m.GetType() != pb.MsgHeartbeat {
		return
	}
	commit, ok := detach(m)
	p, applied := &g.pursuit, g.applier.index.Load()
	if !ok || m.GetTerm() < g.inTerm.Load() || applied < p.index {
		return
	}
	reached := p.nano
	if p.index, p.nano = commit, g.o.Clock.MonoNano(); applied >= commit {
		reached = p.nano
	}
	p.reached.Store(max(p.reached.Load(), reached))
}

// CaughtUp tells whether the store has all that was committed electionTicks before this time of the monotonic
// clock.
func (g *Group) CaughtUp(monoNano int64) bool {
	reached := g.pursuit.reached.Load()
	return reached != 0 && monoNano-reached < electionTicks*g.o.TickNano
}

// RecentMark tells whether the time at which a follower answers reads is near the true one. It is not
// after a start, or while a script keeps the leader busy. With hz 1, marks can be two seconds apart.
func (g *Group) RecentMark() bool {
	return g.o.Clock.NowMilli()-g.o.Store.MarkedMilli() < 2*shard.MarkMilli+electionTicks*g.o.TickNano/1e6
}
