package testserver

import (
	"fmt"
	"os"
	"strconv"
	"sync"
	"syscall"
	"testing"
)

// FreePort returns a TCP port that belongs to t until it ends, also while no server listens on it.
func FreePort(t testing.TB) string {
	t.Helper()
	port, release, err := ReservePort()
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(release)
	return port
}

// SocketDir is t.TempDir for Unix sockets. Their paths may have only 103 bytes on macOS, where TMPDIR alone has 49,
// and t.TempDir adds the name of the test.
func SocketDir(t testing.TB) string {
	t.Helper()
	dir, err := os.MkdirTemp("", "")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { os.RemoveAll(dir) })
	return dir
}

// ReservePort is FreePort for a program that is no test.
//
// The kernel chooses the port for a socket that stays bound and never listens. While that socket is open, the kernel
// chooses this port for nobody else. A server that names the port can listen on it, because servers set SO_REUSEADDR.
//
// Handing a listener to the server would not do. Most other programs cannot take one, and a listener that stays open
// across a restart accepts the connections that a stopped server must refuse.
func ReservePort() (port string, release func(), err error) {
	fd, err := newSocket()
	if err != nil {
		return "", nil, fmt.Errorf("reserving a port: %w", err)
	}
	number, err := bindAnyPort(fd)
	if err != nil {
		syscall.Close(fd)
		return "", nil, fmt.Errorf("reserving a port: %w", err)
	}
	return strconv.Itoa(number), sync.OnceFunc(func() { syscall.Close(fd) }), nil
}

// newSocket returns a TCP socket that no child process inherits.
func newSocket() (fd int, err error) {
	syscall.ForkLock.RLock()
	defer syscall.ForkLock.RUnlock()
	fd, err = syscall.Socket(syscall.AF_INET, syscall.SOCK_STREAM, 0)
	if err == nil {
		syscall.CloseOnExec(fd)
	}
	return fd, err
}

// bindAnyPort uses the wildcard address. That reserves the port on all loopback addresses, and macOS lets two
// sockets share a port only if their addresses differ.
func bindAnyPort(fd int) (port int, err error) {
	if err := syscall.SetsockoptInt(fd, syscall.SOL_SOCKET, syscall.SO_REUSEADDR, 1); err != nil {
		return 0, err
	}
	if err := syscall.Bind(fd, &syscall.SockaddrInet4{}); err != nil {
		return 0, err
	}
	addr, err := syscall.Getsockname(fd)
	if err != nil {
		return 0, err
	}
	return addr.(*syscall.SockaddrInet4).Port, nil
}
