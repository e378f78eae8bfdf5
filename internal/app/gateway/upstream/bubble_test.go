package upstream

import (
	"context"
	"io"
	"net"
	"sync"
	"syscall"
	"testing"
	"testing/synctest"
	"time"
)

// inBubble runs a test with a fake on the clock of synctest. A connection that is still open at the end fails the test.
func inBubble(t *testing.T, usual behaviour, test func(*testing.T, *fake)) {
	t.Helper()
	inBubbleOver(t, "http", usual, test)
}

func inBubbleOver(t *testing.T, scheme string, usual behaviour, test func(*testing.T, *fake)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		l, service := listenOnSocket(t)
		service.URL.Scheme = scheme
		f, changes := unstartedFake(t, l, service, usual), new(signal)
		var dialing sync.Mutex
		f.once.options.Dial = func(context.Context) (net.Conn, error) {
			dialing.Lock()
			defer dialing.Unlock()
			if f.down.Load() {
				return nil, errRefused
			}
			near, err := net.DialUnix("unix", nil, l.Addr().(*net.UnixAddr))
			if err != nil {
				return nil, err
			}
			far, err := l.AcceptUnix()
			if err != nil {
				return nil, err
			}
			f.newest.Store(&bubbleConn{far, changes})
			go f.serve(bubbleConn{far, changes})
			return bubbleConn{near, changes}, nil
		}
		test(t, f)
		time.Sleep(idleTime)
		synctest.Wait()
		if n := f.open.Load(); n != 0 {
			t.Errorf("%d connections are still open", n)
		}
	})
}

// bubbleConn is a real socket, because wire asks the kernel about it. But it waits on a channel, because a bubble's clock
// stands still while a goroutine waits for a socket. A Unix socket has delivered its bytes when a write returns.
type bubbleConn struct {
	*net.UnixConn
	changes *signal
}

func (c bubbleConn) Read(p []byte) (int, error) {
	n, err := c.await(syscall.RawConn.Read, syscall.Read, p)
	if n == 0 && err == nil && len(p) > 0 {
		err = io.EOF
	}
	return n, err
}

func (c bubbleConn) Write(p []byte) (written int, err error) {
	for n := 0; written < len(p) && err == nil; written += n {
		n, err = c.await(syscall.RawConn.Write, syscall.Write, p[written:])
	}
	return written, err
}

// await repeats a system call after each change, until it would not block.
func (c bubbleConn) await(with func(syscall.RawConn, func(uintptr) bool) error, call func(int, []byte) (int, error), p []byte) (n int, err error) {
	raw, _ := c.SyscallConn()
	for {
		changed := c.changes.next()
		if closed := with(raw, func(fd uintptr) bool { n, err = call(int(fd), p); return true }); closed != nil {
			return 0, closed
		}
		if err != syscall.EAGAIN {
			c.changes.raise()
			return max(n, 0), err
		}
		<-changed
	}
}

func (c bubbleConn) Close() error {
	defer c.changes.raise()
	return c.UnixConn.Close()
}

func (c bubbleConn) SetDeadline(at time.Time) error {
	defer c.changes.raise()
	return c.UnixConn.SetDeadline(at)
}

// signal wakes all who wait for the next change.
type signal struct {
	mu      sync.Mutex
	changed chan struct{}
}

func (s *signal) next() <-chan struct{} {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.changed == nil {
		s.changed = make(chan struct{})
	}
	return s.changed
}

func (s *signal) raise() {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.changed != nil {
		close(s.changed)
		s.changed = nil
	}
}

var errRefused = &net.OpError{Op: "dial", Err: syscall.ECONNREFUSED}
