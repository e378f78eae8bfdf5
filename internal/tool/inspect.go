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
	"cmp"
	"errors"
	"fmt"
	"path"
	"strconv"

	"github.com/dustin/go-humanize"

	"github.com/hapaxkv/hapax/internal/base/timetext"
	"github.com/hapaxkv/hapax/internal/base/vfs"
	"github.com/hapaxkv/hapax/internal/datadir"
	"github.com/hapaxkv/hapax/internal/snapshot"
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
	// Warn gets remarks that are no part of the output. It may be nil.
	Warn func(text string)

	changed ChangedKeys      // whose records Check follows one by one
	held    bool             // we hold the lock
	version *datadir.Version // of a directory, set by surveyed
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

// isStoreDir is isDir, but returns an error for a directory that has no store.
func (t *Target) isStoreDir() (bool, error) {
	if dir, err := t.isDir(); !dir {
		return false, err
	}
	switch kind, err := datadir.Identify(t.FS, t.Path); {
	case err != nil:
		return true, cmp.Or(EnvironmentError(err), err)
	case kind == datadir.Empty:
		return true, fmt.Errorf("%s is not a data directory of Hapax: it has no MANIFEST, no snapshot and no wal. "+
			"Use the data directory of the server (dir)", t.Path)
	}
	return true, nil
}

// surveyed returns the target with its version. An error is the reason why a start refuses the directory.
func (t *Target) surveyed() (own *Target, err error) {
	own = new(*t)
	own.version, err = datadir.Survey(t.FS, t.Path)
	return own, err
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
	return timetext.FormatMilli(milli)
}

// sizeText formats a number of bytes for people.
func sizeText(n int64) string { return humanize.IBytes(uint64(n)) }

// counted returns text such as "1 record" or "2 records".
func counted[N int | int64](n N, what string) string {
	if n == 1 {
		return "1 " + what
	}
	return strconv.FormatInt(int64(n), 10) + " " + what + "s"
}
