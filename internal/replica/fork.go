package replica

import (
	"errors"
	"fmt"
	"hash/crc32"

	pb "go.etcd.io/raft/v3/raftpb"
)

// The consensus relies on each node to keep what it has confirmed. A node that was started from an older copy
// of its directory has not, and may help to elect a leader that lacks committed entries. The library then
// panics, or replaces these entries without a word. So a node compares each message of a leader with its own
// log first, and stops if they cannot both be right.

var (
	// ErrOlderCopy means that this node has lost entries which the leader has.
	ErrOlderCopy = errors.New("this directory is an older copy, or its disk has lost synced writes")
	// ErrForked means that the leader lacks entries which this node has.
	ErrForked = errors.New("this node has acknowledged writes that the leader lacks")
)

// agreesWith tells whether the messages fit this node's log. If not, it ends the node before anything is changed.
func (g *Group) agreesWith(messages []*pb.Message) bool {
	for _, m := range messages {
		if t := m.GetType(); t != pb.MsgHeartbeat && t != pb.MsgApp && t != pb.MsgSnap {
			continue
		}
		terms := termsIn(m)
		g.mu.Lock()
		// A former leader may have entries that were replaced since.
		if !g.ended && m.GetTerm() >= g.inTerm.Load() {
			// Not the commit index of the library: up to that one, entries may still wait for their write.
			committed := max(g.known[g.o.ID], g.applier.index.Load())
			if err := g.storage.contradicts(m, terms, committed); err != nil {
				g.end(err)
			}
		}
		ended := g.ended
		g.mu.Unlock()
		if ended {
			return false
		}
		if len(terms) > 0 {
			g.keepTerms(terms)
		}
	}
	return true
}

// contradicts compares s with a message of the leader, and with the terms that came with it.
func (s *storage) contradicts(m *pb.Message, terms []entryID, committed uint64) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	committed = min(max(committed, s.base.Index), s.last())
	switch m.GetType() {
	case pb.MsgHeartbeat:
		if m.GetCommit() > s.last() { // the leader sends no more than this node has confirmed
			return fmt.Errorf("%w: its log ends with entry %d, but this node has confirmed entry %d", ErrOlderCopy, s.last(), m.GetCommit())
		}
	case pb.MsgSnap:
		end := m.GetSnapshot().GetMetadata()
		for _, id := range append(terms, entryID{end.GetIndex(), end.GetTerm()}) {
			if s.excludes(id, committed) {
				return forkedAt(min(id.Index, committed))
			}
		}
	case pb.MsgApp:
		if id := (entryID{m.GetIndex(), m.GetLogTerm()}); s.excludes(id, committed) || s.differs(id, m.GetRejectHint()) {
			return forkedAt(min(id.Index, s.last()))
		}
		for _, e := range m.GetEntries() {
			id := entryID{e.GetIndex(), e.GetTerm()}
			if id.Index <= s.last() && (s.excludes(id, committed) || s.differs(id, fingerprint(e))) {
				return forkedAt(id.Index)
			}
		}
	}
	return nil
}

func forkedAt(index uint64) error {
	return fmt.Errorf("%w: their logs differ at entry %d, or before it", ErrForked, index)
}

// excludes tells whether a log with entry id cannot have the committed entries of s. The terms of a log never
// decrease, so this also works for some entries that s does not have.
func (s *storage) excludes(id entryID, committed uint64) bool {
	switch {
	case id.Index < s.base.Index:
		return id.Term > s.base.Term
	case id.Index > committed:
		return id.Term < s.termAt(committed)
	}
	return id.Term != s.termAt(id.Index)
}

// differs tells whether s has other data for entry id. Then a node has voted twice, and the term had two leaders.
func (s *storage) differs(id entryID, theirs uint64) bool {
	ours := s.fingerprintOf(id)
	return ours != 0 && theirs != 0 && ours != theirs
}

// fingerprintOf returns 0 if entry id is not in memory.
func (s *storage) fingerprintOf(id entryID) uint64 {
	if len(s.recent) == 0 || id.Index < s.recent[0].index || id.Index > s.last() {
		return 0
	}
	if e := &s.recent[id.Index-s.recent[0].index]; e.term == id.Term {
		return fingerprint(e.entry)
	}
	return 0
}

// fingerprintBytes is the part of an entry that has its first LSN and T.
const fingerprintBytes = 64

// fingerprint is never 0.
func fingerprint(e *pb.Entry) uint64 {
	data := e.GetData()
	return 1<<32 | uint64(crc32.ChecksumIEEE(data[:min(len(data), fingerprintBytes)]))
}

// withHistory adds what contradicts needs to a message of the leader. It uses fields that the library ignores in
// these messages. g.mu is held.
func (g *Group) withHistory(m *pb.Message) *pb.Message {
	switch m.GetType() {
	case pb.MsgApp:
		g.storage.mu.Lock()
		before := g.storage.fingerprintOf(entryID{m.GetIndex(), m.GetLogTerm()})
		g.storage.mu.Unlock()
		m.RejectHint = &before
	case pb.MsgSnap:
		m.Context = appendTerms(nil, g.terms.all())
	}
	return m
}

// termsIn returns the terms that came with the offer of a snapshot.
func termsIn(m *pb.Message) []entryID {
	if m.GetType() != pb.MsgSnap {
		return nil
	}
	return decodeTerms(m.GetContext())
}
