package vfs

import (
	"errors"

	"golang.org/x/sys/unix"
)

// Allocate makes f at least sizeBytes long. The disk reserves the new space, which reads as zeros, but nothing
// is written to it. If f cannot do that, IsUnsupported is true for the error.
func Allocate(f File, sizeBytes int64) error {
	o, ok := f.(*osFile)
	if !ok {
		return errors.ErrUnsupported
	}
	for {
		switch err := unix.Fallocate(int(o.f.Fd()), 0, 0, sizeBytes); {
		case err == nil:
			return nil
		case !errors.Is(err, unix.EINTR):
			return pathError("fallocate", o.f.Name(), err)
		}
	}
}

// DropCache lets the system reuse the memory in which it keeps the synced parts of f. It is only a hint.
func DropCache(f File) {
	o, ok := f.(*osFile)
	if ok {
		_ = unix.Fadvise(int(o.f.Fd()), 0, 0, unix.FADV_DONTNEED)
	}
}
