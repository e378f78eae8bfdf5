package resultset

import (
	"cmp"
	"maps"
	"slices"

	"github.com/hapaxkv/hapax/internal/snapshot/results"
)

// Which files are worth copying. live is the length of the live records in each file, as shard.Store.LiveBytes returns it.

const (
	// A file is sparse if less than this part of it is alive. So a record is copied a third of a time on average, at most.
	SparseDivisor = 4
	// Small files are merged if there are many. They come from rare records that live much longer than the others.
	smallFileBytes = 1 << 20
	MostSmallFiles = 32
	// The old files stay until two checkpoints have ended. So one round copies at most this much, or an eighth of all files.
	leastRoundBytes = 512 << 20
)

// CopyBytes returns about how much disk space the copy of a file needs whose live records have liveBytes. These may be
// the ones that compress worst, and may get the quick compression. But they need little more than the whole file.
func CopyBytes(file results.Info, liveBytes int64) int64 {
	shareBytes := int64(float64(file.SizeBytes) * float64(liveBytes) / float64(max(file.ValueBytes, 1))) // keys take space too
	return min(max(liveBytes, shareBytes), file.SizeBytes/2*3)
}

// Limits says how much disk space copies may take.
type Limits struct {
	SparseBytes int64 // all copies together, if the last one is of a sparse file, and so frees more than it takes
	OtherBytes  int64 // the same for other files
}

// ToCopy returns the files whose records should move, as far as the copies fit. The emptiest files come
// first. It includes the wanted ones, and with merge small ones if there are many.
func (s *Set) ToCopy(live map[uint32]int64, wanted map[uint32]bool, merge bool, limits Limits) map[uint32]bool {
	files, small := s.All(), 0
	for id := range live {
		if files[id].SizeBytes < smallFileBytes {
			small++
		}
	}
	share := func(id uint32) float64 { return float64(live[id]) / float64(files[id].ValueBytes) }
	ids := slices.SortedFunc(maps.Keys(live), func(a, b uint32) int { return cmp.Or(cmp.Compare(share(a), share(b)), cmp.Compare(a, b)) })
	sizeBytes, _ := s.Totals()
	copied, takenBytes, roundBytes, damaged := map[uint32]bool{}, int64(0), max(leastRoundBytes, sizeBytes/8), s.DamagedFiles()
	for _, id := range ids {
		sparse := live[id] < files[id].ValueBytes/SparseDivisor
		merged := merge && small > MostSmallFiles && files[id].SizeBytes < smallFileBytes
		allBytes := takenBytes + CopyBytes(files[id], live[id])
		if !(sparse && allBytes <= limits.SparseBytes || (merged || wanted[id]) && allBytes <= limits.OtherBytes) {
			continue
		}
		if slices.Contains(damaged, id) { // its copy may never succeed, so it must not keep the others from their turn
			roundBytes += allBytes - takenBytes
		}
		if allBytes <= roundBytes {
			copied[id], takenBytes = true, allBytes
		}
	}
	return copied
}

// LargestCopyBytes returns the greatest CopyBytes of the wanted files. With this much space, they can be copied one after the other.
func (s *Set) LargestCopyBytes(live map[uint32]int64, wanted map[uint32]bool) (sizeBytes int64) {
	files := s.All()
	for id := range wanted {
		sizeBytes = max(sizeBytes, CopyBytes(files[id], live[id]))
	}
	return sizeBytes
}

// WithDeadRecords returns the files that a purge must replace, because they have a record that was erased, deleted or has
// expired. A file that is not known counts too. No batch may be running.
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
