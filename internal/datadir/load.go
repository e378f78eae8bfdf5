package datadir

import (
	"errors"
	"fmt"
	"io/fs"
	"path"
	"slices"
	"syscall"

	"github.com/hapaxkv/hapax/internal/base/progname"
	"github.com/hapaxkv/hapax/internal/base/vfs"
	"github.com/hapaxkv/hapax/internal/shard"
	"github.com/hapaxkv/hapax/internal/snapshot"
	"github.com/hapaxkv/hapax/internal/snapshot/results"
)

// ErrNoSnapshot means that a node can load none of its snapshots.
var ErrNoSnapshot = errors.New("no snapshot is complete")

// Snapshot is a snapshot of the manifest while it is loaded.
type Snapshot struct {
	Ref  SnapshotRef
	Path string
	// Reader has checked header, index and footer. It is nil for a file that was rejected before that.
	*snapshot.Reader
	// Lost are the result files that are missing or cut. Their keys stay and answer with an error, so one file does not
	// stop all other operations. A node may have the only good copy of other records, so it keeps its files too.
	Lost []*results.Error
}

// Loader is what Load needs of its caller. Only Load can tell whether a block is damaged, and a start has no time to read
// a snapshot twice. So the choice is made while the caller reads.
type Loader struct {
	// Read reads all of s.
	Read func(s *Snapshot) error
	// Rejected is called if s cannot be used, and undoes what Read has done. It may be nil.
	Rejected func(s *Snapshot, why error)
	// Running is for a node that loads its store again. It may have released the entries after its older snapshot.
	Running bool
}

// Base is where the replay of the log begins.
type Base struct {
	Ref  *SnapshotRef  // nil for the empty store
	Info snapshot.Info // of Ref
	// Newer says why the newest snapshot was not loaded. It is nil if it was, or if there is none.
	Newer error
}

// Bases returns the snapshots from which the log leads to the store, the newest first. nil is the empty store.
func (v *Version) Bases() (all []*SnapshotRef) {
	m := v.Assumed()
	for i := range m.Snapshots {
		if i == 0 || m.LogID != 0 { // without a log, the changes after the older one are nowhere
			all = append(all, &m.Snapshots[i])
		}
	}
	// The log of a node always begins with a snapshot. Without it, the node would vote with less than it has promised.
	if len(all) == 0 || m.LogID != 0 && m.FirstSegment == 1 && !m.OfNode() {
		all = append(all, nil)
	}
	return all
}

// Load reads the first of Bases that is intact. All lead to the same store, so nothing is lost. An error is the reason why
// a start refuses the directory (I9).
func (v *Version) Load(l Loader) (b Base, err error) {
	for _, ref := range v.Bases() {
		if ref == nil {
			return b, nil
		}
		s, err := v.read(*ref, l)
		if err == nil {
			b.Ref, b.Info = ref, s.Info()
			return b, nil
		}
		if !Replaceable(err) {
			return b, fmt.Errorf("snapshot %s: %w", ref.File(), err)
		}
		if l.Rejected != nil {
			l.Rejected(s, err)
		}
		if b.Newer == nil {
			b.Newer = err
		}
	}
	return b, v.withoutBase(b.Newer)
}

// withoutBase returns the error if no base is intact. why is that of the newest snapshot.
func (v *Version) withoutBase(why error) error {
	var damage *snapshot.DamageError
	switch m := v.Manifest; {
	case m.OfNode() && errors.As(why, &damage):
		return fmt.Errorf("snapshot damaged: %s, %s, and %w", damage.File, Reason(why), ErrNoSnapshot)
	case m.OfNode():
		return fmt.Errorf("%v, and %w", why, ErrNoSnapshot)
	case m.LogID == 0 && len(m.Snapshots) > 1:
		return fmt.Errorf("%w; the snapshot before it is older, and there is no log with the changes since then; "+
			"%s repair can continue with the older one", why, progname.Server())
	}
	return fmt.Errorf("%w; no other snapshot is complete and the log does not reach back to its first record. "+
		"Put a good copy of the file in its place, or restore a backup of it (%s restore)", why, progname.Server())
}

// ExplainLog adds to an error of the log why that part was needed. newer is Base.Newer.
func ExplainLog(err, newer error) error {
	if err == nil || newer == nil {
		return err
	}
	return fmt.Errorf("%w. The newest snapshot contains the missing records, but cannot be read: %w", err, newer)
}

// CheckpointBeforeSave is for a directory in which an earlier release has run SAVE last. Its newest snapshot has all
// values, and a server that loads it writes all result files a second time. If the checkpoint before it and the log lead to
// the same store, this passes that checkpoint to read. If it returns no Ref, use Load.
func (v *Version) CheckpointBeforeSave(l Loader) (Base, error) {
	all := v.Bases()
	if len(all) < 2 || all[1] == nil || all[0].Checkpoint || !all[1].Checkpoint || l.Running || !v.olderIsWhole() {
		return Base{}, nil
	}
	if err := v.LogFrom(all[1]).Verify(); err != nil {
		return Base{}, err
	}
	s, err := v.read(*all[1], l)
	if err != nil {
		return Base{}, err
	}
	return Base{Ref: all[1], Info: s.Info()}, nil
}

// read opens one snapshot and passes it to l.Read. It returns the snapshot with an error too.
func (v *Version) read(ref SnapshotRef, l Loader) (*Snapshot, error) {
	s := &Snapshot{Ref: ref, Path: path.Join(v.Dir, ref.File())}
	f, err := v.FS.OpenRead(s.Path)
	if err != nil {
		return s, err
	}
	defer f.Close() // only read from
	size, err := f.Size()
	if err != nil {
		return s, err
	}
	if size != ref.SizeBytes {
		return s, &snapshot.DamageError{File: s.Path, Offset: min(size, ref.SizeBytes), Reason: fmt.Sprintf(
			"the file has %d bytes, but the manifest says %d", size, ref.SizeBytes)}
	}
	reader, err := snapshot.Open(f, s.Path)
	if err == nil {
		err = ref.Check(s.Path, reader.Info())
	}
	if err != nil {
		return s, err
	}
	s.Reader = reader
	if s.Lost, err = v.findLost(s.Files()); err != nil {
		return s, err
	}
	if len(s.Lost) > 0 && ref.ID == v.Manifest.Snapshots[0].ID && !l.Running && v.olderIsWhole() {
		return s, &lostFiles{s.Lost[0]}
	}
	return s, l.Read(s)
}

// lostFiles means that a checkpoint lacks result files, and that an older base and the log have their records.
type lostFiles struct{ first error }

// Error implements error.
func (e *lostFiles) Error() string { return e.first.Error() }

// findLost looks whether result files are there, but reads none. A node counts an I/O error as damage, because it can
// fetch the records.
func (v *Version) findLost(files []results.Info) (lost []*results.Error, err error) {
	dir := results.NewDir(v.FS, v.Dir)
	for _, f := range files {
		if failed := (*results.Error)(nil); errors.As(dir.Check(f), &failed) {
			if !failed.Damaged && !(v.OfNode && errors.Is(failed, syscall.EIO)) {
				return nil, fmt.Errorf("%w. Make the file readable, and start again", failed)
			}
			lost = append(lost, failed)
		}
	}
	return lost, nil
}

// olderIsWhole tells whether there is a second base, and whether it has all its result files.
func (v *Version) olderIsWhole() bool {
	all := v.Bases()
	if len(all) < 2 || all[1] == nil {
		return len(all) > 1
	}
	files, err := ResultFilesOf(v.FS, v.Dir, *all[1])
	dir := results.NewDir(v.FS, v.Dir)
	return err == nil && !slices.ContainsFunc(files, func(f results.Info) bool { return dir.Check(f) != nil })
}

// Replaceable tells whether an older snapshot may be loaded after one failed with err.
// This is so if the file is not what was written. If something other than the file is the
// reason, an older one would fail in the same way.
func Replaceable(err error) bool {
	var damage *snapshot.DamageError
	var impossible *shard.LoadError
	var unfit *shard.ApplyError
	switch {
	case errors.As(err, new(*lostFiles)):
		return true
	case errors.As(err, new(*results.Error)): // the snapshot itself is intact
		return false
	case errors.As(err, &damage):
		return !damage.Newer
	case errors.As(err, &unfit):
		return unfit.LSN != 0 // a record does not fit; with LSN 0, the database does not exist
	}
	if errors.Is(err, fs.ErrPermission) || errors.Is(err, syscall.EROFS) || vfs.IsBusy(err) {
		return false
	}
	var file *fs.PathError // the file is missing or unreadable
	return errors.As(err, &impossible) || errors.As(err, &file)
}

// Reason returns the error of a snapshot without its advice, because an older base may make up for it.
func Reason(err error) string {
	if damage := (*snapshot.DamageError)(nil); errors.As(err, &damage) {
		return fmt.Sprintf("offset %d: %s", damage.Offset, damage.Reason)
	}
	return err.Error()
}
