//go:build unix

package vfs

import "golang.org/x/sys/unix"

// ReadOnly returns the machine's file system for tools that only read. It needs no write
// permission, and everything that would change a file fails with EROFS. Lock takes a
// shared lock on an existing file, so several readers can hold it.
func ReadOnly() FS { return readOnlyFS{} }

type readOnlyFS struct{ osFS }

func (r readOnlyFS) Open(name string) (File, error) { return r.OpenRead(name) }

func (readOnlyFS) OpenDirect(name string) (DirectFile, error) {
	return nil, pathError("open", name, unix.EROFS)
}

func (readOnlyFS) Create(name string) (File, error) {
	return nil, pathError("create", name, unix.EROFS)
}

func (readOnlyFS) Rename(_, to string) error { return pathError("rename", to, unix.EROFS) }

func (readOnlyFS) Remove(name string) error { return pathError("remove", name, unix.EROFS) }

func (readOnlyFS) MkdirAll(dir string) error { return pathError("mkdir", dir, unix.EROFS) }

func (readOnlyFS) SyncDir(dir string) error { return pathError("syncdir", dir, unix.EROFS) }
