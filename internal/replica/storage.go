package replica

import (
	"fmt"
	"slices"
	"sort"
	"sync"

	"go.etcd.io/raft/v3"
	pb "go.etcd.io/raft/v3/raftpb"

	"github.com/hapaxkv/hapax/internal/wal"
	"github.com/hapaxkv/hapax/internal/wal/journal"
	"github.com/hapaxkv/hapax/internal/wal/op"
)

// storage has the entries after a snapshot. The newest ones are in memory, the others are read
// from the node's own log. It implements raft.Storage.
type storage struct {
	own       *ownLog
	keepBytes int64 // how much stays in memory at most
	offer     func() (*pb.Snapshot, error)
	readErr   error // why the consensus could not read an entry. Protected by Group.mu

	// Set at a start.
	state *pb.HardState
	conf  *pb.ConfState

	mu          sync.Mutex
	base        Point    // the last entry that only a snapshot has
	runs        []place  // ascending; every entry is found from the one before it
	recent      []stored // the newest entries, ascending without gaps
	recentBytes int64
	runBytes    int64       // of the entries in the last run
	spareBefore uint64      // nobody is likely to read earlier entries
	upTo        journal.LSN // the last record of the store in all entries
	committed   uint64      // the last entry that is known to be committed and synced
	change      uint64      // the last entry that changes the members. It may have been replaced since
	disk        diskReader
}

// Point is an entry of the shared log: the state of the store after it.
type Point struct {
	Index uint64      `json:"index"`
	Term  uint64      `json:"term"`
	LSN   journal.LSN `json:"lsn"` // the last record of the store up to here
}

// place says where an entry is.
type place struct {
	index, term uint64
	position    journal.LSN // of its record in the node's own log
	before      journal.LSN // the last record of the store in earlier entries
}

// stored is an entry in memory.
type stored struct {
	place
	entry *pb.Entry
}

const (
	// To find an entry on disk, at most so much is read before it.
	runEntries   = 256
	mostRunBytes = 2 << 20

	entryBytes = 192 // what an entry takes in memory besides its data. On disk it takes less
)

// begin makes s continue after p. conf has the members at that time.
func (s *storage) begin(p Point, conf *pb.ConfState) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.base, s.conf, s.upTo = p, conf, p.LSN
	s.runs, s.recent, s.recentBytes, s.committed, s.spareBefore = nil, nil, 0, p.Index, 0
	s.disk.close()
}

// replay takes a record of the node's own log, at a start.
func (s *storage) replay(position journal.LSN, payload []byte) error {
	var r op.Raft
	if err := op.DecodeRaft(payload, &r); err != nil {
		return err
	}
	if r.Code == op.RaftState {
		s.state = &pb.HardState{Term: &r.Term, Vote: &r.Vote, Commit: &r.Commit}
		s.commit(r.Commit)
		s.needFrom(r.Commit) // the applier reads the older entries from disk, so a start does not fill the backlog
		return nil
	}
	if r.Index <= s.base.Index {
		return nil // the snapshot has it
	}
	if r.Index > s.last()+1 {
		return fmt.Errorf("entry %d comes after entry %d", r.Index, s.last())
	}
	r.Data = slices.Clone(r.Data)
	return s.add([]*pb.Entry{entryOf(&r)}, position)
}

func entryOf(r *op.Raft) *pb.Entry {
	return &pb.Entry{Term: &r.Term, Index: &r.Index, Type: pb.EntryType(r.Type).Enum(), Data: r.Data}
}

// add takes entries that are on disk, the first one at this position. They replace those with the
// same index, and all after them.
func (s *storage) add(entries []*pb.Entry, position journal.LSN) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.truncate(entries[0].GetIndex())
	for _, e := range entries {
		at := stored{place{e.GetIndex(), e.GetTerm(), position, s.upTo}, e}
		if n := len(s.runs); n == 0 || s.runs[n-1].term != at.term || at.index >= s.runs[n-1].index+runEntries || s.runBytes >= mostRunBytes {
			s.runs, s.runBytes = append(s.runs, at.place), 0
		}
		s.runBytes += at.bytes()
		upTo, err := at.upTo()
		if err != nil {
			return err
		}
		s.upTo = upTo
		s.recent = append(s.recent, at)
		if e.GetType() != pb.EntryNormal {
			s.change = at.index
		}
		s.recentBytes += at.bytes()
		position++
	}
	return nil
}

func (s *stored) bytes() int64 { return int64(len(s.entry.GetData())) + entryBytes }

// upTo returns the last record of the store up to the end of this entry.
func (s *stored) upTo() (journal.LSN, error) {
	if !holdsRecords(s.entry) {
		return s.before, nil
	}
	e, err := wal.DecodeEntry(s.entry.GetData())
	if err != nil {
		return 0, fmt.Errorf("entry %d: %w", s.index, err)
	}
	return e.Last(), nil
}

// holdsRecords tells whether e has records of the store. Other entries change the members, or
// begin a term.
func holdsRecords(e *pb.Entry) bool {
	return e.GetType() == pb.EntryNormal && len(e.GetData()) > 0
}

// truncate removes entry index and all after it.
func (s *storage) truncate(index uint64) {
	for n := len(s.recent) - 1; n >= 0 && s.recent[n].index >= index; n-- {
		s.upTo = s.recent[n].before
		s.recentBytes -= s.recent[n].bytes()
		s.recent[n] = stored{}
		s.recent = s.recent[:n]
	}
	for n := len(s.runs) - 1; n >= 0 && s.runs[n].index >= index; n-- {
		s.runs = s.runs[:n]
	}
}

// changesMembers tells whether one of the entries after+1 to to may change the members.
func (s *storage) changesMembers(after, to uint64) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return after < s.change && s.change <= to
}

// commit tells that the entries up to index cannot be replaced any more, and are synced. Only then may they leave memory.
func (s *storage) commit(index uint64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.committed = max(s.committed, index)
	s.forget()
}

// needFrom tells that nobody waits for the entries before index. The run before its own stays in memory all
// the same: this node may become the leader of one that lags a little.
func (s *storage) needFrom(index uint64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.spareBefore = 0
	if run := s.runOf(index); run > 0 {
		s.spareBefore = s.runs[run-1].index
	}
	s.forget()
}

// forget removes the oldest entries from memory. The last committed one and those after it stay.
func (s *storage) forget() {
	n := 0
	for ; n < len(s.recent) && s.recent[n].index < s.committed; n++ {
		if s.recentBytes <= s.keepBytes && s.recent[n].index >= s.spareBefore {
			break
		}
		s.recentBytes -= s.recent[n].bytes()
		s.recent[n] = stored{}
	}
	s.recent = s.recent[n:] // append moves the others when it needs space
}

func (s *storage) last() uint64 {
	if n := len(s.recent); n > 0 {
		return s.recent[n-1].index
	}
	return s.base.Index
}

// termAt returns the term of an entry from base to last.
func (s *storage) termAt(index uint64) uint64 {
	if index == s.base.Index {
		return s.base.Term
	}
	return s.runs[s.runOf(index)].term
}

// runOf returns the run that entry index is in.
func (s *storage) runOf(index uint64) int {
	return sort.Search(len(s.runs), func(i int) bool { return s.runs[i].index > index }) - 1
}

// read returns entries from lo on, before hi. It stops after maxBytes, and where memory begins, but
// returns at least one.
func (s *storage) read(lo, hi uint64, maxBytes uint64) ([]stored, error) {
	if len(s.recent) == 0 || lo < s.recent[0].index {
		if len(s.recent) > 0 {
			hi = min(hi, s.recent[0].index)
		}
		return s.disk.read(s, lo, hi, maxBytes)
	}
	first := int(lo - s.recent[0].index)
	n, size := 0, uint64(0)
	for _, e := range s.recent[first : first+int(hi-lo)] {
		if size += uint64(len(e.entry.GetData())); n > 0 && size > maxBytes {
			break
		}
		n++
	}
	return s.recent[first : first+n], nil
}

// positionAfter returns the position of the entry after p in the node's own log, 0 if there is
// none.
func (s *storage) positionAfter(p Point) (journal.LSN, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if p.Index >= s.last() || p.Index < s.base.Index { // a snapshot of another node has replaced it
		return 0, nil
	}
	next, err := s.read(p.Index+1, p.Index+2, 0)
	if err != nil {
		return 0, err
	}
	return next[0].position, nil
}

// release makes s forget the entries up to p, which a snapshot has. The node's own log must still
// have the entry after p.
func (s *storage) release(p Point) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if p.Index <= s.base.Index {
		return nil
	}
	var runs []place
	if p.Index < s.last() {
		next, err := s.read(p.Index+1, p.Index+2, 0)
		if err != nil {
			return err
		}
		runs = append(runs, next[0].place)
		runs = append(runs, s.runs[s.runOf(p.Index+1)+1:]...)
	}
	s.runs, s.base = runs, p
	s.disk.close() // its segment may be removed now, and would keep its data and its space while it is open
	n := 0
	for ; n < len(s.recent) && s.recent[n].index <= p.Index; n++ {
		s.recentBytes -= s.recent[n].bytes()
	}
	s.recent = slices.Clone(s.recent[n:])
	return nil
}

// upToEntry returns the last record of the store in the entries up to index. If these are not in
// memory any more, it may be an earlier record.
func (s *storage) upToEntry(index uint64) journal.LSN {
	s.mu.Lock()
	defer s.mu.Unlock()
	switch {
	case index < s.base.Index, index > s.last():
		return 0
	case index == s.last():
		return s.upTo
	case index == s.base.Index:
		return s.base.LSN
	case len(s.recent) == 0 || index < s.recent[0].index:
		return s.runs[s.runOf(index)].before
	}
	return s.recent[index-s.recent[0].index+1].before
}

// lastRecord returns the last record of the store in all entries.
func (s *storage) lastRecord() journal.LSN {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.upTo
}

// runWith returns the run that has record lsn of the store, -1 if it is older than all.
func (s *storage) runWith(lsn journal.LSN) int {
	return sort.Search(len(s.runs), func(i int) bool { return s.runs[i].before >= lsn }) - 1
}

// holding returns the first entry that may have record lsn of the store.
func (s *storage) holding(lsn journal.LSN) uint64 {
	s.mu.Lock()
	defer s.mu.Unlock()
	run := s.runWith(lsn)
	if run < 0 {
		return s.base.Index + 1
	}
	return s.runs[run].index
}

// each passes the records from..to of the store to f.
func (s *storage) each(from, to journal.LSN, f func(lsn journal.LSN, tMilli int64, payload []byte) error) error {
	for index := s.holding(from); from <= to; {
		entries, err := s.some(index)
		if err != nil {
			return err
		}
		index += uint64(len(entries))
		for i := range entries {
			if !holdsRecords(entries[i].entry) {
				continue
			}
			e, err := wal.DecodeEntry(entries[i].entry.GetData())
			if err != nil {
				return fmt.Errorf("entry %d: %w", entries[i].index, err)
			}
			if e.Last() < from {
				continue
			}
			err = e.Each(func(lsn journal.LSN, tMilli int64, payload []byte) error {
				if lsn != from || lsn > to {
					return nil
				}
				from++
				return f(lsn, tMilli, payload)
			})
			if err != nil {
				return err
			}
		}
	}
	return nil
}

// pointAfter returns the last entry without records behind record lsn of the store. It goes up to
// entry limit, unless lsn is in a later one.
func (s *storage) pointAfter(lsn journal.LSN, limit uint64) (Point, error) {
	s.mu.Lock()
	p, last := s.base, s.last()
	s.mu.Unlock()
	for index := max(s.holding(lsn), p.Index+1); index <= last; {
		entries, err := s.some(index)
		if err != nil {
			return p, err
		}
		for i := range entries {
			e := &entries[i]
			if p.LSN >= lsn && (holdsRecords(e.entry) || e.index > limit) {
				return p, nil
			}
			upTo, err := e.upTo()
			if err != nil {
				return p, err
			}
			p = Point{e.index, e.term, upTo}
		}
		index += uint64(len(entries))
	}
	if p.LSN < lsn {
		return p, fmt.Errorf("record %d is not in the shared log", lsn)
	}
	return p, nil
}

// readBytes is how much is read from the shared log at a time.
const readBytes = 4 << 20

// some returns some entries from index on. They stay valid when others are added.
func (s *storage) some(index uint64) ([]stored, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if index <= s.base.Index || index > s.last() {
		return nil, fmt.Errorf("entry %d is not stored: there are entries %d to %d", index, s.base.Index+1, s.last())
	}
	entries, err := s.read(index, s.last()+1, readBytes)
	return slices.Clone(entries), err
}

// InitialState implements raft.Storage.
func (s *storage) InitialState() (*pb.HardState, *pb.ConfState, error) { return s.state, s.conf, nil }

// Entries implements raft.Storage.
func (s *storage) Entries(lo, hi, maxBytes uint64) ([]*pb.Entry, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	switch {
	case lo <= s.base.Index:
		return nil, raft.ErrCompacted
	case hi > s.last()+1:
		return nil, raft.ErrUnavailable
	}
	found, err := s.read(lo, hi, maxBytes)
	if err != nil {
		s.readErr = err
		return nil, err
	}
	out := make([]*pb.Entry, len(found))
	for i := range found {
		out[i] = found[i].entry
	}
	return out, nil
}

// Term implements raft.Storage.
func (s *storage) Term(index uint64) (uint64, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	switch {
	case index < s.base.Index:
		return 0, raft.ErrCompacted
	case index > s.last():
		return 0, raft.ErrUnavailable
	}
	return s.termAt(index), nil
}

// FirstIndex implements raft.Storage.
func (s *storage) FirstIndex() (uint64, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.base.Index + 1, nil
}

// LastIndex implements raft.Storage.
func (s *storage) LastIndex() (uint64, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.last(), nil
}

// Snapshot implements raft.Storage.
func (s *storage) Snapshot() (*pb.Snapshot, error) { return s.offer() }
