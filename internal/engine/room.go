package engine

import (
	"maps"

	"github.com/hapaxkv/hapax/internal/base/budget"
	"github.com/hapaxkv/hapax/internal/base/vfs"
	"github.com/hapaxkv/hapax/internal/wal"
)

// What the engine's files need of the disk's budget. On a full disk, snapshots and checkpoints run to make room.

// budget returns the budget of the data directory's disk. Without a log, nobody has a claim on it.
func (e *Engine) budget() budget.Disk {
	switch log := e.journal.Log(); {
	case log != nil:
		return log.Budget()
	case e.opts.Log:
		return wal.BudgetBeforeOpen(e.opts.FS, e.walDir())
	}
	return budget.Disk{FreeBytes: budget.Unlimited}
}

// budgetedFile is a file that takes only the disk space which the budget grants to its class.
type budgetedFile struct {
	vfs.File
	e          *Engine
	class      budget.Class
	smallBytes int64 // up to this size it may use the space for a restart
}

// snapshotFile returns f for a snapshot. Its class is Backup if the store does not need it.
func (e *Engine) snapshotFile(f vfs.File, class budget.Class) vfs.File {
	return budgetedFile{f, e, class, budget.SmallFileBytes}
}

// resultFile returns f for a result file. A checkpoint on a full disk may need many small ones.
func (e *Engine) resultFile(f vfs.File) vfs.File {
	return budgetedFile{f, e, budget.Checkpoint, budget.SmallFileBytes / 32}
}

// WriteAt implements vfs.File.
func (f budgetedFile) WriteAt(b []byte, offset int64) (int, error) {
	d, class, moreBytes := f.e.budget(), f.class, int64(len(b))
	if offset+moreBytes <= f.smallBytes {
		class = budget.Restart
	}
	if moreBytes > d.Grant(class) {
		return 0, vfs.NoSpace(f.e.snapshotDir(), d.KeptFrom(class)+moreBytes, d.FreeBytes)
	}
	return f.File.WriteAt(b, offset)
}

// snapshotMakesRoom tells whether a snapshot would help against a full disk: the disk is
// full, two more snapshots would replace a part of the log, and there is room for one
// snapshot.
func (e *Engine) snapshotMakesRoom() bool {
	l := e.journal.Log()
	if l == nil || l.SpaceErr() == nil {
		return false
	}
	from := l.Last() + 1
	switch g := e.journal.Group(); {
	case g != nil && e.journal.AuditRefuses():
		return false // the entries stay, see storelog/audit.go
	case g == nil:
		from = e.journal.KeepFrom(from)
	}
	if l.SegmentFor(from) == l.SegmentFor(l.FirstLSN()) {
		return false // there is only one segment, or the audit file needs all of them
	}
	return e.hasRoomForSnapshot()
}

// hasRoomForSnapshot tells whether a snapshot or checkpoint would probably fit.
func (e *Engine) hasRoomForSnapshot() bool {
	return e.Store.Memory().EntryBytes <= e.budget().GrantSnapshot(budget.Checkpoint)
}

// checkpointBytes returns how much disk space a checkpoint needs with its new result files, if no record compresses.
// It adds an eighth, because an entry is a little larger in the file than in memory.
func (e *Engine) checkpointBytes() int64 { return e.Store.Memory().EntryBytes / 8 * 9 }

// checkpointRoomBytes returns how much disk space the log must leave for the next checkpoint, or for the rest of the
// running one. Only a checkpoint removes result files, so without this room the disk would stay full after their
// records are gone. A store with few records on disk has little to gain, and keeps no more than their size.
// The log calls it while shards are locked, so it must not lock one.
func (e *Engine) checkpointRoomBytes(comingBytes int64) int64 {
	_, valueBytes := e.results.Totals()
	return min(max(e.checkpointBytes()-e.walkedBytes.Load(), 0)+comingBytes, valueBytes)
}

// filesToCopy returns the result files whose records a checkpoint should move, as far as there is room for the copies.
// With all, that includes those whose copies free little space, and the hurried ones.
func (e *Engine) filesToCopy(all bool, hurried map[uint32]bool) map[uint32]bool {
	if e.journal.Log() == nil || !e.movesResults() {
		return nil
	}
	stale := map[uint32]bool{}
	if all {
		maps.Copy(stale, hurried)
		maps.Copy(stale, e.purger.staleResults())
	}
	return e.results.ToCopy(e.Store.LiveBytes(), stale, all, e.budget().Grant(budget.Checkpoint)-e.checkpointBytes())
}

// canFreeResultsOnFullDisk tells whether checkpoints would make room by removing a result file.
func (e *Engine) canFreeResultsOnFullDisk() bool {
	l := e.journal.Log()
	return l != nil && l.SpaceErr() != nil && (len(e.Store.LiveBytes()) < len(e.results.All()) || len(e.filesToCopy(false, nil)) > 0)
}
