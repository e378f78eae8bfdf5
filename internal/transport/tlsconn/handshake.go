package tlsconn

import (
	"bytes"
	"cmp"
	"crypto/sha256"
	"crypto/tls"
	"errors"
	"io"
	"net"
	"os"
	"time"

	"github.com/hapaxkv/hapax/internal/base/clock"
)

// Handshakes runs handshakes of servers.
//
// A handshake takes as much processor time as sixty requests. If hundreds of clients connect
// at once, their goroutines take processor time from the event loops. With 300 clients and two
// processors, others waited for up to half a second. If only one handshake computes at a time,
// they wait for a tenth of a second.
//
// A handshake needs a turn only to answer the client's hello, which takes a signature. If its later steps queued too, all
// handshakes of a burst would end together, after their clients have given up. A handshake that waits for its client has
// no turn, so silent clients delay nobody.
type Handshakes struct {
	turns   turns
	timeout time.Duration
}

// NewHandshakes returns a Handshakes that lets at most limit handshakes answer a hello at a time.
// One that takes longer than timeout fails.
func NewHandshakes(limit int, timeout time.Duration) *Handshakes {
	return &Handshakes{turns: turns{free: limit}, timeout: timeout}
}

// Run performs the handshake on an accepted connection. From then on the caller reads and
// writes the socket, and the Conn only decrypts and encrypts. After an error, the caller closes
// the socket.
func (h *Handshakes) Run(socket net.Conn, config *tls.Config) (*Conn, error) {
	shake := &handshake{socket: socket, turns: &h.turns, deadline: clock.In(h.timeout)}
	if err := socket.SetDeadline(shake.deadline); err != nil {
		return nil, err
	}
	c := &Conn{drained: true}
	c.wire.handshake = shake
	c.tls = tls.Server(&c.wire, config)
	err := c.tls.Handshake()
	shake.endTurn()
	if err != nil {
		awaitEnd(socket)
		return nil, err
	}
	c.wire.handshake = nil
	return c, socket.SetDeadline(time.Time{})
}

// refusalTimeout is how long a refused client may take to close its connection.
const refusalTimeout = time.Second

// awaitEnd lets a refused client read the alert that says why. With TLS 1.3 its first request
// is often there already. If the socket were closed with unread bytes, the kernel would reset
// the connection, and most clients would report only that.
func awaitEnd(socket net.Conn) {
	tcp, ok := socket.(*net.TCPConn)
	if !ok || tcp.CloseWrite() != nil || tcp.SetReadDeadline(clock.In(refusalTimeout)) != nil {
		return
	}
	_, _ = io.Copy(io.Discard, tcp)
}

// handshakeRecord is the first byte of a record with messages of the handshake.
const handshakeRecord = 22

// handshake is the socket during a handshake.
type handshake struct {
	socket   net.Conn
	deadline time.Time
	turns    *turns
	hasTurn  bool
	answered bool // the server has sent its hello, so it needs no more turns

	ahead bytes.Buffer // arrived while it waited for a turn
	kind  byte         // of the current record
	left  int          // bytes of the current record that were not read yet
}

// read reads from the socket, but nothing behind the current record. Any record of the client's hello may be its last, so
// read waits for a turn after each.
func (h *handshake) read(p []byte) (n int, err error) {
	h.endTurn()
	from := io.Reader(h.socket)
	if h.ahead.Len() > 0 {
		from = io.MultiReader(&h.ahead, h.socket)
	}
	if h.left == 0 {
		n, err = io.ReadFull(from, p[:headerBytes])
		h.kind, h.left = p[0], recordBytes(p[:n])-headerBytes
		return n, err
	}
	n, err = from.Read(p[:min(len(p), h.left)])
	h.left -= n
	if err == nil && h.left == 0 && h.kind == handshakeRecord && !h.answered {
		if err := h.awaitTurn(); err != nil {
			return 0, err
		}
	}
	return n, err
}

func (h *handshake) write(p []byte) (int, error) {
	h.endTurn()
	if p[0] == handshakeRecord && !asksForAnotherHello(p) {
		h.answered = true
	}
	return h.socket.Write(p)
}

// retryRandom stands in the place of a ServerHello's random bytes, and makes it a HelloRetryRequest (RFC 8446, 4.1.3).
var retryRandom = sha256.Sum256([]byte("HelloRetryRequest"))

// asksForAnotherHello tells whether a record is a HelloRetryRequest. Then the signature is still to come.
func asksForAnotherHello(record []byte) bool {
	const randomAt = headerBytes + 6 // after the message's type, length and version
	return len(record) > randomAt && bytes.HasPrefix(record[randomAt:], retryRandom[:])
}

// maxAheadBytes is more than the longest hello that crypto/tls accepts.
const maxAheadBytes = 128 << 10

var errNeverWaits = errors.New("the client does not wait for the answer to its TLS hello")

// awaitTurn waits by reading the socket. So it ends at once if either side closes the connection, and at the deadline. It
// cannot read a request, because no client can end its handshake before the server's hello.
func (h *handshake) awaitTurn() error {
	w := h.turns.join(func() { _ = h.socket.SetReadDeadline(time.Unix(1, 0)) }) // fails only if the read does
	if w == nil {
		h.hasTurn = true
		return nil
	}
	_, err := io.CopyN(&h.ahead, h.socket, int64(maxAheadBytes-h.ahead.Len()))
	h.hasTurn = h.turns.leave(w)
	if h.hasTurn && errors.Is(err, os.ErrDeadlineExceeded) {
		return h.socket.SetReadDeadline(h.deadline)
	}
	return cmp.Or(err, errNeverWaits)
}

// endTurn lets another handshake compute.
func (h *handshake) endTurn() {
	if h.hasTurn {
		h.hasTurn = false
		h.turns.end()
	}
}
