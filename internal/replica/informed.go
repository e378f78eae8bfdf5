package replica

import pb "go.etcd.io/raft/v3/raftpb"

// A change of the members counts on a node only when that node knows that it is committed. If the leader is
// lost before, the others go by the old members, of which they may be no majority. So they tell the leader
// what they know, and only then does it report that a node may fail.

// withKnown adds an index to the answer to a heartbeat. This node knows all changes of the members up to that
// entry, and will still know them after a power cut. It also adds whether this node is behind. g.mu is held.
func (g *Group) withKnown(m *pb.Message) *pb.Message {
	if m.GetType() == pb.MsgHeartbeatResp {
		attach(m, g.known[g.o.ID])
		g.tellBehind(m)
	}
	return m
}

// takeKnown takes that number out again. g.mu is held.
func (g *Group) takeKnown(m *pb.Message) {
	if m.GetType() == pb.MsgHeartbeatResp {
		index, _ := detach(m)
		g.noteKnown(m.GetFrom(), index)
	}
}

// noteKnown notes that node id knows the members up to entry index. g.mu is held.
func (g *Group) noteKnown(id, index uint64) { g.known[id] = max(g.known[id], index) }
