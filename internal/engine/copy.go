package engine

import (
	"path"
	"slices"
	"sync/atomic"

	"github.com/hapaxkv/hapax/internal/base/budget"
	"github.com/hapaxkv/hapax/internal/base/vfs"
	"github.com/hapaxkv/hapax/internal/datadir"
)

// While the newest snapshot is a checkpoint, the newest .hsnap file is kept although no start needs it, because a user may
// be about to copy it. It goes when a newer one is complete, when the log has grown so much that two snapshots of its size
// would have replaced it, or when the store needs its disk space. Until then, its space counts as that for the next checkpoint.
//
// Without checkpoints, the file of a save is a snapshot of the manifest, and goes after two more. The snapshots of a purge
// follow each other at once, so they do not count, and the file is kept in the same way meanwhile.

// savedCopy is that file. Engine.files guards it.
type savedCopy struct {
	id        uint64
	logBytes  int64        // written since. A restart begins to count again
	discarded bool         // it goes as soon as no manifest names it
	sizeBytes atomic.Int64 // that its removal would free. Safe without the lock

	nextBytes atomic.Int64 // the same for the file of the running conversion

	last lastSave
}

// lastSave describes the last SAVE or BGSAVE. After a start it is the newest snapshot, which one of them may have written.
type lastSave struct {
	id                         uint64
	purgesAtBegin, purgesAtEnd int64 // shard.Store.PurgeRequests
	followers                  int   // later .hsnap files, without those of purges
}

// noteFile is called when the .hsnap file with this number is complete. Engine.files is held.
func (e *Engine) noteFile(id uint64, cause Cause, purgesAtBegin int64) {
	switch cause {
	case CauseSave, CauseBgSave:
		e.saved.last = lastSave{id: id, purgesAtBegin: purgesAtBegin, purgesAtEnd: e.Store.PurgeRequests()}
	case CausePurge:
	default:
		e.saved.last.followers++
	}
}

// newestSave returns the name of the file that a user may be about to copy, or "". m may name it. Engine.files is held.
func (e *Engine) newestSave(m *datadir.Manifest, names []string) string {
	c := &e.saved
	for _, name := range slices.Backward(names) {
		id, _, ok := datadir.ParseSnapshotName(name)
		if !ok || name != datadir.SnapshotName(id) || len(m.Snapshots) == 0 {
			continue
		}
		if m.Snapshots[0].Checkpoint || id == c.last.id && c.last.followers < 2 {
			if c.id != id {
				c.id, c.logBytes, c.discarded = id, 0, false
			}
			return name
		}
	}
	return ""
}

// keptCopy returns the name of that file, or "" if there is none to keep. names are those of all snapshots. Engine.files
// is held.
func (e *Engine) keptCopy(names []string) string { return e.keptCopyWith(&e.manifest, names) }

func (e *Engine) keptCopyWith(m *datadir.Manifest, names []string) string {
	c, name := &e.saved, e.newestSave(m, names)
	if name != "" && !c.discarded && !m.NamesFile(name) {
		if sizeBytes := e.sizeOf(name); sizeBytes == 0 || c.logBytes < e.snap.outlivedAfter(sizeBytes) {
			c.sizeBytes.Store(sizeBytes)
			return name
		}
	}
	c.sizeBytes.Store(0)
	return ""
}

// sizeOf returns the size of a snapshot's file, or 0 after an error.
func (e *Engine) sizeOf(name string) int64 {
	f, err := e.opts.FS.OpenRead(path.Join(e.snapshotDir(), name))
	if err != nil {
		return 0
	}
	defer f.Close() // only read from
	sizeBytes, _ := f.Size()
	return sizeBytes
}

// discardCopy removes the file that keptCopy would keep. why is for the log.
func (e *Engine) discardCopy(why string) {
	e.files.Lock()
	defer e.files.Unlock()
	if e.saved.sizeBytes.Load() == 0 {
		return
	}
	e.opts.Warnf("Removing %s, because %s. No start needs this file", path.Join(e.snapshotDir(), datadir.SnapshotName(e.saved.id)), why)
	e.saved.discarded = true
	e.removeOldSnapshots()
}

// makeRoomForCopy is makeRoom for the next part of a copy. A copy leaves more space
// than yieldCopy asks for, or it would be removed as soon as it is complete.
func (e *Engine) makeRoomForCopy(moreBytes int64) error {
	d := e.disk.Budget()
	if d.NeedBytes[budget.Checkpoint] = 0; e.running() != nil {
		d.NeedBytes[budget.Checkpoint] = e.disk.CheckpointReserveBytes(0)
	}
	d.NeedBytes[budget.Write] += d.NeedBytes[budget.Write] / 2
	return e.makeRoom(d, budget.Backup, moreBytes)
}

// makeRoom returns an error if class may not take moreBytes. It removes the older copy if that helps.
func (e *Engine) makeRoom(d budget.Disk, class budget.Class, moreBytes int64) error {
	if lacks := moreBytes - d.Grant(class); lacks > e.saved.sizeBytes.Load() {
		return vfs.NoSpace(e.snapshotDir(), d.KeptFrom(class)+moreBytes, d.FreeBytes)
	} else if lacks > 0 {
		e.discardCopy("the next snapshot needs its disk space")
	}
	return nil
}

// roomBesidesCopies is CheckpointReserveBytes without the space that copies would give up.
func (e *Engine) roomBesidesCopies(comingBytes int64) int64 {
	return max(e.disk.CheckpointReserveBytes(comingBytes)-e.saved.sizeBytes.Load()-e.saved.nextBytes.Load(), 0)
}

// yieldCopy removes the copy if the store needs its disk space, which is before a write would be refused.
func (e *Engine) yieldCopy(checkpointLacksRoom bool) {
	log := e.journal.Log()
	if log == nil || e.saved.sizeBytes.Load() == 0 {
		return
	}
	if checkpointLacksRoom || e.disk.Budget().Grant(budget.Backup) < 0 || log.SpaceErr() != nil {
		e.discardCopy("the disk is nearly full")
	}
}

// savedFile is the file of a conversion.
type savedFile struct {
	vfs.File
	e *Engine
}

// WriteAt implements vfs.File.
func (f savedFile) WriteAt(b []byte, off int64) (int, error) {
	if err := f.e.makeRoomForCopy(int64(len(b))); err != nil {
		return 0, err
	}
	f.e.saved.nextBytes.Store(off + int64(len(b)))
	return f.File.WriteAt(b, off)
}
