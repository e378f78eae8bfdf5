// Package space says what the files of a store may take of the disk's free space. It applies package budget to snapshots and
// result files, and reckons what the next checkpoint needs.
//
// What it promises: A file that it has wrapped never takes the space of an earlier class. A Disk is safe from any goroutine,
// and locks no shard.
//
// What it never does: remove a file, or start a snapshot.
package space

import (
	"sync/atomic"

	"github.com/hapaxkv/hapax/internal/base/budget"
	"github.com/hapaxkv/hapax/internal/base/vfs"
	"github.com/hapaxkv/hapax/internal/engine/resultset"
	"github.com/hapaxkv/hapax/internal/engine/storelog"
	"github.com/hapaxkv/hapax/internal/shard"
	"github.com/hapaxkv/hapax/internal/wal"
)

// Options configures New.
type Options struct {
	FS          vfs.FS
	LogDir      string // "" if the store keeps no log
	SnapshotDir string // for errors
	Store       *shard.Store
	Journal     *storelog.Journal
	Results     *resultset.Set
	// UncachedSnapshots keeps snapshots out of the page cache, so that their removal frees no memory. A virtual machine that
	// returns free memory to its host can otherwise stall its disk for 200 ms, even if the file is freed in steps.
	UncachedSnapshots bool
}

// Disk is the disk of one data directory.
type Disk struct {
	o           Options
	walkedBytes atomic.Int64
}

// New touches no file.
func New(o Options) *Disk { return &Disk{o: o} }

// Budget measures the disk. Without a log, nobody has a claim on it.
func (d *Disk) Budget() budget.Disk {
	switch log := d.o.Journal.Log(); {
	case log != nil:
		return log.Budget()
	case d.o.LogDir != "":
		return wal.BudgetBeforeOpen(d.o.FS, d.o.LogDir)
	}
	return budget.Disk{FreeBytes: budget.Unlimited}
}

// budgetedFile is a file that takes only the disk space which the budget grants to a checkpoint.
type budgetedFile struct {
	vfs.File
	disk       *Disk
	smallBytes int64 // up to this size it may use the space for a restart
}

// SnapshotFile returns f for a snapshot.
func (d *Disk) SnapshotFile(f vfs.File) vfs.File {
	if d.o.UncachedSnapshots {
		f = vfs.Uncached(f)
	}
	return budgetedFile{f, d, budget.SmallFileBytes}
}

// ResultFile returns f for a result file. A checkpoint on a full disk may need many small ones.
func (d *Disk) ResultFile(f vfs.File) vfs.File { return budgetedFile{f, d, budget.SmallFileBytes / 32} }

// WriteAt implements vfs.File.
func (f budgetedFile) WriteAt(b []byte, offset int64) (int, error) {
	d, class, moreBytes := f.disk.Budget(), budget.Checkpoint, int64(len(b))
	if offset+moreBytes <= f.smallBytes {
		class = budget.Restart
	}
	if moreBytes > d.Grant(class) {
		return 0, vfs.NoSpace(f.disk.o.SnapshotDir, d.KeptFrom(class)+moreBytes, d.FreeBytes)
	}
	return f.File.WriteAt(b, offset)
}

// SnapshotFreesLog tells whether a snapshot would help against a full disk: the disk is full, two more snapshots would
// replace a part of the log, and one snapshot fits.
func (d *Disk) SnapshotFreesLog() bool {
	j := d.o.Journal
	if j.SpaceErr() == nil {
		return false
	}
	l := j.Log()
	from := l.Last() + 1
	switch g := j.Group(); {
	case g != nil && j.AuditRefuses():
		return false // the entries stay, see storelog/audit.go
	case g == nil:
		from = j.KeepFrom(from)
	}
	if l.SegmentFor(from) == l.SegmentFor(l.FirstLSN()) {
		return false // there is only one segment, or the audit file needs all of them
	}
	return d.FitsSnapshot()
}

// FitsSnapshot tells whether a snapshot or checkpoint would probably fit.
func (d *Disk) FitsSnapshot() bool {
	return d.o.Store.Memory().UnpackedBytes() <= d.Budget().GrantSnapshot(budget.Checkpoint)
}

// CheckpointBytes returns how much disk space a checkpoint needs with its new result files, if no record compresses.
// It adds an eighth, because an entry is a little larger in the file than in memory.
func (d *Disk) CheckpointBytes() int64 { return d.o.Store.Memory().UnpackedBytes() / 8 * 9 }

// SetWalked takes the part of CheckpointBytes that the running checkpoint has done, and 0 at its end.
func (d *Disk) SetWalked(doneBytes int64) { d.walkedBytes.Store(doneBytes) }

// CheckpointReserveBytes returns how much disk space the log must leave for the next checkpoint, or for the rest of the
// running one. Only a checkpoint removes result files, so without this reserve the disk would stay full after their
// records are gone. A store with few records on disk has little to gain, and keeps no more than their size.
func (d *Disk) CheckpointReserveBytes(comingBytes int64) int64 {
	_, valueBytes := d.o.Results.Totals()
	return min(max(d.CheckpointBytes()-d.walkedBytes.Load(), 0)+comingBytes, valueBytes)
}

// CopyLimits returns what the next checkpoint may take for copies of result files, besides its own needs. Copies that
// free little space must not stop writes, so they leave the log its reserve and another segment, unless it has stopped already.
func (d *Disk) CopyLimits() resultset.Limits {
	b := d.Budget()
	limits := resultset.Limits{SparseBytes: b.Grant(budget.Checkpoint) - d.CheckpointBytes()}
	if limits.OtherBytes = limits.SparseBytes; d.o.Journal.SpaceErr() == nil {
		limits.OtherBytes = min(limits.SparseBytes, b.Grant(budget.Write)) - b.NeedBytes[budget.Write]/2
	}
	return limits
}

// UpkeepErr returns an error if a snapshot that could wait must not start, because it would fill the disk and fail. Both can
// stop writes. removableBytes is the size of files that would give way to it.
func (d *Disk) UpkeepErr(removableBytes int64) error {
	if d.o.Journal.SpaceErr() != nil {
		return nil // it may compress better than we know, and has nothing to spoil
	}
	b, needBytes := d.Budget(), d.o.Store.Memory().UnpackedBytes()
	if free, err := d.o.FS.FreeBytes(d.o.SnapshotDir); err == nil {
		b.FreeBytes = free // without a log, the budget has not looked
	}
	if needBytes-removableBytes > b.GrantSnapshot(budget.Checkpoint) {
		return vfs.NoSpace(d.o.SnapshotDir, b.KeptFrom(budget.Checkpoint)+needBytes, b.FreeBytes)
	}
	return nil
}

// WorkBytes returns what a checkpoint with copies of copyBytes needs, besides the reserve that the log leaves for it anyway.
func (d *Disk) WorkBytes(copyBytes int64) int64 {
	return max(d.CheckpointBytes()-d.CheckpointReserveBytes(0), 0) + copyBytes
}
