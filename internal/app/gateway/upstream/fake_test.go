package upstream

import (
	"bufio"
	"bytes"
	"context"
	"crypto/tls"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptest"
	"net/url"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/hapaxkv/hapax/internal/testkit/testserver"
)

// fake is a server whose behaviour a test can replace.
type fake struct {
	net.Listener
	once                             *Once
	log                              bytes.Buffer
	next                             chan behaviour // for one payment each
	usual                            atomic.Pointer[behaviour]
	runs, probes, greetings, expects atomic.Int64
	connections, open                atomic.Int64
	down                             atomic.Bool                // in a bubble: it refuses connections
	newest                           atomic.Pointer[bubbleConn] // in a bubble: its end of the last connection
	thread                           chan struct{}              // if set, it serves one connection at a time
	frames                           func(net.Conn)             // if set, it takes the place of HTTP/1
}

// behaviour handles a request, and reports whether the connection stays open.
type behaviour func(f *fake, c net.Conn, r *http.Request) bool

// newFake uses TLS if secure is set.
func newFake(t *testing.T, secure bool, usual behaviour) *fake {
	l, err := net.Listen("tcp", "127.0.0.1:"+testserver.FreePort(t))
	require.NoError(t, err)
	t.Cleanup(func() { l.Close() })
	service := Service{URL: &url.URL{Scheme: "http", Host: l.Addr().String()}}
	if secure {
		certified := httptest.NewTLSServer(nil)
		certified.Close()
		l = tls.NewListener(l, certified.TLS)
		service.URL.Scheme, service.TLS = "https", certified.Client().Transport.(*http.Transport).TLSClientConfig
	}
	return fakeOn(t, l, service, usual)
}

func newFakeOnSocket(t *testing.T, usual behaviour) *fake {
	l, service := listenOnSocket(t)
	return fakeOn(t, l, service, usual)
}

func listenOnSocket(t *testing.T) (*net.UnixListener, Service) {
	dir := testserver.SocketDir(t)
	l, err := net.ListenUnix("unix", &net.UnixAddr{Name: dir + "/s"})
	require.NoError(t, err)
	t.Cleanup(func() { l.Close() })
	return l, Service{URL: &url.URL{Scheme: "http", Host: "localhost"}, Socket: dir + "/s"}
}

func fakeOn(t *testing.T, l net.Listener, service Service, usual behaviour) *fake {
	f := unstartedFake(t, l, service, usual)
	go func() {
		for c, err := l.Accept(); err == nil; c, err = l.Accept() {
			go f.serve(c)
		}
	}()
	return f
}

func unstartedFake(t *testing.T, l net.Listener, service Service, usual behaviour) *fake {
	f := &fake{Listener: l, next: make(chan behaviour, 1)}
	f.become(usual)
	f.once = newOnce(t, service, Options{
		Probe: true, Timeout: time.Hour, Log: slog.New(slog.NewTextHandler(&f.log, nil)),
		SignOfProxy: func(h http.Header) string { return h.Get("Via") },
	})
	return f
}

func (f *fake) become(b behaviour) { f.usual.Store(&b) }

func (f *fake) serve(c net.Conn) {
	f.connections.Add(1)
	f.open.Add(1)
	defer f.open.Add(-1)
	defer c.Close()
	if f.frames != nil {
		f.frames(c)
		return
	}
	if f.thread != nil {
		f.thread <- struct{}{}
		defer func() { <-f.thread }()
	}
	for in := bufio.NewReader(c); ; {
		r, err := readRequest(in)
		if err != nil {
			return
		}
		b := *f.usual.Load()
		if isGreeting(r) {
			f.greetings.Add(1)
		} else if r.Method == http.MethodOptions {
			f.probes.Add(1)
		} else if len(f.next) > 0 {
			b = <-f.next
		}
		if !b(f, c, r) {
			return
		}
	}
}

// readRequest also reads the greeting, which net/http refuses.
func readRequest(in *bufio.Reader) (*http.Request, error) {
	if _, err := in.Peek(1); err != nil {
		return nil, err
	}
	if head, _ := in.Peek(in.Buffered()); bytes.Contains(head, []byte("content-length: hapax-probe")) {
		_, _ = in.Discard(len(head))
		in = bufio.NewReader(bytes.NewReader(bytes.ReplaceAll(head, []byte("content-length"), []byte("Greeting"))))
	}
	return http.ReadRequest(in)
}

func isGreeting(r *http.Request) bool { return r.Header["Greeting"] != nil }

// How real servers refuse the greeting. TestGatewayChangesNoAnswer has the servers themselves.
const (
	badRequest      = "HTTP/1.1 400 Bad Request\r\n"
	gunicornRefusal = badRequest + "\r\n<h1><p>Bad Request</p></h1>"
	pumaRefusal     = "HTTP/1.1 100 Continue\r\n\r\n" + badRequest + "\r\n"
	nodeRefusal     = badRequest + "Connection: close\r\n\r\n"
	goRefusal       = badRequest + "\r\n400 Bad Request"
	proxyRefusal    = badRequest + "Via: 1.1 edge\r\n\r\n"
	uvicornRefusal  = badRequest + "Server: uvicorn\r\n\r\n"
)

// serving answers with these header lines, and with a receipt if it is eager.
func serving(refusal string, eager, staysOpen bool, lines string) behaviour {
	return func(f *fake, c net.Conn, r *http.Request) bool {
		if isGreeting(r) {
			fmt.Fprint(c, refusal)
			return false
		}
		if r.Header.Get("Expect") == "hapax-probe" && refusal == nodeRefusal && eager {
			fmt.Fprint(c, "HTTP/1.1 417 Expectation Failed\r\nContent-Length: 0\r\n\r\n")
			return staysOpen
		}
		if r.Header.Get("Expect") == "100-continue" {
			f.expects.Add(1)
		}
		if r.Header["Expect"] != nil && (eager || r.ContentLength > 0) {
			fmt.Fprint(c, "HTTP/1.1 100 Continue\r\n\r\n")
		}
		if _, err := io.ReadAll(r.Body); err == nil && r.Method == http.MethodPost {
			f.runs.Add(1)
		}
		fmt.Fprintf(c, "HTTP/1.1 200 OK\r\n%sContent-Length: 0\r\n\r\n", lines)
		return staysOpen
	}
}

var (
	likeGunicorn = serving(gunicornRefusal, true, false, "Server: gunicorn\r\nConnection: close\r\n")
	likeNode     = serving(nodeRefusal, true, true, "Date: today\r\n")
	likeGo       = serving(goRefusal, false, true, "Date: today\r\n")
	likeUWSGI    = serving("", false, false, "")
	likePuma     = serving(pumaRefusal, true, true, "")
	likeUvicorn  = serving(uvicornRefusal, true, true, "Server: uvicorn\r\n")
	likeGthread  = serving(gunicornRefusal, true, true, "Server: gunicorn\r\n") // gunicorn with keep-alive
	likeProxy    = serving(proxyRefusal, true, true, "Server: gunicorn\r\n")
)

func closing(*fake, net.Conn, *http.Request) bool { return false }

func resetting(_ *fake, c net.Conn, _ *http.Request) bool {
	if secure, ok := c.(*tls.Conn); ok {
		c = secure.NetConn()
	}
	if tcp, ok := c.(*net.TCPConn); ok {
		_ = tcp.SetLinger(0)
	}
	_ = c.Close()
	return false
}

func silent(_ *fake, c net.Conn, _ *http.Request) bool {
	_, _ = io.Copy(io.Discard, c)
	return false
}

// after does something first.
func after(first func(*fake, net.Conn), b behaviour) behaviour {
	return func(f *fake, c net.Conn, r *http.Request) bool {
		first(f, c)
		return b(f, c, r)
	}
}

// restarting is b, after which a forwarder drops the next request, because its service is down.
func restarting(b behaviour) behaviour {
	return after(func(f *fake, _ net.Conn) {
		usual := *f.usual.Load()
		f.become(after(func(*fake, net.Conn) { f.become(usual) }, closing))
	}, b)
}

func writing(text string) func(*fake, net.Conn) {
	return func(_ *fake, c net.Conn) { fmt.Fprint(c, text) }
}

func requireUnknown(t *testing.T, err error) {
	t.Helper()
	require.Error(t, err)
	require.NotErrorIs(t, err, errNotBegun)
}

// answering is usual, but runs each payment, and sends this response.
func answering(usual behaviour, response string) behaviour {
	return func(f *fake, c net.Conn, r *http.Request) bool {
		if r.Method == http.MethodOptions {
			return usual(f, c, r)
		}
		if r.Header["Expect"] != nil {
			fmt.Fprint(c, receipt)
		}
		if _, err := io.ReadAll(r.Body); err == nil {
			f.runs.Add(1)
		}
		fmt.Fprint(c, response)
		return true
	}
}

const receipt = "HTTP/1.1 100 Continue\r\n\r\n"

// empty returns a response without a body.
func empty(status int) string {
	return fmt.Sprintf("HTTP/1.1 %d X\r\nContent-Length: 0\r\n\r\n", status)
}

// thenClosing closes the connection when the next request arrives, or after the delay.
func thenClosing(delay time.Duration, b behaviour) behaviour {
	return func(f *fake, c net.Conn, r *http.Request) bool {
		if staysOpen := b(f, c, r); r.Method == http.MethodOptions {
			return staysOpen
		}
		defer time.AfterFunc(delay, func() { c.Close() }).Stop()
		_, _ = c.Read(make([]byte, 1))
		return false
	}
}

// startGo starts a real server, which speaks HTTP/1 and HTTP/2 without TLS.
func startGo(t *testing.T, handler http.HandlerFunc) *httptest.Server {
	s := httptest.NewUnstartedServer(handler)
	s.Config.Protocols = new(http.Protocols)
	s.Config.Protocols.SetHTTP1(true)
	s.Config.Protocols.SetUnencryptedHTTP2(true)
	s.Config.ConnContext = func(ctx context.Context, c net.Conn) context.Context { return context.WithValue(ctx, connKey{}, c) }
	s.Start()
	t.Cleanup(s.Close)
	return s
}

type connKey struct{}
