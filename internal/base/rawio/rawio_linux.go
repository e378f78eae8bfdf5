package rawio

import (
	"unsafe"

	"golang.org/x/sys/unix"
)

func read(fd int, b []byte) (int, error)  { return call(unix.SYS_READ, fd, b) }
func write(fd int, b []byte) (int, error) { return call(unix.SYS_WRITE, fd, b) }

func call(number uintptr, fd int, b []byte) (int, error) {
	n, _, errno := unix.RawSyscall(number, uintptr(fd), uintptr(unsafe.Pointer(unsafe.SliceData(b))), uintptr(len(b)))
	if errno != 0 {
		return -1, errno
	}
	return int(n), nil
}
