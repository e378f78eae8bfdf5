package replica

import (
	"sort"

	"github.com/hapaxkv/hapax/internal/wal/journal"
)

// Source returns the records of the store that this node has, for the audit file. Call it after Start.
func (g *Group) Source() journal.Source { return source{g} }

type source struct{ g *Group }

func (s source) ID() uint64             { return s.g.own.ID() }
func (s source) Err() error             { return s.g.own.Err() }
func (s source) Policy() journal.Policy { return s.g.own.Policy() }
func (s source) Sync() error            { return s.g.Sync() }
func (s source) LastT() int64           { return s.g.Journal.LastT() }

// Synced ends with the last entry that was applied. The consensus releases an entry for that when it is
// committed, and synced on this node too (I13).
func (s source) Synced() journal.LSN { return s.g.storage.upToEntry(s.g.applier.index.Load()) }

func (s source) FirstLSN() journal.LSN {
	s.g.storage.mu.Lock()
	defer s.g.storage.mu.Unlock()
	return s.g.storage.base.LSN + 1
}

func (s source) Last() journal.LSN { return s.g.storage.lastRecord() }

func (s source) BytesSince(lsn journal.LSN) int64 {
	if position := s.g.storage.positionOf(lsn); position > 0 {
		return s.g.own.BytesSince(position)
	}
	return 0
}

// SegmentFor knows two parts: the records that the newest snapshot has, and those after it. The end of a snapshot
// that is to repair this node divides one of them again, so that the audit file saves its position after that too.
func (s source) SegmentFor(lsn journal.LSN) uint64 {
	s.g.mu.Lock()
	defer s.g.mu.Unlock()
	part := uint64(2)
	if newest := s.g.offered; newest != nil && lsn <= newest.LSN {
		part = 1
	}
	if end := s.g.repairEnd; end != 0 && lsn > end {
		part++
	}
	return part
}

func (s source) Follow(from journal.LSN) journal.Follower {
	s.g.audited.Store(true)
	return &follower{s.g, from}
}

type follower struct {
	g    *Group
	next journal.LSN
}

func (r *follower) Read(to journal.LSN, f journal.Visit) error {
	from := r.next
	r.next = max(from, to+1)
	return r.g.Records(from, to, f)
}

func (r *follower) Close() {}

// positionOf returns the position of the entry with record lsn of the store, 0 if there is none yet. If
// that entry is not in memory, the result may be that of an earlier one.
func (s *storage) positionOf(lsn journal.LSN) journal.LSN {
	s.mu.Lock()
	defer s.mu.Unlock()
	if lsn > s.upTo || len(s.runs) == 0 {
		return 0
	}
	if n := sort.Search(len(s.recent), func(i int) bool { return s.recent[i].before >= lsn }); n > 0 {
		return s.recent[n-1].position
	}
	return s.runs[max(s.runWith(lsn), 0)].position
}
