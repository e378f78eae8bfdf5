package datadir

import (
	"errors"
	"fmt"
	"io"
	"path"
	"slices"
	"sync"

	"github.com/hapaxkv/hapax/internal/base/vfs"
	"github.com/hapaxkv/hapax/internal/wal"
)

// DirOptions configures NewDir.
type DirOptions struct {
	FS          vfs.FS // nil if the store has no directory
	Path        string
	Log         func() *wal.Log // returns nil while no log is open
	Results     ResultFiles
	Logf, Warnf func(format string, args ...any)
	Claimed     bool // this process has locked the directory already
}

// Dir is the data directory of a running store. A change takes effect when Publish has replaced the manifest, and only
// Collect removes files.
//
// Whoever calls a method must have called Lock, unless the method says otherwise or no other goroutine uses the store. So
// nothing comes between a look at the manifest and its replacement.
type Dir struct {
	o     DirOptions
	holds holds

	mu          sync.Mutex
	claim       io.Closer // of LockName
	unlogged    io.Closer // of NoLogLockName, if claimEmpty has locked it
	manifest    Manifest  // as on disk, or as it will be
	hasManifest bool
	frozen      bool
	damaged     []string // snapshots that SetDamagedAside has not renamed yet
}

// NewDir returns a directory without a manifest. It touches no file.
func NewDir(o DirOptions) *Dir {
	d := &Dir{o: o, manifest: Manifest{FirstSegment: 1}}
	if o.Claimed {
		d.claim = io.NopCloser(nil)
	}
	return d
}

// Lock keeps other goroutines from changing the directory.
func (d *Dir) Lock() { d.mu.Lock() }

// Unlock ends that.
func (d *Dir) Unlock() { d.mu.Unlock() }

// FS returns the file system. It needs no Lock.
func (d *Dir) FS() vfs.FS { return d.o.FS }

// Path returns the path of a file or directory below d. It needs no Lock.
func (d *Dir) Path(names ...string) string { return path.Join(d.o.Path, path.Join(names...)) }

// Claim creates the directory, and keeps other processes from using it until Close.
func (d *Dir) Claim() error {
	err := d.o.FS.MkdirAll(d.o.Path)
	if err == nil {
		d.claim, err = d.o.FS.Lock(d.Path(LockName))
	}
	if err == nil {
		return nil
	}
	if d.claim = nil; errors.Is(err, vfs.ErrLocked) {
		return fmt.Errorf("data directory %s: %w; stop it, or give this one another --dir", d.o.Path, ErrInUse)
	}
	return fmt.Errorf("data directory %s: %w", d.o.Path, err)
}

// Claimed tells whether Claim has succeeded.
func (d *Dir) Claimed() bool { return d.claim != nil }

// Close lets other processes use the directory.
func (d *Dir) Close() (err error) {
	if d.unlogged != nil {
		_ = d.unlogged.Close() // the file is empty
		d.unlogged = nil
	}
	if d.claim != nil {
		err, d.claim = d.claim.Close(), nil
	}
	return err
}

// Manifest returns the manifest. The caller must not change its snapshots.
func (d *Dir) Manifest() Manifest { return d.manifest }

// HasManifest tells whether the directory has a store.
func (d *Dir) HasManifest() bool { return d.hasManifest }

// Assume tells d which manifest a start goes by, and whether it has found one. It writes nothing.
func (d *Dir) Assume(m Manifest, found bool) { d.manifest, d.hasManifest = m, found }

// Publish replaces the manifest. If this fails, either the old one still applies, or the error is an UncertainError. Then
// the next start may find either, so the directory is frozen.
func (d *Dir) Publish(m Manifest) error {
	err := m.Write(d.o.FS, d.o.Path)
	if err == nil {
		d.Assume(m, true)
	} else if errors.As(err, new(*UncertainError)) {
		d.Freeze()
	}
	return err
}

// Freeze keeps all files of the store from now on.
func (d *Dir) Freeze() { d.frozen = true }

// Frozen tells whether Collect keeps all files of the store.
func (d *Dir) Frozen() bool { return d.frozen }

// Snapshots returns the names in SnapshotDir, or none if it does not exist. It needs no Lock.
func (d *Dir) Snapshots() ([]string, error) { return List(d.o.FS, d.Path(SnapshotDir)) }

// NewSnapshotID prepares the directory for a snapshot. It returns a number that no file has, not even an unfinished or
// damaged one.
func (d *Dir) NewSnapshotID() (id uint64, err error) {
	if err := d.prepare(); err != nil {
		return 0, err
	}
	names, err := d.Snapshots()
	if err != nil {
		return 0, err
	}
	for _, s := range d.manifest.Snapshots {
		id = max(id, s.ID)
	}
	for _, name := range names {
		if n, _, ok := ParseSnapshotName(name); ok {
			id = max(id, n)
		}
	}
	if node := d.manifest.Identity.Node; node != 0 {
		// Nodes send each other their snapshots, so no two may give the same number.
		return (id>>16+1)<<16 | node&0xffff, nil
	}
	return id + 1, nil
}

// prepare may be the first write to the directory, if the store has no log.
func (d *Dir) prepare() error {
	if d.o.FS == nil || d.o.Path == "" {
		return errors.New("there is no data directory")
	}
	if !d.Claimed() {
		if err := d.claimEmpty(); err != nil {
			return err
		}
	}
	if !d.hasManifest {
		// Without a manifest, a snapshot left by a crash would look like the rest of a store that lost its manifest.
		if err := d.manifest.Write(d.o.FS, d.o.Path); err != nil {
			return err
		}
		d.hasManifest = true
	}
	if err := d.SetDamagedAside(); err != nil {
		return err
	}
	return d.o.FS.MkdirAll(d.Path(SnapshotDir))
}

// claimEmpty is Claim for a directory that was empty when this process started.
func (d *Dir) claimEmpty() error {
	if err := d.Claim(); err != nil {
		return err
	}
	found, err := HasStore(d.o.FS, d.o.Path)
	if err == nil && found {
		err = fmt.Errorf("data directory %s: another server has written to it since this one started; give each server its own --dir", d.o.Path)
	}
	if err != nil {
		return errors.Join(err, d.Close())
	}
	// Only a store without a log gets here. Without this lock, backup --follow would wait for a log and not refuse.
	if lock, err := d.o.FS.Lock(d.Path(NoLogLockName)); err == nil {
		d.unlogged = lock
	}
	return nil
}

// MarkDamaged names snapshots that cannot be loaded. Collect leaves them, because they may have the only copy of a record.
func (d *Dir) MarkDamaged(names ...string) { d.damaged = append(d.damaged, names...) }

// SetDamagedAside renames these snapshots, so that the next process leaves them too.
func (d *Dir) SetDamagedAside() error {
	for ; len(d.damaged) > 0; d.damaged = d.damaged[1:] {
		names, err := d.Snapshots()
		if err != nil {
			return err
		}
		name := d.damaged[0]
		if !slices.Contains(names, name) {
			continue
		}
		to := name + BadSuffix
		for i := 1; slices.Contains(names, to); i++ {
			to = fmt.Sprintf("%s%s-%d", name, BadSuffix, i)
		}
		if err := d.o.FS.Rename(d.Path(SnapshotDir, name), d.Path(SnapshotDir, to)); err != nil {
			return err
		}
		if err := d.o.FS.SyncDir(d.Path(SnapshotDir)); err != nil {
			return err
		}
		d.o.Warnf("The damaged snapshot is kept as %s. Delete it when you no longer need it", d.Path(SnapshotDir, to))
	}
	return nil
}
