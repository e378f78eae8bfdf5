package transport

import (
	"syscall"
	"unsafe"

	"golang.org/x/sys/unix"

	"github.com/hapaxkv/hapax/internal/session"
)

// writePartsNow is writev(2): it writes at most session.MaxParts parts with one call, as package rawio does.
func writePartsNow(fd int, parts [][]byte) (int, error) {
	var vector [session.MaxParts]syscall.Iovec
	for i, b := range parts {
		vector[i].Base = unsafe.SliceData(b)
		vector[i].SetLen(len(b))
	}
	n, _, errno := unix.RawSyscall(unix.SYS_WRITEV, uintptr(fd), uintptr(unsafe.Pointer(&vector)), uintptr(len(parts)))
	if errno != 0 {
		return -1, errno
	}
	return int(n), nil
}
