// Package tool reads data directories and snapshot files for the
// subcommands of the server binary: check, dump, stat, repair, restore, export.
//
// Check, Dump and Stat change nothing. They read a log or a snapshot as a stream: the
// memory that they need depends on the number of IDEM and DEDUP records, never on the size
// of a file. They pin a directory, so a server may go on in it.
// Repair and Restore are crash safe: after a crash they can be run again, and
// everything that was removed has a copy.
//
// The files may be damaged in any way, so every byte is checked by the packages wal and
// snapshot. This package never opens a store for serving, and reads no clock.
package tool

import (
	"errors"
	"fmt"
	"io/fs"
	"path"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/hapaxkv/hapax/internal/base/vfs"
	"github.com/hapaxkv/hapax/internal/datadir"
	"github.com/hapaxkv/hapax/internal/engine/replica"
	"github.com/hapaxkv/hapax/internal/snapshot"
	"github.com/hapaxkv/hapax/internal/wal"
	"github.com/hapaxkv/hapax/internal/wal/journal"
)

// Target is the data directory or the snapshot file to read. Functions that only read get
// vfs.ReadOnly as FS.
type Target struct {
	FS   vfs.FS
	Path string
	// PlaceOf is shard.PlaceOf. It returns the place of a key in a snapshot that was made
	// with these secrets.
	PlaceOf func(key []byte, secrets *[4]uint64) uint64
	// Audit is an audit file that Check verifies too, or "".
	Audit string
	// Progress is called now and then with the progress of reading a file or a log. It may
	// be nil.
	Progress func(what string, done, total int64)

	changed ChangedKeys // whose records Check follows one by one
	held    bool        // we hold the lock
	node    bool        // the directory is that of a node of a cluster
}

// Pinned returns the target as it is now, whatever a server does to its files until release is called. A target that
// cannot be pinned is returned as it is, and whoever reads it learns why.
func (t *Target) Pinned() (pinned *Target, release func()) {
	set, err := datadir.Pin(t.FS, t.Path)
	if err != nil {
		return t, func() {}
	}
	p := *t
	p.FS = set
	return &p, set.Close
}

// isDir reports whether the target is a directory. It returns an error if the target does
// not exist.
func (t *Target) isDir() (bool, error) {
	if _, err := t.FS.List(t.Path); err == nil {
		return true, nil
	} else if err := EnvironmentError(err); err != nil {
		return false, err
	}
	f, err := t.FS.Open(t.Path)
	if err != nil {
		return false, err
	}
	return false, f.Close()
}

// isStoreDir is isDir, but returns an error for a directory that is not a data directory.
func (t *Target) isStoreDir() (bool, error) {
	names, err := t.FS.List(t.Path)
	if err == nil && !isStore(names) {
		return true, t.errNoStore()
	}
	return t.isDir()
}

// isStore reports whether a directory that contains these names is a data directory.
func isStore(names []string) bool {
	return slices.Contains(names, datadir.ManifestName) || slices.Contains(names, datadir.WALDir) ||
		slices.Contains(names, datadir.SnapshotDir)
}

func (t *Target) errNoStore() error {
	return fmt.Errorf("%s is not a data directory of Hapax: it has no MANIFEST, no snapshot and no wal. "+
		"Use the data directory of the server (dir)", t.Path)
}

func (t *Target) progress(what string) func(done, total int64) {
	if t.Progress == nil {
		return func(int64, int64) {}
	}
	return func(done, total int64) { t.Progress(what, done, total) }
}

// inUse reports whether a server is using the directory. It releases the lock at once, so
// that a server can start while a tool reads.
func (t *Target) inUse() bool {
	if t.held {
		return false
	}
	lock, err := t.FS.Lock(path.Join(t.Path, datadir.LockName))
	if err != nil {
		return errors.Is(err, vfs.ErrLocked) // any other error means that no server was ever here
	}
	_ = lock.Close() // nothing was written to it
	return false
}

func (t *Target) walDir() string      { return path.Join(t.Path, datadir.WALDir) }
func (t *Target) snapshotDir() string { return path.Join(t.Path, datadir.SnapshotDir) }

// snapshotFile returns the name of a snapshot, relative to the data directory.
func snapshotFile(ref datadir.SnapshotRef) string { return path.Join(datadir.SnapshotDir, ref.Name()) }

// list returns the names in a directory, or nothing if the directory does not exist.
func list(fsys vfs.FS, dir string) ([]string, error) {
	names, err := fsys.List(dir)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	return names, err
}

// logPart is the log from some record on.
type logPart struct {
	wal.Options
	// In a cluster, the records are inside entries, which come after this one. nil for a server alone.
	after *replica.Point
	node  *replica.Reader // set by eachRecord
}

// logAfter returns the part of the log that a start would read after a snapshot at base. m may be nil.
func (t *Target) logAfter(m *datadir.Manifest, base journal.LSN) *logPart {
	part := &logPart{Options: wal.Options{FS: t.FS, Dir: t.walDir(), FirstLSN: base + 1}}
	if m == nil {
		return part
	}
	part.FirstSegment, part.LogID, part.ReachLSN, part.MustExist = m.FirstSegment, m.LogID, m.ReachLSN, m.LogID != 0
	if !ofCluster(m) {
		return part
	}
	part.FirstLSN, part.after = 1, &replica.Point{}
	for _, s := range slices.Backward(m.Snapshots) {
		if part.after.Index == 0 || s.LastLSN <= base {
			part.FirstLSN, part.after = s.Entry.Position, &s.Entry.Point
		}
	}
	return part
}

// ofCluster reports whether m is that of a node of a cluster. It may be nil.
func ofCluster(m *datadir.Manifest) bool { return m != nil && m.Identity != datadir.Identity{} }

// readSnapshot opens a snapshot file, checks every byte, and passes its content to the
// result of sink.
func (t *Target) readSnapshot(file string, sink func(i *snapshot.Info) snapshot.Sink) (info snapshot.Info, err error) {
	err = t.withSnapshot(file, func(r *snapshot.Reader) error {
		info = r.Info()
		defer func() { info = r.Info() }() // then with the exact number of keys
		return r.Load(sink(&info), snapshot.LoadOptions{Progress: t.progress(path.Base(file))})
	})
	return info, err
}

// withSnapshot opens a snapshot file for read.
func (t *Target) withSnapshot(file string, read func(r *snapshot.Reader) error) (err error) {
	f, err := t.FS.Open(file)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, f.Close()) }()
	r, err := snapshot.Open(f, file)
	if err != nil {
		return err
	}
	return read(r)
}

// milliTime formats a Unix time in milliseconds.
func milliTime(milli int64) string {
	return time.UnixMilli(milli).UTC().Format("2006-01-02T15:04:05.000Z07:00")
}

// sizeText formats a number of bytes for people.
func sizeText(n int64) string {
	const unit = 1 << 10
	if n < unit {
		return strconv.FormatInt(n, 10) + " bytes"
	}
	value, names := float64(n)/unit, "KMGTPE"
	for value >= unit {
		value, names = value/unit, names[1:]
	}
	return fmt.Sprintf("%.1f %ciB", value, names[0])
}

// counted returns text such as "1 record" or "2 records".
func counted[N int | int64](n N, what string) string {
	if n == 1 {
		return "1 " + what
	}
	return strconv.FormatInt(int64(n), 10) + " " + what + "s"
}

// snapshotNamed returns what the name of a published snapshot or checkpoint says about it.
func snapshotNamed(name string) (ref datadir.SnapshotRef, ok bool) {
	digits, _, _ := strings.Cut(strings.TrimPrefix(name, "snap-"), ".")
	id, err := strconv.ParseUint(digits, 16, 64)
	ref = datadir.SnapshotRef{ID: id, Checkpoint: datadir.SnapshotName(id) != name}
	return ref, err == nil && ref.Name() == name
}
