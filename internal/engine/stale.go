package engine

import (
	"errors"
	"fmt"
	"io/fs"
	"math"
	"path"
	"slices"
	"strconv"
	"strings"

	"github.com/hapaxkv/hapax/internal/base/vfs"
	"github.com/hapaxkv/hapax/internal/datadir"
	"github.com/hapaxkv/hapax/internal/snapshot"
	"github.com/hapaxkv/hapax/internal/snapshot/results"
	"github.com/hapaxkv/hapax/internal/wal"
)

// The files of a purge.

// staleFiles are the files that may have data which was removed before some moment.
type staleFiles struct {
	snapshots map[string]bool // by their names
	results   map[uint32]bool // only those with a dead record
	segment   uint64          // this one of the log, and all before it
}

func (e *Engine) hasFiles() bool {
	e.dir.Lock()
	defer e.dir.Unlock()
	return e.dir.HasManifest()
}

// listStale returns the stale files now.
func (e *Engine) listStale() (s staleFiles, err error) {
	if log := e.journal.Log(); log != nil {
		err = log.Sync() // records in its buffer would reach the next segment
		s.segment = log.LiveSegment()
	} else if segments, failed := wal.Segments(e.opts.FS, e.walDir()); len(segments) > 0 {
		s.segment = slices.Max(segments)
	} else {
		err = failed
	}
	var resultErr error
	s.results, resultErr = e.results.WithDeadRecords(e.Store.LiveBytes())
	e.dir.Lock()
	defer e.dir.Unlock()
	names, listErr := e.dir.Snapshots()
	s.snapshots = map[string]bool{}
	for _, name := range names {
		s.snapshots[strings.TrimSuffix(name, vfs.TempSuffix)] = true
	}
	return s, errors.Join(err, resultErr, listErr)
}

// lendsAny tells whether another node is fetching a stale snapshot.
func (e *Engine) lendsAny(s *staleFiles) bool {
	for name := range s.snapshots {
		if id, _, ok := datadir.ParseSnapshotName(name); ok && e.Sender.Lends(id) {
			return true
		}
	}
	return false
}

// beganMilli returns the T at the beginning of a snapshot, or the earliest T if it cannot be read.
func (e *Engine) beganMilli(name string) int64 {
	f, err := e.opts.FS.OpenRead(path.Join(e.snapshotDir(), name))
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

// removeStale removes the stale files that snapshots leave although the store does not need them. It returns the name of
// one that still exists, or "". left gets smaller as the purge gets on. spares decides about the file of the newest save.
func (e *Engine) removeStale(s *staleFiles, spares func(name string) bool) (name string, left int64, err error) {
	e.dir.Lock()
	defer e.dir.Unlock()
	if e.dir.Frozen() {
		return "", 0, errors.New("no file may be removed after an error of the data directory. Restart the server")
	}
	if saved := e.Snapshots.Saved.Newest(); s.snapshots[saved] && spares(saved) {
		delete(s.snapshots, saved)
	} else if s.snapshots[saved] {
		e.Snapshots.Saved.Discard()
	}
	e.Sender.Recall(s.snapshots)
	e.dir.Collect(datadir.OldSnapshots)
	found := func(dir, file string) { name, left = path.Join(dir, file), left+1 }
	names, listErr := e.dir.Snapshots()
	for _, file := range names {
		if _, rest, ok := datadir.ParseSnapshotName(file); ok && !strings.HasPrefix(rest, datadir.BadSuffix) && s.snapshots[strings.TrimSuffix(file, vfs.TempSuffix)] {
			found(datadir.SnapshotDir, file)
		}
	}
	segments, logErr := wal.Segments(e.opts.FS, e.walDir())
	if len(segments) > 0 && segments[0] <= s.segment {
		found(datadir.WALDir, "")
	}
	ids, resultErr := e.results.List()
	live, damaged := e.Store.LiveBytes(), e.results.DamagedFiles()
	for _, id := range ids {
		// The keys of a damaged file cannot all be moved. keptFiles names it.
		if s.results[id] && (live[id] == 0 || !slices.Contains(damaged, id)) {
			found(datadir.ResultDir, results.Name(id))
			left += live[id]
		}
	}
	_, tailErr := e.dir.Collect(datadir.TornTails)
	return name, left, errors.Join(listErr, logErr, resultErr, tailErr)
}

// syncRemovals makes sure that a power cut brings no stale file back.
func (e *Engine) syncRemovals() error {
	for _, dir := range []string{e.snapshotDir(), e.results.Path(), e.walDir()} {
		if err := e.opts.FS.SyncDir(dir); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
	}
	return nil
}

// keptFilesError names files that a purge must not remove, because they may have the only copy of a record.
type keptFilesError []string

// Error implements error.
func (names keptFilesError) Error() string {
	return fmt.Sprintf("all other files are purged, but these are damaged, or were set aside after damage: %s. "+
		"Erase or delete the keys of a result file, and delete the others when you no longer need them", strings.Join(names, ", "))
}

// keptFiles returns a keptFilesError, or nil if there are no such files.
func (e *Engine) keptFiles(s *staleFiles) error {
	names, dirErr := e.opts.FS.List(e.opts.Dir)
	kept := slices.DeleteFunc(names, func(name string) bool {
		return !strings.HasPrefix(name, datadir.AsidePrefix) && !strings.HasPrefix(name, datadir.RepairPrefix)
	})
	names, listErr := e.dir.Snapshots()
	for _, name := range names {
		if _, rest, _ := datadir.ParseSnapshotName(name); strings.HasPrefix(rest, datadir.BadSuffix) {
			kept = append(kept, path.Join(datadir.SnapshotDir, name))
		}
	}
	ids, resultErr := e.results.List()
	for _, id := range ids {
		if s.results[id] {
			kept = append(kept, path.Join(datadir.ResultDir, results.Name(id)))
		}
	}
	if err := errors.Join(dirErr, listErr, resultErr); err != nil || len(kept) == 0 {
		return err
	}
	return keptFilesError(kept)
}

// oldestEntryMilli returns the T of a node's oldest snapshot. One that came from another node can be older than the
// last purge.
func (e *Engine) oldestEntryMilli() int64 {
	e.dir.Lock()
	defer e.dir.Unlock()
	if all := e.dir.Manifest().Snapshots; len(all) > 0 && all[len(all)-1].Entry != nil && all[len(all)-1].Entry.LastT > 0 {
		return all[len(all)-1].Entry.LastT
	}
	return math.MaxInt64 / 2
}

// readPurged returns 0 for a file that cannot be understood, so a purge is due.
func (e *Engine) readPurged() (upToMilli int64, found bool) {
	if !e.hasFiles() {
		return 0, false
	}
	f, err := e.opts.FS.OpenRead(path.Join(e.opts.Dir, datadir.PurgedName))
	if err != nil {
		return 0, false
	}
	defer f.Close() // only read from
	var text [32]byte
	n, _ := f.ReadAt(text[:], 0)
	if upToMilli, err = strconv.ParseInt(strings.TrimSpace(string(text[:n])), 10, 64); err != nil || upToMilli > e.Clock.NowMilli() {
		return 0, true
	}
	return upToMilli, true
}

func (e *Engine) writePurged(upToMilli int64) error {
	e.dir.Lock() // the kernel may report a failed sync of the directory only once, and the manifest must get it (I8)
	defer e.dir.Unlock()
	if !e.dir.HasManifest() {
		return nil
	}
	return vfs.Replace(e.opts.FS, path.Join(e.opts.Dir, datadir.PurgedName), func(f vfs.File) error {
		_, err := f.WriteAt(fmt.Appendln(nil, upToMilli), 0)
		return err
	})
}
