package resultset

import (
	"maps"
	"slices"
)

// reopenMilli is the time between two attempts to fill the places that errors have freed.
const reopenMilli = 1000

// KeepOpenFromNow is the first KeepNewestOpen. Earlier calls do nothing, because a load that fails may move the files aside.
// liveBytes is shard.Store.LiveBytes.
func (s *Set) KeepOpenFromNow(liveBytes func() map[uint32]int64) {
	s.opening.Lock()
	s.liveBytes = liveBytes
	s.opening.Unlock()
	s.KeepNewestOpen()
}

// KeepNewestOpen gives the descriptors to the newest files that keys refer to, or soon will, because a rescue can read only
// open files. Call it when files have come or gone. It locks the shards, one after the other.
func (s *Set) KeepNewestOpen() {
	s.opening.Lock()
	defer s.opening.Unlock()
	if s.liveBytes == nil {
		return
	}
	ids := s.Unsealed() // first, because a file may get its keys and be sealed between the two looks
	ids = slices.AppendSeq(ids, maps.Keys(s.liveBytes()))
	damaged := s.DamagedFiles() // they stay closed, so that the next read sees a good copy that was put in their place
	s.OpenNewest(slices.DeleteFunc(ids, func(id uint32) bool { return slices.Contains(damaged, id) }))
}

// Reopen is KeepNewestOpen for the files that an error has closed. One goroutine at a time may call it.
func (s *Set) Reopen(nowMilli int64) {
	if nowMilli >= s.reopenedMilli+reopenMilli && s.HasFreePlace() {
		s.reopenedMilli = nowMilli
		s.KeepNewestOpen()
	}
}

// isReplaceable is for results.Dir.ReplaceIf. If somebody removes a file while it grows, its records are copied through
// its descriptor.
func (s *Set) isReplaceable(id uint32) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return !s.unsealed[id] && !s.displaced[id]
}
