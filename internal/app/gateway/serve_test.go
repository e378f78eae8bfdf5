package gateway

import (
	"bufio"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/hapaxkv/hapax/internal/testkit/testcert"
)

// A stream does not delay a stop.
func TestStreamsPass(t *testing.T) {
	t.Parallel()
	passStreams(t, start(t, newService(t, streaming(10*time.Millisecond)), "stop-timeout: 1d\n"+oneRoute(shared)))
}

func TestAStreamMayPauseForLongerThanClientTimeout(t *testing.T) {
	t.Parallel()
	s := newService(t, nil)
	synctest.Test(t, func(t *testing.T) {
		passStreams(t, startInBubble(t, s, streaming(2*clientTimeout), oneRoute(shared)))
	})
}

// streaming is the echo of a WebSocket. To other requests it sends the lines 0, 1 and 2, and then nothing more.
func streaming(pause time.Duration) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		if r.Header.Get("Upgrade") == "websocket" {
			c, rw, _ := http.NewResponseController(w).Hijack()
			defer c.Close()
			fmt.Fprint(c, "HTTP/1.1 101 Switching Protocols\r\nConnection: Upgrade\r\nUpgrade: websocket\r\n\r\n")
			_, _ = io.Copy(c, rw)
			return
		}
		_, _ = io.Copy(io.Discard, r.Body)
		w.Header().Set("Content-Type", "text/event-stream")
		for i := range 3 {
			fmt.Fprintln(w, i)
			w.(http.Flusher).Flush()
			time.Sleep(pause)
		}
		<-r.Context().Done()
	}
}

func passStreams(t *testing.T, g *running) {
	c, socket := g.open("GET / HTTP/1.1\r\nHost: a\r\nConnection: Upgrade\r\nUpgrade: websocket\r\n\r\n")
	res, err := http.ReadResponse(socket, nil)
	require.NoError(t, err)
	require.Equal(t, 101, res.StatusCode)
	streams := []*bufio.Reader{socket}
	for range 2 {
		r, _ := http.NewRequest(http.MethodGet, g.url, strings.NewReader("a body"))
		res, err := g.client.Do(r)
		require.NoError(t, err)
		defer res.Body.Close()
		streams = append(streams, bufio.NewReader(res.Body))
		g.useHTTP2()
	}
	for _, want := range []string{"0\n", "1\n", "2\n"} {
		fmt.Fprint(c, want)
		for _, stream := range streams {
			line, err := stream.ReadString('\n')
			require.NoError(t, err)
			require.Equal(t, want, line)
		}
	}
	g.stop()
}

func TestAStopFinishesWhatRuns(t *testing.T) {
	t.Parallel()
	store := newStore(t)
	s, arrived, release := held(t)
	g := startOn(t, store, s.URL, oneRoute(shared))
	first := g.inBackground(func() answer { return g.pay("k") })
	<-arrived
	go g.stop()
	until(t, func() bool { return g.do("POST /", "").status == 0 })
	release()
	(<-first).is(t, 200, "late")
	startOn(t, store, s.URL, oneRoute(shared)).pay("k").is(t, 200, "late")
	require.EqualValues(t, 1, s.runs.Load())
}

func TestAStopThatCannotWaitLeavesAnUnknownOutcome(t *testing.T) {
	t.Parallel()
	store := newStore(t)
	s, arrived, _ := held(t)
	g := startOn(t, store, s.URL, "stop-timeout: 10ms\n"+oneRoute(shared))
	first := g.inBackground(func() answer { return g.pay("k") })
	<-arrived
	g.stop()
	(<-first).is(t, 502, "no-answer")
	startOn(t, store, s.URL, oneRoute(shared)).payWhenEnded("k").is(t, 409, "outcome-unknown")
}

func TestTLSAndHTTP2OnBothSides(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	authority, err := testcert.New(dir)
	require.NoError(t, err)
	require.NoError(t, authority.Issue("first"))
	pair, err := tls.LoadX509KeyPair(filepath.Join(dir, "first.crt"), filepath.Join(dir, "first.key"))
	require.NoError(t, err)
	pem, err := os.ReadFile(filepath.Join(dir, "ca.crt"))
	require.NoError(t, err)
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM(pem)

	s := unstartedService(t, nil)
	s.EnableHTTP2, s.TLS = true, &tls.Config{Certificates: []tls.Certificate{pair}, ClientCAs: roots, ClientAuth: tls.RequireAndVerifyClientCert}
	s.StartTLS()
	g := start(t, s, strings.ReplaceAll("admin: 127.0.0.1:0\nstop-delay: 0s\ntls-cert: DIR/first.crt\ntls-key: DIR/first.key\n"+
		oneRoute(shared+", upstream-ca: DIR/ca.crt, upstream-cert: DIR/first.crt, upstream-key: DIR/first.key"), "DIR", dir))
	g.client = &http.Client{Transport: &http.Transport{ForceAttemptHTTP2: true, DisableKeepAlives: true, TLSClientConfig: &tls.Config{RootCAs: roots}}}
	for range 2 {
		g.pay("k").is(t, 201, "run 1")
	}
	require.Equal(t, "HTTP/2.0 https", s.last.Load().Proto+" "+s.last.Load().Header.Get("X-Forwarded-Proto"))
	require.Contains(t, g.scrape(), `certificate_expiry_timestamp_seconds{file="`+dir+`/first.crt"} 2.533707648e+11`) // the year 9999

	require.NoError(t, authority.Issue("first"))
	until(t, func() bool {
		time.Sleep(100 * time.Millisecond)
		res, err := g.client.Get(g.url)
		require.NoError(t, err)
		defer res.Body.Close()
		require.Equal(t, "HTTP/2.0 HTTP/2.0", res.Proto+" "+s.last.Load().Proto)
		return !res.TLS.PeerCertificates[0].Equal(pair.Leaf)
	})
}

func TestTheLogHasNoSecrets(t *testing.T) {
	t.Parallel()
	g := start(t, newService(t, nil), `routes: [{upstream: UPSTREAM, scope: authorization}, {upstream: UPSTREAM, path: /hook, `+github+`}]`)
	g.do("POST /pay%0A?token=hidden", "hidden", "Authorization: Bearer hidden", "Idempotency-Key: hidden", "Cookie: hidden").is(t, 201, "")
	g.logged(`method=POST path=/pay%0A status=201 outcome=ran us=\d+ operation=[0-9a-f]{64}\n`)
	g.do("POST /hook", "hidden", signed("1", "other")...).is(t, 401, "")
	g.logged(`status=401 outcome=refused us=\d+ reason="the signature is not valid: it fits no secret`)
	require.NotRegexp(t, "hidden|sha256=|"+secret, g.out.String())
}

func TestTheLogDoesNotQuoteABrokenResponse(t *testing.T) {
	t.Parallel()
	g := start(t, newService(t, func(w http.ResponseWriter, r *http.Request) {
		c, _, _ := http.NewResponseController(w).Hijack()
		defer c.Close()
		_, _ = c.Write([]byte(map[string]string{
			"/status":  `{"token":"hidden"}`,
			"/header":  "HTTP/1.1 200 OK\r\nSet-Cookie hidden",
			"/trailer": "HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n0\r\nhidden",
		}[r.URL.Path] + "\r\n\r\n"))
	}), oneRoute(shared))
	for _, path := range []string{"/status", "/header", "/trailer"} {
		for _, method := range []string{"GET", "POST"} {
			g.do(method+" "+path, "", "Idempotency-Key: "+path)
			g.logged("method=" + method + " path=" + path)
		}
	}
	require.Contains(t, g.out.String(), "malformed HTTP response")
	require.NotContains(t, g.out.String(), "hidden")
}
