package transport

import (
	"bytes"
	"context"
	"errors"
	"io"
	"net"
	"os"
	"slices"
	"sync"

	"golang.org/x/sys/unix"

	"github.com/hapaxkv/hapax/internal/base/rawio"
	"github.com/hapaxkv/hapax/internal/transport/netpoll"
)

// shuttle passes bytes between pairs of sockets in one event loop, many with one system call. It does only the
// common case: at the first full socket, end of input or error, it gives the pair back, and carry does the rest.
// The loop runs only while there are pairs. With 50 clients, it took about 27 µs of CPU for a request, and carry 40.
type shuttle struct {
	noURing bool

	mu   sync.Mutex      // the loop holds it during a round
	poll *netpoll.Poller // nil while no loop runs
	ends map[int]*end    // by descriptor
}

// shuttleFor returns nil unless t has event loops.
func shuttleFor(t Transport) *shuttle {
	if _, ok := t.(*loops); !ok {
		return nil
	}
	return &shuttle{noURing: !t.Batched()}
}

// end is one socket of a pair.
type end struct {
	fd     int
	other  *end
	got    []byte        // read from it, and not yet written to the other one
	failed bool          // a read or write needs carry
	back   chan struct{} // closed when the loop has given the pair back
}

// shuttleIdleMilli is how long a loop without pairs waits for a new one.
const shuttleIdleMilli = 1000

// pass takes two sockets until ctx ends, or until they need more than the shuttle does. It returns two others for
// the same connections. After an error all are closed.
func (s *shuttle) pass(ctx context.Context, client, server *net.TCPConn) (duplex, duplex, error) {
	a, b := &end{back: make(chan struct{})}, &end{}
	a.other, b.other, b.back = b, a, a.back
	var errA, errB error
	a.fd, errA = duplicate(client)
	b.fd, errB = duplicate(server)
	client.Close() // otherwise each packet would also wake the poller of Go's runtime
	server.Close()
	if errA == nil && errB == nil && s.add(a) == nil {
		select {
		case <-a.back:
		case <-ctx.Done():
			s.mu.Lock()
			s.giveBack(a)
			s.mu.Unlock()
		}
	}
	newClient, errC := fileConn(a.fd)
	newServer, errS := fileConn(b.fd)
	if err := errors.Join(errA, errB, errC, errS); err != nil {
		closeAll(newClient, newServer)
		return nil, nil, err
	}
	return resume(newClient, a.got), resume(newServer, b.got), nil
}

func resume(conn duplex, got []byte) duplex {
	return resumed{conn, io.MultiReader(bytes.NewReader(got), conn)}
}

// resumed is a connection from which some bytes were read too early.
type resumed struct {
	duplex
	rest io.Reader
}

func (r resumed) Read(b []byte) (int, error) { return r.rest.Read(b) }

func (s *shuttle) add(e *end) (err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.poll == nil {
		if s.poll, err = netpoll.New(); err != nil {
			return err
		}
		s.ends = map[int]*end{}
		go s.run(s.poll)
	}
	s.ends[e.fd], s.ends[e.other.fd] = e, e.other
	if err = errors.Join(s.poll.Add(e.fd, netpoll.Read), s.poll.Add(e.other.fd, netpoll.Read)); err != nil {
		s.giveBack(e)
	}
	return err
}

// giveBack removes the pair of e, if the loop still has it. s.mu is held.
func (s *shuttle) giveBack(e *end) {
	if s.ends[e.fd] != e {
		return
	}
	for _, e := range []*end{e, e.other} {
		delete(s.ends, e.fd)
		_ = s.poll.Remove(e.fd)
	}
	close(e.back)
}

func (s *shuttle) run(poll *netpoll.Poller) {
	calls, _ := newSocketCalls(!s.noURing) // it works without io_uring, too
	defer calls.close()
	defer poll.Close()
	var ready []*end
	for running := true; running; {
		events, err := poll.Wait(shuttleIdleMilli)
		s.mu.Lock()
		for some := range slices.Chunk(events, calls.fit(netpoll.VectorCalls)) {
			ready = ready[:0]
			for _, event := range some {
				if e := s.ends[event.FD]; e != nil {
					ready = append(ready, e)
				}
			}
			s.round(calls, ready)
		}
		if running = err == nil && len(events)+len(s.ends) > 0; !running {
			for _, e := range s.ends {
				s.giveBack(e)
			}
			s.poll = nil
		}
		s.mu.Unlock()
	}
}

// round reads once from each socket, and writes that to its other one.
func (s *shuttle) round(calls *socketCalls, ready []*end) {
	if calls.fit(len(ready)) > 1 {
		passTogether(calls, ready)
	} else {
		for _, e := range ready {
			n, err := rawio.Read(e.fd, calls.slots[0])
			if e.read(calls.slots[0], n, err); len(e.got) > 0 {
				e.wrote(rawio.Write(e.other.fd, e.got))
			}
		}
	}
	for _, e := range ready {
		if e.failed {
			s.giveBack(e)
		}
	}
}

// passTogether makes all reads with one system call, and all writes with another one. If io_uring fails, the
// calls look like those on sockets that are not ready.
func passTogether(calls *socketCalls, ready []*end) {
	for i, e := range ready {
		calls.Recv(e.fd, calls.slots[i])
	}
	calls.broken = calls.Run() != nil
	for i, e := range ready {
		n, err := calls.Result(i)
		e.read(calls.slots[i], n, err)
	}
	calls.Reset()
	for _, e := range ready {
		if len(e.got) > 0 {
			calls.Send(e.other.fd, e.got)
		}
	}
	calls.broken = calls.Run() != nil
	sends := 0
	for _, e := range ready {
		if len(e.got) > 0 {
			e.wrote(calls.Result(sends))
			sends++
		}
	}
	calls.Reset()
}

func (e *end) read(buf []byte, n int, err error) {
	e.got, e.failed = buf[:max(n, 0)], n <= 0 && err != unix.EAGAIN && err != unix.EINTR
}

// wrote keeps what was not written. carry meets the same error again.
func (e *end) wrote(n int, _ error) {
	e.got = bytes.Clone(e.got[max(n, 0):]) // the buffer is used for the next read
	e.failed = len(e.got) > 0
}

// asSocket returns a socket for a connection that has none of its own, because it is inside the TLS between two
// nodes.
func asSocket(conn duplex) (net.Conn, error) {
	fds, err := unix.Socketpair(unix.AF_UNIX, unix.SOCK_STREAM|unix.SOCK_CLOEXEC, 0)
	if err != nil {
		return nil, errors.Join(os.NewSyscallError("socketpair", err), conn.Close())
	}
	near, errNear := fileConn(fds[0])
	far, errFar := fileConn(fds[1])
	if err := errors.Join(errNear, errFar); err != nil {
		closeAll(conn, near, far)
		return nil, err
	}
	go carry(conn, near)
	return far, nil
}

// fileConn gives a descriptor to Go's runtime.
func fileConn(fd int) (duplex, error) {
	if fd < 0 {
		return nil, unix.EBADF
	}
	file := os.NewFile(uintptr(fd), "socket")
	defer file.Close()
	conn, err := net.FileConn(file)
	if err != nil {
		return nil, err
	}
	return conn.(duplex), nil
}
