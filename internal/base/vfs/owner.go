//go:build unix

package vfs

import (
	"errors"
	"io"
	"io/fs"
	"os"
	"path"
	"syscall"
)

// KeepingOwners is OS for a tool that root may run in the directories of a service. What root creates gets the owner of
// the directory that it is in, so the service can still read and replace it.
func KeepingOwners() FS {
	if os.Geteuid() != 0 {
		return OS()
	}
	return ownerFS{}
}

type ownerFS struct{ osFS }

func (o ownerFS) Create(name string) (File, error) {
	f, err := o.osFS.Create(name)
	if err == nil {
		InheritOwner(name)
	}
	return f, err
}

func (o ownerFS) Lock(name string) (io.Closer, error) {
	_, missing := os.Lstat(name)
	lock, err := o.osFS.Lock(name)
	if err == nil && missing != nil {
		InheritOwner(name)
	}
	return lock, err
}

func (o ownerFS) MkdirAll(dir string) error {
	dir = path.Clean(dir)
	if _, err := os.Stat(dir); !errors.Is(err, fs.ErrNotExist) || dir == path.Dir(dir) {
		return o.osFS.MkdirAll(dir)
	}
	if err := o.MkdirAll(path.Dir(dir)); err != nil {
		return err
	}
	err := o.osFS.MkdirAll(dir)
	if err == nil {
		InheritOwner(dir)
	}
	return err
}

// InheritOwner is for a file that another program has created for root. It ignores errors, because some file systems
// have no owners, or do not trust root.
func InheritOwner(name string) {
	var dir syscall.Stat_t
	if os.Geteuid() == 0 && syscall.Stat(path.Dir(name), &dir) == nil && dir.Uid != 0 {
		_ = os.Lchown(name, int(dir.Uid), int(dir.Gid))
	}
}
