package replica

import pb "go.etcd.io/raft/v3/raftpb"

// The leader decides which writes a full disk refuses. So the others use the reserve of their logs for all that it
// sends: a delete needs a majority too. A node that has no room even there ignores all messages until it has.
// Then the others see it as down. If it went on answering, a leader that needs it would keep its lease, and
// let all clients wait.

// promisesBytes is the room that entries leave for some votes, which cannot be refused.
const promisesBytes = 1 << 10

// hasRoomFor reports whether the disk can take the entries in messages, and those that it could not take before.
func (g *Group) hasRoomFor(messages []*pb.Message) bool {
	lacked := g.lacksBytes.Load()
	need := max(entriesBytes(messages...), lacked)
	if need == 0 {
		return true
	}
	err := g.own.MayAppend(need + g.unwrittenBytes.Load() + promisesBytes)
	switch {
	case err != nil && g.lacksBytes.CompareAndSwap(0, need):
		g.o.Logf("This node takes no part in the cluster until its disk has room: %v", err)
	case err == nil && lacked > 0 && g.lacksBytes.CompareAndSwap(lacked, 0):
		g.o.Logf("This node has room again, and takes part in the cluster")
	}
	return err == nil
}

// entriesBytes is the most that the entries of these messages take on disk.
func entriesBytes(messages ...*pb.Message) (size int64) {
	for _, m := range messages {
		for _, e := range m.GetEntries() {
			size += int64(len(e.GetData())) + entryBytes
		}
	}
	return size
}
