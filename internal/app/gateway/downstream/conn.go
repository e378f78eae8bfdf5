// Package downstream has the connections of the gateway's clients, and the bodies that arrive on them.
//
// A client may take any time, but one that stalls is cut off after client-timeout. The package assumes that the
// http.Server serves a Listener, and has ConnContext. It knows no route, and never writes a response of its own.
package downstream

import (
	"context"
	"crypto/tls"
	"errors"
	"io"
	"net"
	"net/http"
	"os"
	"sync/atomic"
	"time"
)

// paceBytes is what a client must send or read in each client-timeout. So it holds a file for a limited time.
const paceBytes = 4 << 10

// Conn is the TCP connection of a client, below TLS. Only here can the gateway see every byte that
// moves, so this is where a slow client is told apart from a stalled one.
type Conn struct {
	net.Conn
	timeout time.Duration

	used    atomic.Bool // its first request has arrived
	unread  atomic.Bool // the client has its answer, but may still send its body
	tunnel  atomic.Bool // a WebSocket, which has no timeout
	stalled atomic.Bool // a write has timed out
	paced   atomic.Bool // an HTTP/1 client is reading the long response of a protected request

	renewBytes   atomic.Int64 // while an HTTP/1 body is being read, so many bytes renew the read deadline. Otherwise 0
	arrivedBytes int64        // since the last renewal
	renewed      atomic.Bool  // since Upload has looked. Buffers can keep bytes from it that have arrived
}

// Listener is a port of a gateway. Its http.Server also needs ConnContext and ConnState.
type Listener struct {
	net.Listener
	ClientTimeout time.Duration
}

// Accept implements net.Listener.
func (l Listener) Accept() (net.Conn, error) {
	c, err := l.Listener.Accept()
	if err != nil {
		return nil, err
	}
	return &Conn{Conn: c, timeout: l.ClientTimeout}, nil
}

type connKey struct{}

// ConnContext is for http.Server.
func ConnContext(ctx context.Context, c net.Conn) context.Context {
	return context.WithValue(ctx, connKey{}, ConnOf(c))
}

// ConnOf takes a connection of a Listener, with or without TLS.
func ConnOf(c net.Conn) *Conn {
	if secure, ok := c.(*tls.Conn); ok {
		c = secure.NetConn()
	}
	return c.(*Conn)
}

// ConnIn returns the connection on which a request has arrived.
func ConnIn(r *http.Request) *Conn { return r.Context().Value(connKey{}).(*Conn) }

// NoteUse reports whether the connection has waited for its first request until now.
func (c *Conn) NoteUse() (first bool) { return !c.used.Swap(true) }

// BecomeTunnel ends all timeouts of writes, for a WebSocket.
func (c *Conn) BecomeTunnel() { c.tunnel.Store(true) }

// SetPaced says whether the client must read paceBytes in each timeout. Otherwise one byte is enough.
func (c *Conn) SetPaced(paced bool) { c.paced.Store(paced) }

// DrainAtClose says that the client gets its answer while it may still send its body.
func (c *Conn) DrainAtClose() { c.unread.Store(true) }

// Read implements net.Conn.
func (c *Conn) Read(p []byte) (int, error) {
	n, err := c.Conn.Read(p)
	if enough := c.renewBytes.Load(); enough > 0 && n > 0 {
		if c.arrivedBytes += int64(n); c.arrivedBytes >= enough {
			c.arrivedBytes = 0
			c.renewed.Store(true)
			_ = c.SetReadDeadline(time.Now().Add(c.timeout))
		}
	}
	return n, err
}

// Write fails if the client takes no byte for a whole timeout, or less than paceBytes if it is paced. One deadline cannot
// tell that: Linux wakes a writer only when a third of the send buffer is free, which can be over 1 MB. But a new write takes
// whatever space there is. So Write tries several times in each timeout.
func (c *Conn) Write(p []byte) (written int, err error) {
	const tries = 8
	if c.tunnel.Load() {
		return c.Conn.Write(p)
	}
	for idle, counted := 0, 0; idle < tries && !c.stalled.Load(); idle++ {
		_ = c.SetWriteDeadline(time.Now().Add(c.timeout / tries))
		n, err := c.Conn.Write(p[written:])
		if written += n; !errors.Is(err, os.ErrDeadlineExceeded) {
			return written, err
		}
		if n > 0 && !c.paced.Load() || written-counted >= paceBytes {
			idle, counted = -1, written
		}
	}
	c.stalled.Store(true) // TLS must not wait again, to send its last alert
	return written, os.ErrDeadlineExceeded
}

// CloseWrite is called by net/http before it closes a connection whose request it has not read.
func (c *Conn) CloseWrite() error {
	if tcp, ok := c.Conn.(*net.TCPConn); ok {
		return tcp.CloseWrite()
	}
	return errors.ErrUnsupported
}

// Close first discards the rest of an unread body, for at most one timeout. Otherwise the kernel would reset
// the connection, and a client that reads only after it has sent would lose its answer (RFC 9112, section 9.6).
func (c *Conn) Close() error {
	if c.unread.Swap(false) {
		_ = c.CloseWrite()
		_ = c.SetReadDeadline(time.Now().Add(c.timeout))
		_, _ = io.Copy(io.Discard, c.Conn)
	}
	return c.Conn.Close()
}
