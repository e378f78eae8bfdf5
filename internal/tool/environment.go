package tool

import (
	"errors"
	"fmt"
	"io/fs"
	"sync/atomic"

	"github.com/hapaxkv/hapax/internal/base/vfs"
	"github.com/hapaxkv/hapax/internal/datadir"
)

// An error of the environment says nothing about a file: the process lacks a permission, descriptors or memory. A tool
// then ends with that error. It reports no damage, and gives up no record.

// EnvironmentError returns err with advice if it is such an error, and otherwise nil.
func EnvironmentError(err error) error {
	switch {
	case errors.Is(err, datadir.ErrNotPinned):
		return err
	case errors.Is(err, fs.ErrPermission):
		return fmt.Errorf("%w. Run this as the server's user, or make the file readable", err)
	case vfs.IsBusy(err):
		return fmt.Errorf("%w. Raise ulimit -n, or free memory, and try again", err)
	}
	return nil
}

// watchedFS remembers the first error of the environment. One unreadable file causes many findings, such as lost keys or a
// gap in the log, so it is not enough to look at each finding's own error.
type watchedFS struct {
	vfs.FS
	first atomic.Pointer[error]
}

// watched returns t on a watchedFS.
func (t *Target) watched() (*Target, *watchedFS) {
	w, own := &watchedFS{FS: t.FS}, *t
	own.FS = w
	return &own, w
}

func (w *watchedFS) err() error {
	if err := w.first.Load(); err != nil {
		return *err
	}
	return nil
}

func (w *watchedFS) note(err error) error {
	if failed := EnvironmentError(err); failed != nil {
		w.first.CompareAndSwap(nil, &failed)
	}
	return err
}

func (w *watchedFS) List(dir string) ([]string, error) {
	names, err := w.FS.List(dir)
	return names, w.note(err)
}

func (w *watchedFS) Open(name string) (vfs.File, error)     { return w.file(w.FS.Open(name)) }
func (w *watchedFS) OpenRead(name string) (vfs.File, error) { return w.file(w.FS.OpenRead(name)) }

func (w *watchedFS) file(f vfs.File, err error) (vfs.File, error) {
	if err != nil {
		return nil, w.note(err)
	}
	return watchedFile{f, w}, nil
}

type watchedFile struct {
	vfs.File
	fs *watchedFS
}

func (f watchedFile) ReadAt(b []byte, offset int64) (int, error) {
	n, err := f.File.ReadAt(b, offset)
	return n, f.fs.note(err)
}

func (f watchedFile) Size() (int64, error) {
	sizeBytes, err := f.File.Size()
	return sizeBytes, f.fs.note(err)
}
