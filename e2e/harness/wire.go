package harness

import (
	"bufio"
	"net"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/hapaxkv/hapax/internal/testkit/transcript"
)

// WireTimeout is how long a reply may take.
const WireTimeout = 60 * time.Second

// Wire is a connection without a client library. It shows replies in the notation of the
// scripts. If something fails, the test fails.
type Wire struct {
	T *testing.T
	net.Conn
	R *bufio.Reader
}

func Dial(t *testing.T, s *Server) *Wire {
	t.Helper()
	c, err := net.Dial("tcp", s.Addr)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { c.Close() })
	return &Wire{t, c, bufio.NewReader(c)}
}

// Encode returns a command as clients send it.
func Encode(args ...string) []byte {
	b := []byte("*" + strconv.Itoa(len(args)) + "\r\n")
	for _, a := range args {
		b = append(b, "$"+strconv.Itoa(len(a))+"\r\n"...)
		b = append(b, a...)
		b = append(b, '\r', '\n')
	}
	return b
}

func (w *Wire) Send(b []byte) {
	w.T.Helper()
	w.SetWriteDeadline(time.Now().Add(WireTimeout))
	if _, err := w.Write(b); err != nil {
		w.T.Fatalf("writing: %v", err)
	}
}

func (w *Wire) Reply() transcript.Reply {
	w.T.Helper()
	w.SetReadDeadline(time.Now().Add(WireTimeout))
	r, err := transcript.ReadReply(w.R)
	if err != nil {
		w.T.Fatalf("reading a reply: %v", err)
	}
	return r
}

// Do runs a command and returns its reply in the notation of the scripts.
func (w *Wire) Do(args ...string) string {
	w.T.Helper()
	w.Send(Encode(args...))
	return w.Reply().String()
}

// Want runs a command that is given as one text, and compares its reply.
func (w *Wire) Want(reply, command string) {
	w.T.Helper()
	if got := w.Do(strings.Fields(command)...); got != reply {
		w.T.Errorf("%s: got %s, want %s", command, got, reply)
	}
}

// Closed waits until the server closes the connection, and returns what it sent before.
func (w *Wire) Closed() string {
	w.T.Helper()
	w.SetReadDeadline(time.Now().Add(WireTimeout))
	var said strings.Builder
	_, err := w.R.WriteTo(&said)
	if e, ok := err.(net.Error); ok && e.Timeout() {
		w.T.Fatalf("the connection is still open; the server said %q", said.String())
	}
	return said.String()
}

// Info returns a field of INFO.
func (w *Wire) Info(field string) string {
	w.T.Helper()
	w.Send(Encode("INFO", "everything"))
	for line := range strings.SplitSeq(string(w.Reply().Text), "\r\n") {
		if value, ok := strings.CutPrefix(line, field+":"); ok {
			return value
		}
	}
	w.T.Fatalf("INFO has no field %s", field)
	return ""
}

func (w *Wire) InfoInt(field string) int64 {
	w.T.Helper()
	n, err := strconv.ParseInt(w.Info(field), 10, 64)
	if err != nil {
		w.T.Fatal(err)
	}
	return n
}

func ValueOf(c *Wire, key string) []byte {
	c.T.Helper()
	c.Send(Encode("GET", key))
	return c.Reply().Text
}
