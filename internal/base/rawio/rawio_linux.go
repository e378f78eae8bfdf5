package rawio

import (
	"unsafe"

	"golang.org/x/sys/unix"
)

// These calls go straight to the socket, where read(2) and write(2) first pass the checks for files.
func read(fd int, b []byte) (int, error)  { return call(unix.SYS_RECVFROM, fd, b) }
func write(fd int, b []byte) (int, error) { return call(unix.SYS_SENDTO, fd, b) }

func call(number uintptr, fd int, b []byte) (int, error) {
	n, _, errno := unix.RawSyscall6(number, uintptr(fd), uintptr(unsafe.Pointer(unsafe.SliceData(b))), uintptr(len(b)), 0, 0, 0)
	if errno != 0 {
		return -1, errno
	}
	return int(n), nil
}
