package replica

import (
	"encoding/binary"
	"slices"

	pb "go.etcd.io/raft/v3/raftpb"
)

// A deadline counts in the T of the leader that set it. If the next leader's T were ahead of that, keys
// would expire early (I10). So entries and heartbeats carry the leader's T, and a node takes this T before
// it takes the entries. A late message makes T late, which only keeps keys longer.
// The context of ReadIndex cannot carry T: the library keeps it on the leader.

// attach adds a number to the context of m. detach removes the last one, before the library sees m.
func attach(m *pb.Message, n uint64) {
	m.Context = binary.LittleEndian.AppendUint64(slices.Clip(m.Context), n)
}

func detach(m *pb.Message) (n uint64, ok bool) {
	at := len(m.Context) - 8
	if at < 0 {
		return 0, false
	}
	n, m.Context = binary.LittleEndian.Uint64(m.Context[at:]), m.Context[:at]
	return n, true
}

func carriesTime(m *pb.Message) bool {
	return m.GetType() == pb.MsgApp || m.GetType() == pb.MsgHeartbeat || m.GetType() == pb.MsgTimeoutNow
}

// withTime adds T to a message of the leader.
func (g *Group) withTime(m *pb.Message) *pb.Message {
	if carriesTime(m) {
		attach(m, uint64(g.o.Clock.NowMilli()))
	}
	return m
}

// followClock takes T out of a message of the leader, and follows it. g.mu is held.
func (g *Group) followClock(m *pb.Message) {
	if !carriesTime(m) {
		return
	}
	t, ok := detach(m)
	switch term := m.GetTerm(); {
	case !ok, term < max(g.inTerm.Load(), g.followed): // from a former leader
	case term == g.followed:
		g.o.Clock.Follow(int64(t))
	default:
		g.followed = term
		g.o.Clock.Adopt(int64(t))
	}
}

// BeginAt sets T after a start, before the first Tick. If a leader was heard already, its T stays.
func (g *Group) BeginAt(tMilli int64) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.followed == 0 {
		g.o.Clock.Adopt(tMilli)
	}
}
