// Package vfs is the file system behind a small interface, so that tests can crash it or
// make it fail.
//
// What it promises: After File.Sync the content of a file is durable, and after
// FS.SyncDir its name, as far as the machine can be trusted. Before that, nothing is
// durable. It never retries and never hides an error. The caller decides what a failed
// write or sync means (I8).
package vfs

import (
	"errors"
	"io"
	"path"
)

// ErrLocked means that another process, or another part of this one, holds the lock.
var ErrLocked = errors.New("locked by another process")

// FS is the part of a file system that Hapax needs. Paths are separated by slashes.
type FS interface {
	// Open opens an existing file for reading and writing.
	Open(name string) (File, error)
	// OpenRead opens an existing file only for reading. It needs no write permission.
	OpenRead(name string) (File, error)
	// OpenDirect opens an existing file for direct writes. If the file system does not
	// support them, IsUnsupported is true for the error.
	OpenDirect(name string) (DirectFile, error)
	// Create creates or truncates a file, and opens it for reading and writing.
	Create(name string) (File, error)
	// Rename replaces to atomically: after a crash it is the old or the new file.
	Rename(from, to string) error
	Remove(name string) error
	// List returns the names in dir, sorted.
	List(dir string) ([]string, error)
	// MkdirAll creates dir and its missing parents, and makes them durable.
	MkdirAll(dir string) error
	// SyncDir makes creations, renames and removals in dir durable.
	SyncDir(dir string) error
	// FreeBytes returns how many more bytes fit below dir, which must exist. This is an
	// estimate: a quota may be smaller.
	FreeBytes(dir string) (int64, error)
	// Lock takes an exclusive advisory lock until Close. If somebody else holds it, it
	// returns ErrLocked. The lock file is not removed. The lock is released when its
	// holder's process ends. On Linux, it also holds if somebody removes the file.
	Lock(name string) (io.Closer, error)
}

// File is an open file.
type File interface {
	io.ReaderAt
	io.WriterAt
	io.Closer
	Size() (int64, error)
	Truncate(sizeBytes int64) error
	// Sync makes content durable (fdatasync, where it exists).
	Sync() error
}

// TempSuffix is the end of the name of a file that Replace has not finished. The owner of
// a directory may remove such files when it starts.
const TempSuffix = ".tmp"

// Replace atomically creates or replaces the file name with what fill writes. After a
// crash at any moment, there is the old file or the complete new one. After a nil error,
// it is the new one.
func Replace(fsys FS, name string, fill func(f File) error) error {
	temp := name + TempSuffix
	if err := writeWhole(fsys, temp, fill); err != nil {
		// A file that stays here has a temporary name that nobody reads. The first error
		// is the one to report.
		_ = fsys.Remove(temp)
		return err
	}
	if err := fsys.Rename(temp, name); err != nil {
		_ = fsys.Remove(temp)
		return err
	}
	return fsys.SyncDir(path.Dir(name))
}

// writeWhole creates the file name and returns when its content is durable.
func writeWhole(fsys FS, name string, fill func(f File) error) error {
	f, err := fsys.Create(name)
	if err != nil {
		return err
	}
	err = fill(f)
	if err == nil {
		err = f.Sync()
	}
	return errors.Join(err, f.Close())
}
