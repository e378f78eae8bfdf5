package tool

import (
	"errors"
	"fmt"
	"io"
	"path"
	"slices"

	"github.com/hapaxkv/hapax/internal/base/vfs"
	"github.com/hapaxkv/hapax/internal/datadir"
	"github.com/hapaxkv/hapax/internal/snapshot"
	"github.com/hapaxkv/hapax/internal/wal/journal"
	"github.com/hapaxkv/hapax/internal/wal/op"
)

// mayBeThere are names that an empty directory may contain: the lock file, what the file system itself creates in its
// root, and the note that a running backup --follow can write again while the operator empties the directory.
var mayBeThere = []string{datadir.LockName, "lost+found", datadir.BackupTailName, datadir.BackupTailName + vfs.TempSuffix}

// ErrNotEmpty is returned if the target directory of a restore has other files.
var ErrNotEmpty = errors.New("the directory is not empty")

// Restored describes the snapshot that Restore has copied.
type Restored struct {
	snapshot.Info
	MissingResults int64 // keys that have a placeholder
}

// Restore creates a data directory in dir with the store of one snapshot. The log begins
// after it. After a crash, dir has the whole store, or no server takes it for a store. The
// steps:
//
//  1. every byte of the snapshot is checked;
//  2. dir is made, locked, and found empty;
//  3. the snapshot is copied, synced, and the copy checked;
//  4. the manifest is written.
//
// Files that an interrupted restore of the same snapshot left are allowed in dir.
func Restore(t *Target, to vfs.FS, dir string, drill bool) (Restored, error) {
	checked, err := t.CheckSnapshot()
	if err != nil {
		return Restored{}, err
	}
	return checked, t.RestoreChecked(checked.Info, to, dir, drill)
}

// CheckSnapshot does step 1 of Restore.
func (t *Target) CheckSnapshot() (Restored, error) {
	var missing missingCounter
	info, err := t.readSnapshot(t.Path, func(*snapshot.Info) snapshot.Sink { return &missing })
	if err == nil && info.Checkpoint {
		err = fmt.Errorf("%s: %w", t.Path, errCheckpoint)
	}
	return Restored{info, missing.placeholders}, err
}

// RestoreChecked does the other steps.
func (t *Target) RestoreChecked(info snapshot.Info, to vfs.FS, dir string, drill bool) error {
	_, err := NewStore(to, dir, info.ID, func(copied string) (snapshot.Info, error) {
		if err := t.CopySnapshot(info, to, copied); err != nil {
			return info, err
		}
		return info, datadir.Restored{UpToMilli: info.LastT, Drill: drill}.Write(to, dir)
	})
	return err
}

// CopySnapshot does step 3. info is that of CheckSnapshot.
func (t *Target) CopySnapshot(info snapshot.Info, to vfs.FS, copied string) error {
	if err := copyFile(t.FS, t.Path, to, copied, t.progress("copy of "+path.Base(t.Path))); err != nil {
		return err
	}
	if again, err := t.verify(to, copied); err != nil {
		return fmt.Errorf("the copy cannot be read back: %w", err)
	} else if again != info {
		return fmt.Errorf("the copy in %s differs from the original: did the file change during the copy?", copied)
	}
	return nil
}

// NewStore creates a data directory in dir, which has one snapshot. write gets the name of its file
// and writes it. Files that an earlier attempt with the same id left are allowed in dir.
func NewStore(to vfs.FS, dir string, id uint64, write func(file string) (snapshot.Info, error)) (info snapshot.Info, err error) {
	if err := EmptyFor(to, dir, id); err != nil {
		return info, err
	}
	if err := to.MkdirAll(path.Join(dir, datadir.SnapshotDir)); err != nil {
		return info, err
	}
	lock, err := to.Lock(path.Join(dir, datadir.LockName))
	if err != nil {
		return info, lockError(dir, err)
	}
	defer func() { err = errors.Join(err, lock.Close()) }()
	if err := EmptyFor(to, dir, id); err != nil { // check again, now that we hold the lock
		return info, err
	}
	if info, err = write(path.Join(dir, datadir.SnapshotRef{ID: id}.File())); err != nil {
		return info, err
	}
	m := datadir.Manifest{
		FirstSegment: 1, ReachLSN: info.LastLSN, ReachT: info.LastT,
		Snapshots: []datadir.SnapshotRef{{ID: info.ID, LastLSN: info.LastLSN, SizeBytes: info.SizeBytes}},
	}
	return info, m.Write(to, dir)
}

func lockError(dir string, err error) error {
	if errors.Is(err, vfs.ErrLocked) {
		return fmt.Errorf("%s: %w; stop it first", dir, datadir.ErrInUse)
	}
	return err
}

// EmptyFor returns an error if dir has files that a restore of snapshot id did not create. dir may be missing.
func EmptyFor(fsys vfs.FS, dir string, id uint64) error {
	names, err := datadir.List(fsys, dir)
	if err != nil {
		return err
	}
	if advice := datadir.AfterFailedRescue(dir, names); advice != "" {
		return fmt.Errorf("%s: %w: it contains %s. %s", dir, ErrNotEmpty, datadir.RescueFailedName, advice)
	}
	for _, name := range names {
		switch {
		case name == datadir.SnapshotDir, name == datadir.ManifestName+vfs.TempSuffix, slices.Contains(mayBeThere, name):
		case name == datadir.RestoredName, name == datadir.RestoredName+vfs.TempSuffix:
		default:
			return fmt.Errorf("%s: %w: it contains %s. Name a new or empty directory", dir, ErrNotEmpty, name)
		}
	}
	if names, err = datadir.List(fsys, path.Join(dir, datadir.SnapshotDir)); err != nil {
		return err
	}
	own := datadir.SnapshotName(id)
	for _, name := range names {
		if name != own && name != own+vfs.TempSuffix {
			return fmt.Errorf("%s: %w: it contains %s. Name a new or empty directory", dir, ErrNotEmpty, path.Join(datadir.SnapshotDir, name))
		}
	}
	return nil
}

// verify reads a whole snapshot and checks it.
func (t *Target) verify(fsys vfs.FS, file string) (snapshot.Info, error) {
	other := Target{FS: fsys, Path: file, Progress: t.Progress}
	return other.readSnapshot(file, func(*snapshot.Info) snapshot.Sink { return ignore{} })
}

// ignore is a Sink that discards the content, if only the checksums matter.
type ignore struct{}

func (ignore) Entries([]op.Op) error                   { return nil }
func (ignore) Elements(*op.Op) error                   { return nil }
func (ignore) Slots(*op.Op) error                      { return nil }
func (ignore) Library(*op.Op) error                    { return nil }
func (ignore) Taken(journal.LSN, *op.Op) error         { return nil }
func (ignore) Pieces([]snapshot.Piece) error           { return nil }
func (ignore) Record(journal.LSN, int64, *op.Op) error { return nil }

// copyChunkBytes is how many bytes are copied at a time.
const copyChunkBytes = 1 << 20

// copyFile copies a file and syncs the copy. The copy gets its name only when it is
// complete.
func copyFile(from vfs.FS, name string, to vfs.FS, copied string, progress func(done, total int64)) (err error) {
	f, err := from.Open(name)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, f.Close()) }()
	size, err := f.Size()
	if err != nil {
		return err
	}
	return vfs.Replace(to, copied, func(w vfs.File) error {
		buf := make([]byte, min(size, copyChunkBytes))
		for at := int64(0); at < size; {
			n := min(int64(len(buf)), size-at)
			if got, err := f.ReadAt(buf[:n], at); err != nil && !(errors.Is(err, io.EOF) && int64(got) == n) {
				return err
			}
			if _, err := w.WriteAt(buf[:n], at); err != nil {
				return err
			}
			at += n
			progress(at, size)
		}
		return nil
	})
}
