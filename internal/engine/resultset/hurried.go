package resultset

import "maps"

// A hurried file has mostly records with the quick compression, which live long enough to be worth a better one. A quiet
// server copies such files. Each gets one attempt, so the copying ends whatever fails. A restart forgets them.

// worthCompressingMilli is how long a record must still live.
const worthCompressingMilli = 3600 * 1000

// Hurried returns the hurried files, and their size.
func (s *Set) Hurried() (files map[uint32]bool, sizeBytes int64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for id := range s.hurried {
		sizeBytes += s.known[id].SizeBytes
	}
	return maps.Clone(s.hurried), sizeBytes
}

// Recompressed ends the attempt for these files. live is shard.Store.LiveBytes.
func (s *Set) Recompressed(files map[uint32]bool, live map[uint32]int64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for id := range files {
		delete(s.hurried, id)
		if _, known := s.known[id]; known && live[id] == 0 {
			s.replaced[id] = true
		}
	}
}

// HasReplaced tells whether recompressed files wait for the checkpoints that remove them.
func (s *Set) HasReplaced() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return len(s.replaced) > 0
}
