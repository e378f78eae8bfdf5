package transport

import (
	"crypto/tls"
	"errors"
	"io"
	"net"
	"sync"
	"syscall"

	"golang.org/x/sys/unix"

	"github.com/hapaxkv/hapax/internal/base/cpus"
	"github.com/hapaxkv/hapax/internal/base/loglevel"
	"github.com/hapaxkv/hapax/internal/base/rawio"
	"github.com/hapaxkv/hapax/internal/command"
	"github.com/hapaxkv/hapax/internal/session"
	"github.com/hapaxkv/hapax/internal/session/buffers"
	"github.com/hapaxkv/hapax/internal/transport/tlsconn"
)

// A connection with TLS begins in a goroutine, which agrees on the keys. Then an event loop
// serves it like the others. Between socket and session, the loop decrypts and encrypts.

// handshakes are connections that agree on their keys.
type handshakes struct {
	run     *tlsconn.Handshakes
	all     sync.WaitGroup
	mu      sync.Mutex
	sockets map[net.Conn]struct{}
	ended   bool
}

func newHandshakes() handshakes {
	return handshakes{
		run:     tlsconn.NewHandshakes(max(1, cpus.Count()/2), handshakeTimeout),
		sockets: make(map[net.Conn]struct{}),
	}
}

// begin returns false if the server stops.
func (h *handshakes) begin(socket net.Conn) bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	if !h.ended {
		h.all.Add(1)
		h.sockets[socket] = struct{}{}
	}
	return !h.ended
}

func (h *handshakes) done(socket net.Conn) {
	h.mu.Lock()
	delete(h.sockets, socket)
	h.mu.Unlock()
	h.all.Done()
}

// end stops all handshakes and waits for their goroutines.
func (h *handshakes) end() {
	h.mu.Lock()
	h.ended = true
	for socket := range h.sockets {
		socket.Close()
	}
	h.mu.Unlock()
	h.all.Wait()
}

func (a *loops) Adopt(socket net.Conn, config func() *tls.Config, from *command.Origin) {
	if _, ok := socket.(syscall.Conn); !ok {
		var err error
		if socket, err = asSocket(socket.(duplex)); err != nil {
			a.instance.Logf(loglevel.Warning, "Accepting client connection: %v", err)
			return
		}
	}
	if c := a.admit(socket, config != nil, from); c != nil {
		go a.startConn(c, socket, config)
	}
}

// admit returns the connection for a new socket, or closes the socket and returns nil. It runs before the next socket is
// accepted, or a burst of clients beyond maxclients could take all descriptors for a moment.
func (a *loops) admit(socket net.Conn, useTLS bool, from *command.Origin) *conn {
	if !a.tls.begin(socket) {
		socket.Close()
		return nil
	}
	c := &conn{loop: a.next()}
	addr, laddr, unixSocket := ends(socket, from)
	c.Session.Init(a.instance, c, addr, laddr, descriptor(socket), unixSocket)
	c.ComesFrom(from)
	if useTLS {
		c.shaking = socket
		c.UseTLS()
	}
	text := a.instance.Accept(&c.Session)
	if text == "" {
		return c
	}
	if !useTLS {
		_, _ = io.WriteString(socket, text) // it fits into the empty buffer of a new socket
	}
	socket.Close()
	a.tls.done(socket)
	return nil
}

// startConn does the handshake of a new connection, if it has TLS, and gives it to its loop. The loop has its own
// copy of the descriptor, because that of socket belongs to the Go runtime. The copy is made after the handshake,
// because maxclients counts one descriptor for each client, and in a burst most clients wait for their handshake.
func (a *loops) startConn(c *conn, socket net.Conn, config func() *tls.Config) {
	defer a.tls.done(socket)
	defer a.instance.ReportPanic("handshake")
	defer socket.Close()
	if config != nil {
		var err error
		if c.tls, err = a.tls.run.Run(socket, config()); err != nil {
			a.instance.Logf(loglevel.Verbose, "TLS with client %s: %v", c.Addr(), err)
			c.Release(&buffers.Pool{})
			return
		}
	}
	fd, err := duplicate(socket.(syscall.Conn))
	if err != nil {
		if !errors.Is(err, net.ErrClosed) { // by CLIENT KILL or by the shutdown
			a.instance.Logf(loglevel.Warning, "Accepting client connection: %v", err)
		}
		c.Release(&buffers.Pool{})
		return
	}
	c.SetFD(fd)
	tuneSocket(fd, a.instance.Tunables().TCPKeepaliveSec)
	socket.Close() // before the loop watches the copy, so that Go's runtime watches it no more
	c.loop.post(func(in *inbox) { in.fresh = append(in.fresh, c) })
}

// duplicate returns a copy of a socket's descriptor.
func duplicate(socket syscall.Conn) (fd int, err error) {
	raw, err := socket.SyscallConn()
	if err != nil {
		return -1, err
	}
	control := raw.Control(func(own uintptr) {
		fd, err = unix.FcntlInt(own, unix.F_DUPFD_CLOEXEC, 0)
	})
	return fd, errors.Join(control, err)
}

// room returns the buffer for the next bytes of the socket. With TLS they are ciphertext.
func (c *conn) room(shared []byte) []byte {
	if c.tls != nil {
		return shared
	}
	return c.Space(shared)
}

// sealed returns how much ciphertext waits to be sent.
func (c *conn) sealed() int {
	if c.tls == nil {
		return 0
	}
	return len(c.tls.Pending())
}

// decrypt runs the requests in received ciphertext. It returns false if the connection cannot
// continue.
func (l *loop) decrypt(c *conn, ciphertext []byte) bool {
	if l.plain == nil {
		l.plain = make([]byte, session.ReadBytes)
	}
	c.tls.Feed(ciphertext)
	for {
		n, err := c.tls.Read(c.Space(l.plain))
		if n > 0 {
			l.ex.Receive(&c.Session, l.plain, n)
		}
		switch err {
		case nil:
		case tlsconn.ErrWouldBlock:
			return true
		case io.EOF:
			c.InputEnded()
			return true
		default:
			l.instance.Logf(loglevel.Verbose, "TLS with client %s: %v", c.Addr(), err)
			return false
		}
	}
}

// front returns the first bytes to write to c's socket.
func (l *loop) front(c *conn) []byte {
	if c.tls == nil {
		return c.Front(writeBytes)
	}
	if c.sealed() == 0 {
		parts, size := c.AppendFront(l.parts[:0], tlsconn.WriteBytes)
		for _, part := range parts {
			if c.tls.Write(part) != nil {
				break // the next read reports it
			}
		}
		clear(parts)
		l.parts = parts
		c.MarkSent(&l.ex.Buffers, size)
	}
	return c.tls.Pending()
}

// endTLS tells the client that no more data follows, if its socket has room for that.
func (c *conn) endTLS() {
	if c.tls == nil {
		return
	}
	c.tls.End()
	_, _ = rawio.Write(c.FD(), c.tls.Pending())
}
