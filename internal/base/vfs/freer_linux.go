package vfs

import (
	"os"

	"golang.org/x/sys/unix"
)

// openToCut opens a file that a Freer is about to remove. It returns nil if the file must be freed at once.
func openToCut(name string) (f *os.File, sizeBytes int64) {
	info, err := os.Lstat(name)
	if err != nil || !info.Mode().IsRegular() || info.Size() <= freeStepBytes || !leasesSeeAllReaders(name) {
		return nil, 0
	}
	// O_NONBLOCK, because the call would otherwise wait for another process's lease.
	if f, err = os.OpenFile(name, os.O_WRONLY|unix.O_NONBLOCK, 0); err != nil {
		return nil, 0
	}
	return f, info.Size()
}

// leasesSeeAllReaders is false for overlayfs, which grants a lease although the file below it has readers. There, even
// opening a file for writing may copy all of it.
func leasesSeeAllReaders(name string) bool {
	var st unix.Statfs_t
	return unix.Statfs(name, &st) == nil && (st.Type == unix.EXT4_SUPER_MAGIC || st.Type == unix.XFS_SUPER_MAGIC)
}

// hasName tells whether f may still have a hard link. A file that has lost its last one cannot get another.
func hasName(f *os.File) bool {
	var st unix.Stat_t
	return unix.Fstat(int(f.Fd()), &st) != nil || st.Nlink > 0
}

// cutIfUnshared shortens f under a write lease. The kernel refuses the lease with EAGAIN while anybody else has the file
// open or mapped. Each cut takes its own lease, so a process that opens the file through /proc waits for one cut at most.
// The kernel then sends SIGIO, which Go ignores.
func cutIfUnshared(f *os.File, toBytes int64) error {
	if _, err := unix.FcntlInt(f.Fd(), unix.F_SETLEASE, unix.F_WRLCK); err != nil {
		return err
	}
	err := f.Truncate(toBytes)
	_, _ = unix.FcntlInt(f.Fd(), unix.F_SETLEASE, unix.F_UNLCK) // it fails only if the lease has ended
	if err != nil {
		return err
	}
	return f.Sync() // a journal would otherwise collect many cuts, and discard their blocks in one commit
}
