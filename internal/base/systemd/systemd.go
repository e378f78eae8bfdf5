// Package systemd speaks the two protocols between systemd and a service: sd_notify and socket activation. Without
// systemd's variables in the environment it does nothing.
package systemd

import (
	"fmt"
	"net"
	"os"
	"strings"
	"unicode"

	"github.com/coreos/go-systemd/v22/activation"
	"github.com/coreos/go-systemd/v22/daemon"
	"golang.org/x/sys/unix"
)

// Notify sends lines as sd_notify does, to the socket that NOTIFY_SOCKET names. An @ at the beginning of the
// name stands for a zero byte. Package net handles this too.
func Notify(socket string, lines ...string) error {
	if socket == "" {
		return nil
	}
	conn, err := net.Dial("unixgram", socket)
	if err != nil {
		return err
	}
	defer conn.Close()
	_, err = conn.Write([]byte(strings.Join(lines, "\n")))
	return err
}

// Reloading returns the message that begins a reload. Type=notify-reload ignores it without the time.
func Reloading() string { return daemon.SdNotifyReloading + "\n" + daemon.SdNotifyMonotonicUsec() }

// Status returns the message that makes systemctl status show text, or nothing if text is empty. systemd ignores a
// message of more than 4 KiB or with invalid UTF-8, and would take a second line for another command.
func Status(text string) string {
	const maxBytes = 2000
	line := strings.Join(strings.FieldsFunc(text, unicode.IsControl), " ")
	return "STATUS=" + strings.ToValidUTF8(line[:min(len(line), maxBytes)], "?")
}

// Socket is a listening socket that the process has inherited. It stays open in systemd after Close.
type Socket struct {
	net.Listener
	Name string // FileDescriptorName in the socket's unit
	file *os.File
}

// Sockets returns the sockets that were passed to this process. Call it once.
func Sockets() (all []Socket, err error) {
	for _, file := range activation.Files(false) {
		s, fd := Socket{Name: file.Name(), file: file}, int(file.Fd())
		if kind, err := unix.GetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_TYPE); err != nil || kind != unix.SOCK_STREAM || isConnected(fd) {
			return nil, fmt.Errorf("descriptor %d of LISTEN_FDS is no listening socket. Use ListenStream= and Accept=no", fd)
		}
		if s.Listener, err = net.FileListener(s.file); err != nil {
			return nil, fmt.Errorf("descriptor %d of LISTEN_FDS: %w", fd, err)
		}
		all = append(all, s)
	}
	return all, nil
}

func isConnected(fd int) bool {
	_, err := unix.Getpeername(fd)
	return err == nil
}

// Queued reports whether a connection waits to be accepted. It also works after Close.
func (s Socket) Queued() (queued bool) {
	if raw, err := s.file.SyscallConn(); err == nil {
		_ = raw.Control(func(fd uintptr) {
			n, err := unix.Poll([]unix.PollFd{{Fd: int32(fd), Events: unix.POLLIN}}, 0)
			queued = err == nil && n > 0
		})
	}
	return queued
}
