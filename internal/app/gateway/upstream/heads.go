package upstream

import (
	"bytes"
	"net"
	"sync"
)

// heads is a connection with HTTP/1, above TLS if it has that. It follows the heads of a response while they arrive,
// because net/http tells of a head only when it is complete.
type heads struct {
	net.Conn
	wire *wire

	mu      sync.Mutex
	awaited bool   // a request is out, and the status line of its final response has not ended
	start   []byte // of the head that is arriving. A complete 1xx is removed
}

// await is called before a request is sent.
func (h *heads) await() {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.awaited, h.start = true, h.start[:0]
}

// begun reports whether a byte has arrived that may belong to the final response.
func (h *heads) begun() bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	return len(h.start) > 0
}

// Read implements net.Conn.
func (h *heads) Read(p []byte) (int, error) {
	n, err := h.Conn.Read(p)
	h.follow(p[:n])
	return n, err
}

// follow takes the bytes that have arrived.
func (h *heads) follow(p []byte) {
	h.mu.Lock()
	defer h.mu.Unlock()
	for line := range bytes.Lines(p) {
		if !h.awaited {
			break
		}
		h.start = append(h.start, line...)
		_, status, _ := bytes.Cut(h.start, []byte(" "))
		switch {
		case line[len(line)-1] != '\n':
		case !bytes.HasPrefix(status, []byte("1")):
			h.awaited = false
		case bytes.HasSuffix(h.start, []byte("\n\r\n")), bytes.HasSuffix(h.start, []byte("\n\n")):
			h.start = h.start[:0]
		}
	}
}
