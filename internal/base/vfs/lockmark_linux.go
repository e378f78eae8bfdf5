package vfs

import (
	"hash/crc32"
	"os"
	"path/filepath"

	"golang.org/x/sys/unix"
)

// If somebody removes a lock file, a second server could lock a new one, and both would use the directory. So the holder
// also sets a mark: an fcntl lock on one byte of the directory, at an offset that the file's name gives. It does not use
// flock, because a script may hold that on the directory. If the mark cannot be set, only the lock file protects.

func markRange(name string, kind int16) *unix.Flock_t {
	return &unix.Flock_t{Type: kind, Start: int64(crc32.ChecksumIEEE([]byte(filepath.Base(name)))), Len: 1}
}

// markLocked marks a lock file's name until unmark is called, or the process ends.
func markLocked(name string) (unmark func()) {
	dir, err := os.Open(filepath.Dir(name))
	if err != nil {
		return func() {}
	}
	_ = unix.FcntlFlock(dir.Fd(), unix.F_OFD_SETLK, markRange(name, unix.F_RDLCK)) // a directory takes no write lock
	return func() { _ = dir.Close() }
}

func isMarkedLocked(name string) bool {
	dir, err := os.Open(filepath.Dir(name))
	if err != nil {
		return false
	}
	defer dir.Close()
	found := markRange(name, unix.F_WRLCK)
	return unix.FcntlFlock(dir.Fd(), unix.F_OFD_GETLK, found) == nil && found.Type == unix.F_RDLCK && found.Len == 1
}
