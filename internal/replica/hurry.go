package replica

import (
	"sync/atomic"

	pb "go.etcd.io/raft/v3/raftpb"

	"github.com/hapaxkv/hapax/internal/wal/journal"
)

// A follower learns that an entry is committed only with the next message of the leader, up to a tick later
// (onlyCommits). The leader learns what a follower has applied only with the answer to a heartbeat. That is
// too late for WAIT, and for a published message that must not overtake a write. So heartbeats and their
// answers also name the last record that somebody waits for. Until a follower has that record, both sides
// send their news at once. Other writes cost no further message.
//
// The numbers are in fields that the library ignores in these messages.

// hurry is what the nodes have told each other about that. Group.mu guards all but awaited.
type hurry struct {
	awaited  atomic.Uint64          // a committed record, so every later leader has it too
	told     uint64                 // awaited, as the other side knows it
	reported uint64                 // the last record of this node's store, as the leader knows it
	applied  map[uint64]journal.LSN // the same of the followers
}

// Hurry makes the committed record lsn reach the stores of the followers soon. It does not wait.
func (g *Group) Hurry(lsn journal.LSN) {
	if g.hurry.raise(uint64(lsn)) {
		g.ring()
	}
}

func (h *hurry) raise(lsn uint64) bool {
	for old := h.awaited.Load(); old < lsn; old = h.awaited.Load() {
		if h.awaited.CompareAndSwap(old, lsn) {
			return true
		}
	}
	return false
}

// Applied returns the last record that reads on member p see, as far as the leader knows.
func (g *Group) Applied(p Peer) journal.LSN {
	g.mu.Lock()
	defer g.mu.Unlock()
	if lsn, tells := g.hurry.applied[p.ID]; tells {
		return min(lsn, p.Synced)
	}
	return p.Synced
}

// hurries tells whether somebody waits for a record that the store of follower id lacks. g.mu is held.
func (g *Group) hurries(id uint64) bool {
	lsn, tells := g.hurry.applied[id]
	return tells && uint64(lsn) < g.hurry.awaited.Load()
}

// tellNews sends a heartbeat, or an answer to one, if the other side should not wait for the next tick. It
// returns out with that answer. g.mu is held.
func (g *Group) tellNews(out []*pb.Message) []*pb.Message {
	h := &g.hurry
	awaited := h.awaited.Load()
	news := h.told < awaited
	h.told = awaited
	if g.leads.Load() {
		if news {
			g.renewLease()
		}
		return out
	}
	arrived := h.reported < awaited && awaited <= uint64(g.Journal.Durable())
	if leader, term := g.Leader(), g.Term(); (news || arrived) && leader != 0 && leader != g.o.ID {
		m := &pb.Message{Type: pb.MsgHeartbeatResp.Enum(), From: &g.o.ID, To: &leader, Term: &term}
		out = append(out, g.withHurry(g.withKnown(m)))
	}
	return out
}

// withHurry adds the numbers to a heartbeat or its answer. g.mu is held.
func (g *Group) withHurry(m *pb.Message) *pb.Message {
	switch m.GetType() {
	case pb.MsgHeartbeatResp:
		g.hurry.reported = uint64(g.Journal.Durable())
		m.Index = new(g.hurry.reported)
		fallthrough
	case pb.MsgHeartbeat:
		m.RejectHint = new(g.hurry.awaited.Load())
	}
	return m
}

// takeHurry reads them. g.mu is held.
func (g *Group) takeHurry(m *pb.Message) {
	h := &g.hurry
	switch m.GetType() {
	case pb.MsgHeartbeat:
		h.raise(m.GetRejectHint())
		h.told = max(h.told, m.GetRejectHint())
	case pb.MsgHeartbeatResp:
		h.raise(m.GetRejectHint())
		if m.Index == nil {
			delete(h.applied, m.GetFrom())
		} else {
			h.applied[m.GetFrom()] = journal.LSN(m.GetIndex())
		}
	}
}
