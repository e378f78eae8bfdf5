package engine

import (
	"cmp"
	"maps"
	"slices"

	"github.com/hapaxkv/hapax/internal/base/vfs"
	"github.com/hapaxkv/hapax/internal/datadir"
	"github.com/hapaxkv/hapax/internal/engine/mover"
	"github.com/hapaxkv/hapax/internal/engine/resultset"
	"github.com/hapaxkv/hapax/internal/engine/space"
	"github.com/hapaxkv/hapax/internal/snapshot/results"
)

// ResultOptions say whether completed records move to result files. With the zero value they do not, and a
// start brings back those that have.
type ResultOptions struct {
	OnDisk bool // it needs Options.Log
	// AfterBytes is how much memory such records may take before the first one moves. So a small store has
	// no result files. With 0, even the shortest records move.
	AfterBytes int64
	OpenFiles  int // how many descriptors reads may take. 0: results.MaxOpenFiles
}

// ResultStatus is for INFO.
type ResultStatus struct {
	Records, RecordBytes int64 // on disk, before compression
	Files, FileBytes     int64
	Reads, ReadErrors    int64 // for commands and for the log
	DamagedFiles         int64 // that are still needed
	CheckedFiles         int64 // by the background check
}

// newResults returns the result files of a store. budgeted is resultset.Options.Budgeted.
func newResults(o *Options, budgeted func(vfs.File) vfs.File) *resultset.Set {
	return resultset.New(resultset.Options{FS: o.FS, Dir: o.Dir, OpenFiles: cmp.Or(o.Results.OpenFiles, results.MaxOpenFiles),
		OfNode: o.Cluster != nil, Logf: o.Logf, Warnf: o.Warnf, Budgeted: budgeted})
}

// newMover returns the mover of e and its disk. e has its journal and its result files.
func newMover(e *Engine) (*mover.Mover, *space.Disk) {
	o := &e.opts
	where := space.Options{FS: o.FS, SnapshotDir: e.snapshotDir(), Store: e.Store, Journal: e.journal, Results: e.results}
	if o.Log {
		where.LogDir = e.walDir()
	}
	disk := space.New(where)
	return mover.New(mover.Options{Store: e.Store, Journal: e.journal, Results: e.results, Disk: disk,
		Moves: o.Results.OnDisk && o.Log, MovesShort: o.Results.AfterBytes <= 0}), disk
}

// ReadResult reads a record that is on disk. It may wait for the disk. Safe from any goroutine.
func (e *Engine) ReadResult(ref results.Ref, key []byte) ([]byte, error) {
	return e.results.Read(ref, key)
}

// ReadCachedResult is ReadResult if that is quick and needs no disk. Otherwise it returns false.
func (e *Engine) ReadCachedResult(ref results.Ref, key []byte) ([]byte, bool) {
	return e.results.ReadCached(ref, key)
}

// ResultStatus returns the current numbers. Safe from any goroutine.
func (e *Engine) ResultStatus() ResultStatus {
	p := e.Store.Placement()
	st := ResultStatus{Records: p.OnDisk, RecordBytes: p.OnDiskBytes, DamagedFiles: int64(len(e.results.DamagedFiles()))}
	st.FileBytes, _ = e.results.Totals()
	st.Files, st.Reads, st.ReadErrors, st.CheckedFiles = e.results.Counts()
	return st
}

// filesOf returns the result files that a snapshot refers to.
func (e *Engine) filesOf(ref datadir.SnapshotRef) ([]results.Info, error) {
	return datadir.ResultFilesOf(e.opts.FS, e.opts.Dir, ref)
}

// usedResults returns the result files that a key or a checkpoint refers to. Checkpoints that m does not name
// count too, because somebody may have put back a wrong manifest.
func (e *Engine) usedResults(m *datadir.Manifest) (map[uint32]int64, error) {
	names, err := e.listSnapshots()
	if err != nil {
		return nil, err
	}
	refs := slices.Clone(m.Snapshots)
	for _, name := range names {
		if id, rest, ok := datadir.ParseSnapshotName(name); ok && rest == "" && !m.NamesFile(name) {
			refs = append(refs, datadir.SnapshotRef{ID: id, Checkpoint: name != datadir.SnapshotName(id)})
		}
	}
	used := e.Store.LiveBytes()
	for _, ref := range refs {
		files, err := e.filesOf(ref)
		if err != nil {
			return nil, err
		}
		e.results.Note(files)
		for _, f := range files {
			used[f.ID] = 1
		}
	}
	return used, nil
}

// removeUnusedResults removes all other result files (I15). m is the manifest on disk. No other goroutine may be
// writing result files. Errors only cost disk space.
func (e *Engine) removeUnusedResults(m *datadir.Manifest) (removed bool) {
	ids, err := e.results.List()
	if err != nil {
		e.opts.Warnf("Old result files could not be listed. The next snapshot tries again: %v", err)
	}
	ids = slices.AppendSeq(ids, maps.Keys(e.results.All())) // some may be missing
	if e.keepAll || len(ids) == 0 {
		return false
	}
	used, err := e.usedResults(m)
	if err != nil {
		return false // a checkpoint that cannot be read now may need any of them
	}
	slices.Sort(ids)
	if ids = slices.DeleteFunc(slices.Compact(ids), func(id uint32) bool { return used[id] != 0 }); len(ids) == 0 {
		return false
	}
	// A process may have been killed after it renamed the manifest. A power cut could still bring back the one before.
	err = e.opts.FS.SyncDir(e.opts.Dir)
	for i := 0; i < len(ids) && err == nil; i++ {
		err = e.results.Remove(ids[i])
	}
	if err != nil {
		e.opts.Warnf("Old result files could not be removed. The next snapshot tries again: %v", err)
		return false
	}
	e.opts.Logf("Removed %d result files that are no longer needed", len(ids))
	return true
}
