package vfs

import (
	"errors"

	"golang.org/x/sys/unix"
)

// ReadCached reads what the page cache has of f from off on, and never waits for the disk. So it may read less than the
// file has. It fails if it can read nothing, or if f cannot do this.
func ReadCached(f File, p []byte, off int64) (int, error) {
	o, ok := f.(*osFile)
	if !ok {
		return 0, errors.ErrUnsupported
	}
	n, err := unix.Preadv2(int(o.f.Fd()), [][]byte{p}, off, unix.RWF_NOWAIT)
	return max(n, 0), err
}
