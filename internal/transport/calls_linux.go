package transport

import (
	"github.com/hapaxkv/hapax/internal/base/loglevel"
	"github.com/hapaxkv/hapax/internal/session"
	"github.com/hapaxkv/hapax/internal/transport/netpoll"
)

// socketCalls makes the reads and writes of a round. Where the system has io_uring, one
// system call makes several.
type socketCalls struct {
	*netpoll.Vector          // nil without io_uring: one system call per socket
	slots           [][]byte // a read buffer for each connection of a batch
	reads           [netpoll.VectorCalls]readResult
	sends           []send
	broken          bool
}

// readResult is what the read into a slot has returned.
type readResult struct {
	sizeBytes int
	err       error
}

// send is a write that the vector will make.
type send struct {
	c         *conn
	sizeBytes int
}

// newSocketCalls returns an error if io_uring is wanted but not available. The result
// is usable nevertheless.
func newSocketCalls(wanted bool) (*socketCalls, error) {
	s := &socketCalls{slots: make([][]byte, netpoll.VectorCalls)}
	for i := range s.slots {
		s.slots[i] = make([]byte, session.ReadBytes)
	}
	if !wanted {
		return s, nil
	}
	v, err := netpoll.NewVector()
	if err != nil {
		return s, err
	}
	s.Vector = v
	return s, nil
}

// fit returns how many of n calls to make with one system call. 1 means an ordinary
// call.
func (s *socketCalls) fit(n int) int {
	if s.Vector == nil || s.broken {
		return 1
	}
	return min(n, netpoll.VectorCalls)
}

func (s *socketCalls) send(c *conn, b []byte) {
	s.Send(c.FD(), b)
	s.sends = append(s.sends, send{c, len(b)})
}

// Reset removes the finished calls.
func (s *socketCalls) Reset() {
	s.Vector.Reset()
	clear(s.sends)
	s.sends = s.sends[:0]
}

func (s *socketCalls) close() {
	if s.Vector != nil {
		s.Vector.Close()
	}
}

// runCalls makes the calls of the loop's vector. If io_uring fails, the loop continues
// with ordinary calls. A call that was not made looks like a socket that was not ready,
// so epoll reports that socket again.
func (l *loop) runCalls() {
	if err := l.calls.Run(); err != nil {
		l.instance.Logf(loglevel.Warning, "Using one system call per socket from now on, because io_uring failed: %v", err)
		l.calls.broken = true
		l.all.batched.Store(false)
	}
}
