package resultset

import (
	"cmp"
	"maps"
	"slices"
)

// Which files are worth copying. live is the length of the live records in each file, as shard.Store.LiveBytes returns it.

const (
	// A file is sparse if less than this part of it is alive. So a record is copied a third of a time on average, at most.
	SparseDivisor = 4
	// Small files are merged if there are many. They come from rare records that live much longer than the others.
	smallFileBytes = 1 << 20
	MostSmallFiles = 32
)

// ToCopy returns the files whose records a checkpoint should move, as far as roomBytes is enough for the copies. The emptiest
// files come first. It includes the stale ones, and with merge small ones if there are many.
func (s *Set) ToCopy(live map[uint32]int64, stale map[uint32]bool, merge bool, roomBytes int64) map[uint32]bool {
	files, small := s.All(), 0
	for id := range live {
		if files[id].SizeBytes < smallFileBytes {
			small++
		}
	}
	share := func(id uint32) float64 { return float64(live[id]) / float64(files[id].ValueBytes) }
	ids := slices.SortedFunc(maps.Keys(live), func(a, b uint32) int { return cmp.Or(cmp.Compare(share(a), share(b)), cmp.Compare(a, b)) })
	copied := map[uint32]bool{}
	for _, id := range ids {
		sparse := live[id] < files[id].ValueBytes/SparseDivisor
		merged := merge && small > MostSmallFiles && files[id].SizeBytes < smallFileBytes
		if (sparse || merged || stale[id]) && live[id] <= roomBytes {
			copied[id] = true
			roomBytes -= live[id]
		}
	}
	return copied
}

// WithDeadRecords returns the files that a purge must replace, because they have a record that was erased, deleted or has
// expired. A file that is still being written counts too, because its contents are not known yet.
func (s *Set) WithDeadRecords(live map[uint32]int64) (map[uint32]bool, error) {
	ids, err := s.List()
	files, found := s.All(), map[uint32]bool{}
	for _, id := range ids {
		if file, known := files[id]; !known || live[id] < file.ValueBytes {
			found[id] = true
		}
	}
	return found, err
}
