//go:build unix

package vfs

import (
	"errors"
	"io"
	"os"
	"path/filepath"
	"time"

	"golang.org/x/sys/unix"
)

// A ReadOnly takes the lock briefly to check whether a server holds it. So Lock retries
// for a little longer than that takes.
const (
	lockTries = 20
	lockPause = 5 * time.Millisecond
)

func (osFS) Lock(name string) (io.Closer, error) {
	for try := 1; ; try++ {
		file, err := flock(name, os.O_RDWR|os.O_CREATE, unix.LOCK_EX)
		if err == nil {
			return exclusiveLock{file, markLocked(name)}, nil
		}
		if try == lockTries || !errors.Is(err, ErrLocked) {
			return nil, err
		}
		time.Sleep(lockPause)
	}
}

func (readOnlyFS) Lock(name string) (io.Closer, error) { return flock(name, os.O_RDONLY, unix.LOCK_SH) }

type exclusiveLock struct {
	file   io.Closer
	unmark func()
}

func (l exclusiveLock) Close() error {
	l.unmark()
	return l.file.Close()
}

// flock opens a file and locks it. The lock belongs to the open file, so the kernel releases it when the process ends,
// for whatever reason.
func flock(name string, openFlags, how int) (io.Closer, error) {
	if isMarkedLocked(name) {
		return nil, pathError("lock", name, ErrLocked)
	}
	f, err := os.OpenFile(filepath.FromSlash(name), openFlags, filePerm)
	if err != nil {
		return nil, err
	}
	err = unix.Flock(int(f.Fd()), how|unix.LOCK_NB)
	if err == nil {
		return f, nil
	}
	if errors.Is(err, unix.EWOULDBLOCK) {
		err = ErrLocked
	}
	_ = f.Close()
	return nil, pathError("lock", name, err)
}
