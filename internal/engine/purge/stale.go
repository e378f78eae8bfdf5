package purge

import (
	"errors"
	"io/fs"
	"math"
	"path"
	"slices"
	"strings"

	"github.com/hapaxkv/hapax/internal/base/vfs"
	"github.com/hapaxkv/hapax/internal/datadir"
	"github.com/hapaxkv/hapax/internal/snapshot"
	"github.com/hapaxkv/hapax/internal/snapshot/results"
	"github.com/hapaxkv/hapax/internal/wal"
)

// staleFiles are the files that may have data which was removed before some moment.
type staleFiles struct {
	o         *Options
	snapshots map[string]bool // by their names
	results   map[uint32]bool // only those with a dead record
	segment   uint64          // this one of the log, and all before it
}

// listStale returns the stale files now.
func listStale(o *Options) (s staleFiles, err error) {
	if log := o.Journal.Log(); log != nil {
		err = o.Journal.Sync() // records that wait for their write would reach the next segment
		s.segment = log.LiveSegment()
	} else if segments, failed := wal.Segments(o.Dir.FS(), o.Dir.Path(datadir.WALDir)); len(segments) > 0 {
		s.segment = slices.Max(segments)
	} else {
		err = failed
	}
	var resultErr error
	s.results, resultErr = o.Mover.MarkStale()
	o.Dir.Lock()
	defer o.Dir.Unlock()
	names, listErr := o.Dir.Snapshots()
	s.o, s.snapshots = o, map[string]bool{}
	for _, name := range names {
		s.snapshots[strings.TrimSuffix(name, vfs.TempSuffix)] = true
	}
	return s, errors.Join(err, resultErr, listErr)
}

// isLent tells whether another node is fetching a stale snapshot.
func (s *staleFiles) isLent() bool {
	for name := range s.snapshots {
		if id, _, ok := datadir.ParseSnapshotName(name); ok && s.o.Sender.Lends(id) {
			return true
		}
	}
	return false
}

// beganMilli returns the T at the beginning of a snapshot, or the earliest T if it cannot be read.
func beganMilli(dir *datadir.Dir, name string) int64 {
	f, err := dir.FS().OpenRead(dir.Path(datadir.SnapshotDir, name))
	if err != nil {
		return math.MinInt64
	}
	defer f.Close() // only read from
	reader, err := snapshot.Open(f, name)
	if err != nil {
		return math.MinInt64
	}
	return reader.Info().CreatedMilli
}

// remove removes the stale files that snapshots leave although the store does not need them. It returns the name of
// one that still exists, or "". left gets smaller as the purge gets on. spares decides about the file of the newest save.
func (s *staleFiles) remove(spares func(name string) bool) (name string, left int64, err error) {
	o := s.o
	o.Dir.Lock()
	defer o.Dir.Unlock()
	if o.Dir.Frozen() {
		return "", 0, errors.New("no file may be removed after an error of the data directory. Restart the server")
	}
	if saved := o.Snapshots.Saved.Newest(); s.snapshots[saved] && spares(saved) {
		delete(s.snapshots, saved)
	} else if s.snapshots[saved] {
		o.Snapshots.Saved.Discard()
	}
	o.Sender.Recall(s.snapshots)
	o.Dir.Collect(datadir.OldSnapshots)
	found := func(dir, file string) { name, left = path.Join(dir, file), left+1 }
	names, listErr := o.Dir.Snapshots()
	for _, file := range names {
		if _, rest, ok := datadir.ParseSnapshotName(file); ok && !strings.HasPrefix(rest, datadir.BadSuffix) && s.snapshots[strings.TrimSuffix(file, vfs.TempSuffix)] {
			found(datadir.SnapshotDir, file)
		}
	}
	segments, logErr := wal.Segments(o.Dir.FS(), o.Dir.Path(datadir.WALDir))
	if len(segments) > 0 && segments[0] <= s.segment {
		found(datadir.WALDir, "")
	}
	ids, resultErr := o.Results.List()
	live, damaged := o.Store.LiveBytes(), o.Results.DamagedFiles()
	for _, id := range ids {
		// The keys of a damaged file cannot all be moved. kept names it.
		if s.results[id] && (live[id] == 0 || !slices.Contains(damaged, id)) {
			found(datadir.ResultDir, results.Name(id))
			left += live[id]
		}
	}
	_, tailErr := o.Dir.Collect(datadir.TornTails)
	return name, left, errors.Join(listErr, logErr, resultErr, tailErr)
}

// syncRemovals makes sure that a power cut brings no stale file back.
func syncRemovals(dir *datadir.Dir) error {
	for _, name := range []string{datadir.SnapshotDir, datadir.ResultDir, datadir.WALDir} {
		if err := dir.FS().SyncDir(dir.Path(name)); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
	}
	return nil
}

// kept returns the files that a purge must not remove, because they may have the only copy of a record.
func (s *staleFiles) kept() (paths []string, err error) {
	dir := s.o.Dir
	names, dirErr := dir.FS().List(dir.Path())
	paths = slices.DeleteFunc(names, func(name string) bool {
		return !strings.HasPrefix(name, datadir.AsidePrefix) && !strings.HasPrefix(name, datadir.RepairPrefix)
	})
	names, listErr := dir.Snapshots()
	for _, name := range names {
		if _, rest, _ := datadir.ParseSnapshotName(name); strings.HasPrefix(rest, datadir.BadSuffix) {
			paths = append(paths, path.Join(datadir.SnapshotDir, name))
		}
	}
	ids, resultErr := s.o.Results.List()
	for _, id := range ids {
		if s.results[id] {
			paths = append(paths, path.Join(datadir.ResultDir, results.Name(id)))
		}
	}
	return paths, errors.Join(dirErr, listErr, resultErr)
}
