//go:build unix

package server

import (
	"net"
	"syscall"

	"golang.org/x/sys/unix"

	"github.com/hapaxkv/hapax/internal/base/loglevel"
)

// setBacklog applies tcp-backlog. A second listen call on a bound socket changes the
// length of its queue.
func (s *Server) setBacklog(l net.Listener) {
	raw, ok := l.(syscall.Conn)
	if !ok || s.opts.Backlog <= 0 {
		return
	}
	conn, err := raw.SyscallConn()
	if err != nil {
		return
	}
	_ = conn.Control(func(fd uintptr) {
		if err := unix.Listen(int(fd), s.opts.Backlog); err != nil {
			s.logf(loglevel.Warning, "Could not apply tcp-backlog to %v, so the system's default applies: %v", l.Addr(), err)
		}
	})
}

// bindUnix creates a socket file with permissions perm, or by umask if perm is 0. It
// replaces an old file that no process listens on.
func bindUnix(path string, perm uint32) (net.Listener, error) {
	_ = unix.Unlinkat(unix.AT_FDCWD, path, 0) // not through vfs: a socket is not a file of the store
	l, err := net.ListenUnix("unix", &net.UnixAddr{Name: path})
	if err != nil {
		return nil, err
	}
	if perm != 0 {
		if err := unix.Chmod(path, perm); err != nil {
			l.Close()
			return nil, err
		}
	}
	return unixListener{l, idOf(path)}, nil
}

// unixListener removes its socket file at Close, unless the name belongs to another file by then. That happens if the
// socket's directory was replaced, and another server has started there.
type unixListener struct {
	*net.UnixListener
	file [2]uint64
}

func (l unixListener) Close() error {
	l.SetUnlinkOnClose(idOf(l.Addr().String()) == l.file)
	return l.UnixListener.Close()
}

// idOf returns the device and inode of a file, or zeros after an error.
func idOf(path string) [2]uint64 {
	var st unix.Stat_t
	_ = unix.Lstat(path, &st)
	return [2]uint64{uint64(st.Dev), st.Ino}
}
