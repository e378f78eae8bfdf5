package resultset

import (
	"maps"
	"slices"
)

// A hurried file has mostly records with the quick compression, which live long enough to be worth a better one. A quiet
// server copies such files. Each gets one attempt, so the copying ends whatever fails. A restart forgets them.

// worthCompressingMilli is how long a record must still live.
const worthCompressingMilli = 3600 * 1000

// HurriedBytes returns the size of the hurried files.
func (s *Set) HurriedBytes() (sizeBytes int64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for id := range s.hurried {
		sizeBytes += s.known[id].SizeBytes
	}
	return sizeBytes
}

// TakeHurried returns hurried files that have at most this many records together. They no longer count as hurried, and
// neither do files that are too large by themselves.
func (s *Set) TakeHurried(mostRecords int64) map[uint32]bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	maps.DeleteFunc(s.hurried, func(_ uint32, records int64) bool { return records > mostRecords })
	taken := map[uint32]bool{}
	for _, id := range slices.Sorted(maps.Keys(s.hurried)) {
		if s.hurried[id] <= mostRecords {
			taken[id], mostRecords = true, mostRecords-s.hurried[id]
			delete(s.hurried, id)
		}
	}
	return taken
}

func (s *Set) noteHurried(id uint32, records int64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.hurried[id] = records
}
