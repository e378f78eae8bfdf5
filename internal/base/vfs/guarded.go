//go:build unix

package vfs

import (
	"errors"
	"io"
	"io/fs"
	"os"

	"golang.org/x/sys/unix"
)

// ErrGone means that the files at a store's path are no longer those that it has opened. A call that fails with it has
// changed nothing.
var ErrGone = errors.New("the data directory was removed or replaced")

// Displaced tells whether the name with which f was opened is now missing, or belongs to another file. After an error,
// that is unknown. It is false for a file that cannot tell.
func Displaced(f File) (bool, error) {
	if d, ok := f.(interface{ Displaced() (bool, error) }); ok {
		return d.Displaced()
	}
	return false, nil
}

// Displaced asks for both identities each time, because a network file system may renumber a file.
func (o *osFile) Displaced() (bool, error) {
	named, err := os.Stat(o.f.Name())
	if isMissing(err) {
		return true, nil
	} else if err != nil {
		return false, err
	}
	open, err := o.f.Stat()
	return err == nil && !os.SameFile(open, named), err
}

func isMissing(err error) bool { return errors.Is(err, fs.ErrNotExist) || errors.Is(err, unix.ENOTDIR) }

// Guarded returns fsys for a directory that somebody may remove or replace. check returns an error while that is so.
// Then nothing is created, renamed, removed or opened for writing, because it could belong to another store.
//
// Files that are open stay usable, and so does reading. But a missing file gives the error of check, so that nobody takes
// it for damage: it may come back.
func Guarded(fsys FS, check func() error) FS { return guardedFS{fsys, check} }

type guardedFS struct {
	inner FS
	check func() error
}

// explain also covers a directory that was removed between the check and the call.
func (g guardedFS) explain(err error) error {
	if isMissing(err) {
		if gone := g.check(); gone != nil {
			return gone
		}
	}
	return err
}

func (g guardedFS) change(do func() error) error {
	if err := g.check(); err != nil {
		return err
	}
	return g.explain(do())
}

func openToChange[T any](g guardedFS, open func(name string) (T, error), name string) (opened T, err error) {
	err = g.change(func() (err error) {
		opened, err = open(name)
		return err
	})
	return opened, err
}

func (g guardedFS) Open(name string) (File, error)   { return openToChange(g, g.inner.Open, name) }
func (g guardedFS) Create(name string) (File, error) { return openToChange(g, g.inner.Create, name) }

func (g guardedFS) OpenDirect(name string) (DirectFile, error) {
	return openToChange(g, g.inner.OpenDirect, name)
}

func (g guardedFS) Lock(name string) (io.Closer, error) { return openToChange(g, g.inner.Lock, name) }

func (g guardedFS) Rename(from, to string) error {
	return g.change(func() error { return g.inner.Rename(from, to) })
}

func (g guardedFS) Remove(name string) error {
	return g.change(func() error { return g.inner.Remove(name) })
}

func (g guardedFS) MkdirAll(dir string) error {
	return g.change(func() error { return g.inner.MkdirAll(dir) })
}

func (g guardedFS) SyncDir(dir string) error { return g.explain(g.inner.SyncDir(dir)) }

func (g guardedFS) OpenRead(name string) (File, error) {
	f, err := g.inner.OpenRead(name)
	return f, g.explain(err)
}

func (g guardedFS) List(dir string) ([]string, error) {
	names, err := g.inner.List(dir)
	return names, g.explain(err)
}

func (g guardedFS) FreeBytes(dir string) (int64, error) { return g.inner.FreeBytes(dir) }
