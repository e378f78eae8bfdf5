package attempt

import (
	"bufio"
	"context"
	"io"
	"log"
	"net"
	"net/http"
	"os"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/hapaxkv/hapax/internal/testkit/testserver"
)

// service is an HTTP server without a port, so the bubble's clock runs while a connection is open.
type service struct {
	pipes      *testserver.Pipes
	idleSocket *os.File

	down              atomic.Bool
	connectNanos      atomic.Int64 // how long a connection takes
	dials, open, runs atomic.Int64
	handler           atomic.Pointer[http.HandlerFunc]
	last              atomic.Pointer[http.Request]
}

func newService(t *testing.T) *service {
	pair, err := syscall.Socketpair(syscall.AF_UNIX, syscall.SOCK_STREAM, 0)
	require.NoError(t, err)
	require.NoError(t, syscall.SetNonblock(pair[0], true))
	s := &service{pipes: testserver.NewPipes(), idleSocket: os.NewFile(uintptr(pair[0]), "idle")}
	s.handle(answer(http.StatusCreated))
	server := &http.Server{Handler: s, ErrorLog: log.New(io.Discard, "", 0)}
	go server.Serve(s.pipes)
	t.Cleanup(func() {
		open := s.open.Load()
		_, _, _ = server.Close(), s.idleSocket.Close(), syscall.Close(pair[1])
		time.Sleep(forever) // handlers end
		require.Zero(t, open, "the gateway has left connections open")
	})
	return s
}

func (s *service) handle(h http.HandlerFunc) { s.handler.Store(&h) }

func (s *service) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	s.runs.Add(1)
	s.last.Store(r.Clone(r.Context()))
	(*s.handler.Load())(w, r)
}

func (s *service) connectsIn(d time.Duration) { s.connectNanos.Store(int64(d)) }

func (s *service) openConnections() int64 {
	synctest.Wait()
	return s.open.Load()
}

func (s *service) dial(ctx context.Context) (net.Conn, error) {
	select {
	case <-time.After(time.Duration(s.connectNanos.Load())):
	case <-ctx.Done():
		return nil, context.Cause(ctx)
	}
	if s.down.Load() {
		return nil, &net.OpError{Op: "dial", Err: syscall.ECONNREFUSED}
	}
	c, err := s.pipes.Dial(ctx, "", "")
	if err != nil {
		return nil, err
	}
	s.dials.Add(1)
	s.open.Add(1)
	return &pipe{Conn: c, service: s}, nil
}

// pipe is the gateway's end of a connection.
type pipe struct {
	net.Conn
	service *service
	closing sync.Once
}

// SyscallConn lets upstream ask the kernel, which finds a healthy socket.
func (p *pipe) SyscallConn() (syscall.RawConn, error) { return p.service.idleSocket.SyscallConn() }

func (p *pipe) Close() error {
	p.closing.Do(func() { p.service.open.Add(-1) })
	return p.Conn.Close()
}

// answer reads the request, and responds. Each line is a header, or the body as "Body: TEXT". The default body is "paid".
func answer(status int, lines ...string) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		_, _ = io.Copy(io.Discard, r.Body)
		body := "paid"
		for _, line := range lines {
			if text, ok := strings.CutPrefix(line, "Body: "); ok {
				body = text
			} else {
				addHeaders(w.Header(), []string{line})
			}
		}
		w.WriteHeader(status)
		_, _ = io.WriteString(w, body)
	}
}

// slowly reads the request, and takes this long to respond. It goes on if the gateway hangs up.
func slowly(d time.Duration, respond http.HandlerFunc) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		_, _ = io.Copy(io.Discard, r.Body)
		time.Sleep(d)
		respond(w, r)
	}
}

// streaming sends the response in chunks, and then its end after a pause.
func streaming(start http.HandlerFunc, pause time.Duration, end string) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		start(w, r)
		w.(http.Flusher).Flush()
		time.Sleep(pause)
		_, _ = io.WriteString(w, end)
	}
}

func crash(http.ResponseWriter, *http.Request) { panic(http.ErrAbortHandler) }

// refuseStreams replaces the server with one that answers each request of HTTP/2 with REFUSED_STREAM.
func (s *service) refuseStreams(t *testing.T) {
	pipes := testserver.NewPipes()
	s.pipes = pipes
	t.Cleanup(func() { pipes.Close() })
	go func() {
		for c, err := pipes.Accept(); err == nil; c, err = pipes.Accept() {
			go refuseStream(c)
		}
	}()
}

func refuseStream(c net.Conn) {
	const prefaceBytes, headersFrame = 24, 1
	const settingsFrame, refusalOfStream1 = "\x00\x00\x00\x04\x00\x00\x00\x00\x00", "\x00\x00\x04\x03\x00\x00\x00\x00\x01\x00\x00\x00\x07"
	defer c.Close()
	in, head := bufio.NewReader(c), make([]byte, 9)
	for _, err := in.Discard(prefaceBytes); err == nil; _, err = in.Discard(int(head[1])<<8 | int(head[2])) {
		if _, err = io.ReadFull(in, head); err != nil {
			return
		}
		if head[3] == headersFrame {
			go io.WriteString(c, settingsFrame+refusalOfStream1) // a pipe has no buffer, and the gateway writes too
		}
	}
}
