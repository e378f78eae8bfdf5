package replica

import (
	"encoding/binary"
	"slices"

	pb "go.etcd.io/raft/v3/raftpb"
)

// A deadline counts in the T of the leader that set it. If the next leader's T were ahead of that, keys
// would expire early (I10). So entries and heartbeats carry the leader's T, and a node takes this T before
// it takes the entries. A late message makes T late, which only keeps keys longer.
//
// T is at the end of the message's context, where the library never sees it. The context of ReadIndex
// cannot carry T: the library keeps it on the leader.

const timeBytes = 8

func carriesTime(m *pb.Message) bool {
	return m.GetType() == pb.MsgApp || m.GetType() == pb.MsgHeartbeat
}

// withTime adds T to a message of the leader.
func (g *Group) withTime(m *pb.Message) *pb.Message {
	if carriesTime(m) {
		m.Context = binary.LittleEndian.AppendUint64(slices.Clip(m.Context), uint64(g.o.Clock.NowMilli()))
	}
	return m
}

// followClock takes T out of a message of the leader, and follows it. g.mu is held.
func (g *Group) followClock(m *pb.Message) {
	at := len(m.Context) - timeBytes
	if !carriesTime(m) || at < 0 {
		return
	}
	t := int64(binary.LittleEndian.Uint64(m.Context[at:]))
	m.Context = m.Context[:at]
	switch term := m.GetTerm(); {
	case term < max(g.inTerm.Load(), g.followed): // from a former leader
	case term == g.followed:
		g.o.Clock.Follow(t)
	default:
		g.followed = term
		g.o.Clock.Adopt(t)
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
