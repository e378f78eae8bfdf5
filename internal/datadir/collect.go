package datadir

import (
	"cmp"
	"errors"
	"io/fs"
	"maps"
	"path"
	"slices"
	"strings"

	"github.com/hapaxkv/hapax/internal/base/vfs"
	"github.com/hapaxkv/hapax/internal/snapshot/results"
	"github.com/hapaxkv/hapax/internal/wal"
)

// A file stays while the manifest needs it, or a hold has it (hold.go). The manifest needs its snapshots, the segments from
// FirstSegment on, and the result files of its checkpoints. Checkpoints that it does not name keep their result files too,
// as long as they exist: somebody may have put back a wrong manifest (I15).

// ResultFiles is what a store knows about its result files. It is safe from any goroutine.
type ResultFiles interface {
	List() ([]uint32, error)
	All() map[uint32]results.Info // some may be missing on disk
	Note(files []results.Info)
	Forget(id uint32)    // the file is about to be removed, so a failed read is no damage
	CloseFile(id uint32) // it was removed, and an open file would keep its disk space
	KeepNewestOpen()     // gives the descriptors of removed files to others
}

// Garbage is a kind of files that Collect may remove.
type Garbage struct {
	kind  garbageKind
	paths []string
}

type garbageKind uint8

const (
	oldSegments garbageKind = iota
	oldSnapshots
	unusedResults
	unfinished
	tornTails
	given
)

// The kinds of garbage. The first four only cost disk space, so Collect logs their errors, and callers may ignore them.
var (
	OldSegments  = Garbage{kind: oldSegments}
	OldSnapshots = Garbage{kind: oldSnapshots} // finished or not
	// UnusedResults needs that no checkpoint is being written, and a hold on the result files that are.
	UnusedResults = Garbage{kind: unusedResults}
	// Unfinished is the snapshots and result files that an earlier process was writing or fetching. It is only for a start.
	Unfinished = Garbage{kind: unfinished}
	// TornTails is the copies of incomplete writes that starts have cut from the log.
	TornTails = Garbage{kind: tornTails}
)

// Files returns garbage for which the caller answers, such as files that it could not finish. Nothing keeps them.
func Files(paths ...string) Garbage { return Garbage{given, paths} }

// Collect removes garbage, and returns how many files of it are gone. It goes on after an error, and returns the first one.
// No other function removes a file of a running store.
func (d *Dir) Collect(g Garbage) (removed int, err error) {
	if d.frozen && g.kind != given {
		return 0, nil
	}
	switch log := d.o.Log(); {
	case g.kind == tornTails:
		err = wal.RemoveCuts(d.o.FS, d.Path(WALDir))
	case g.kind == oldSegments && log != nil:
		removed, err = log.RemoveBefore(d.manifest.FirstSegment)
	case g.kind == oldSegments:
		removed, err = wal.RemoveSegments(d.o.FS, d.Path(WALDir), d.manifest.FirstSegment)
	case g.kind == oldSnapshots:
		g.paths, err = d.oldSnapshots()
	case g.kind == unusedResults:
		g.paths, err = d.unusedResults()
	case g.kind == unfinished:
		g.paths, err = d.unfinished()
	}
	closed := false
	for _, name := range g.paths {
		if failed := d.o.FS.Remove(name); failed == nil || errors.Is(failed, fs.ErrNotExist) {
			removed++
		} else {
			err = cmp.Or(err, failed)
		}
		if id, ok := results.ParseName(path.Base(name)); ok {
			d.o.Results.CloseFile(id)
			closed = true
		}
	}
	if closed {
		d.o.Results.KeepNewestOpen()
	}
	d.report(g.kind, removed, err)
	return removed, err
}

var garbageTexts = map[garbageKind]struct{ files, removed string }{
	oldSegments:   {"Old files of the log", "Log: removed %d old files, whose records are in both snapshots"},
	oldSnapshots:  {"Old snapshots", ""},
	unusedResults: {"Old result files", "Removed %d result files that are no longer needed"},
	unfinished:    {"Unfinished files", ""},
}

func (d *Dir) report(kind garbageKind, removed int, err error) {
	text := garbageTexts[kind]
	if removed > 0 && text.removed != "" {
		d.o.Logf(text.removed, removed)
	}
	if err != nil && text.files != "" {
		d.o.Warnf("%s could not be removed. The next snapshot tries again: %v", text.files, err)
	}
}

func (d *Dir) oldSnapshots() (paths []string, err error) {
	names, err := d.Snapshots()
	if err != nil {
		return nil, err
	}
	held := d.holds.held(SnapshotDir, names)
	for _, name := range names {
		_, rest, ok := ParseSnapshotName(name)
		stays := d.manifest.NamesFile(name) || held[name] != "" || slices.Contains(d.damaged, name)
		if ok && (rest == "" || rest == vfs.TempSuffix) && !stays {
			paths = append(paths, d.Path(SnapshotDir, name))
		}
	}
	return paths, nil
}

func (d *Dir) unfinished() (paths []string, err error) {
	names, err := d.Snapshots()
	for _, name := range names {
		if _, rest, ok := ParseSnapshotName(name); ok && rest == vfs.TempSuffix {
			paths = append(paths, d.Path(SnapshotDir, name))
		}
	}
	names, _ = d.o.FS.List(d.Path(ResultDir)) // most stores have none
	for _, name := range names {
		if strings.HasSuffix(name, vfs.TempSuffix) {
			paths = append(paths, d.Path(ResultDir, name))
		}
	}
	return paths, err
}

func (d *Dir) unusedResults() (paths []string, err error) {
	ids, err := d.o.Results.List()
	ids = slices.Compact(slices.Sorted(slices.Values(slices.AppendSeq(ids, maps.Keys(d.o.Results.All())))))
	if len(ids) == 0 {
		return nil, err
	}
	used, known := d.resultsOfCheckpoints()
	if !known {
		return nil, err // a checkpoint that cannot be read now may need any of them
	}
	names := make([]string, len(ids))
	for i, id := range ids {
		names[i] = results.Name(id)
	}
	held := d.holds.held(ResultDir, names)
	if ids = slices.DeleteFunc(ids, func(id uint32) bool { return used[id] || held[results.Name(id)] != "" }); len(ids) == 0 {
		return nil, err
	}
	// A process may have been killed after it renamed the manifest. A power cut could still bring back the one before.
	if err := d.o.FS.SyncDir(d.o.Path); err != nil {
		return nil, err
	}
	for _, id := range ids {
		d.o.Results.Forget(id)
		paths = append(paths, d.Path(ResultDir, results.Name(id)))
	}
	return paths, err
}

// resultsOfCheckpoints returns the result files that a checkpoint in the manifest or in the directory refers to.
func (d *Dir) resultsOfCheckpoints() (used map[uint32]bool, known bool) {
	names, err := d.Snapshots()
	if err != nil {
		return nil, false
	}
	refs := slices.Clone(d.manifest.Snapshots)
	for _, name := range names {
		if id, rest, ok := ParseSnapshotName(name); ok && rest == "" && !d.manifest.NamesFile(name) {
			refs = append(refs, SnapshotRef{ID: id, Checkpoint: name != SnapshotName(id)})
		}
	}
	used = map[uint32]bool{}
	for _, ref := range refs {
		files, err := ResultFilesOf(d.o.FS, d.o.Path, ref)
		if err != nil {
			return nil, false
		}
		d.o.Results.Note(files)
		for _, f := range files {
			used[f.ID] = true
		}
	}
	return used, true
}
