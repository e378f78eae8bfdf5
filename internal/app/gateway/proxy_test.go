package gateway

import (
	"bytes"
	"compress/gzip"
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
)

// A service that closes with a part of the request unread makes its kernel reset the connection.
func TestAnAnswerBeforeTheBodyIsRead(t *testing.T) {
	t.Parallel()
	answers := map[string]string{
		"/length":   "HTTP/1.1 401 No\r\nContent-Length: 5\r\n\r\nlogin",
		"/closed":   "HTTP/1.0 401 No\r\n\r\nlogin",
		"/cut":      "HTTP/1.1 401 No\r\nContent-Length: 50\r\n\r\nlogin",
		"/accepted": "HTTP/1.1 202 OK\r\nContent-Length: 5\r\n\r\nlater",
		"/half":     "HTTP/1.1 200 OK\r\nContent-Length: 50\r\n\r\nhalf",
	}
	s := newService(t, func(w http.ResponseWriter, r *http.Request) {
		c, _, _ := http.NewResponseController(w).Hijack()
		_, _ = io.WriteString(c, answers[r.URL.Path])
		_ = c.(*net.TCPConn).SetLinger(0)
		c.Close()
	})
	g := start(t, s, oneRoute(shared+", methods: [POST], max-body: 16MB"))
	body := strings.Repeat("x", 8<<20)         // more than the buffers of the sockets hold
	send := func(method, path string) answer { // it reads only after it has sent everything
		return g.raw(fmt.Sprintf("%s %s HTTP/1.1\r\nHost: a\r\nIdempotency-Key: %[2]s\r\nContent-Length: %d\r\n\r\n%s", method, path, len(body), body))
	}
	for range 2 {
		send("POST", "/length").is(t, 401, "login")
		send("POST", "/closed").is(t, 401, "login")
		require.Empty(t, send("POST", "/cut").is(t, 401, "").body)
		send("POST", "/accepted").is(t, 202, "later")
	}
	require.EqualValues(t, 7, s.runs.Load())
	send("POST", "/half").is(t, 502, "no-answer")
	send("PUT", "/length").is(t, 401, "login")
	body += body + "x"
	send("POST", "/length").is(t, 413, "body-too-large")
}

func TestAServiceThatAnswersAtOnceStillGetsTheWholeBody(t *testing.T) {
	t.Parallel()
	g := start(t, newService(t, func(w http.ResponseWriter, r *http.Request) {
		control := http.NewResponseController(w)
		_, _ = control.EnableFullDuplex(), control.Flush()
		_, _ = io.Copy(w, r.Body)
	}), oneRoute(shared))
	c, r := g.open("PUT / HTTP/1.1\r\nHost: a\r\nTransfer-Encoding: chunked\r\n\r\n5\r\nfirst\r\n")
	res, err := http.ReadResponse(r, nil)
	require.NoError(t, err)
	fmt.Fprint(c, "4\r\nlast\r\n0\r\n\r\n")
	answerOf(res, nil).is(t, 200, "firstlast")
}

func TestOnlyPlainJSONIsTooDeep(t *testing.T) {
	t.Parallel()
	deep := strings.Repeat("[", 200)
	var packed bytes.Buffer
	w, _ := gzip.NewWriterLevel(&packed, gzip.NoCompression)
	_, _ = io.WriteString(w, deep)
	w.Close()
	g := start(t, newService(t, nil), oneRoute(shared))
	for i, c := range []struct {
		kind, coding, body string
		status             int
	}{
		{"application/json", "", deep, 400},
		{"Application/Problem+JSON; charset=utf-8", "identity", deep, 400},
		{"application/json", "gzip", packed.String(), 201},
		{"application/json", "br", deep, 201},
		{"application/json+gzip", "", packed.String(), 201},
		{"multipart/form-data; boundary=json", "", deep, 201},
		{"application/json; charset=utf-16be", "", "\x00\"" + strings.Repeat("\x00\\\x00\"\x4e[\x4e[\x4e[", 200) + "\x00\"", 201},
		{"application/json; charset=shift_jis", "", "[\"\x95\\\",\"" + deep + "\"]", 201},
	} {
		g.do("POST /", c.body, fmt.Sprint("Idempotency-Key: ", i), "Content-Type: "+c.kind, "Content-Encoding: "+c.coding).is(t, c.status, "")
	}
}

func TestOrdinaryPathsPass(t *testing.T) {
	t.Parallel()
	s, other := newService(t, nil), newService(t, nil)
	g := start(t, s, `
routes:
  - {upstream: UPSTREAM, pass: true}
  - {upstream: UPSTREAM, path: /checkout, scope: shared}
  - {upstream: UPSTREAM, path: /docs, pass: true}
  - {upstream: UPSTREAM, path: /github, `+github+`}
  - {upstream: "`+other.URL+`", path: /static, pass: true}
`)
	for _, request := range []string{
		"GET /checkout.js", "HEAD /checkout.min.css", "OPTIONS /checkout.json", "GET /Checkout", "GET //checkout", "GET /checkout;jsessionid=1",
		"GET /checkout%2F1", "GET /github.svg", "GET /static.js", "POST /static.php", "POST /Docs", "POST /checkout.v2/orders",
		"GET /a/../checkout", "POST /files/..%2Fnotes", "GET /a/./b", "POST /a%00", "GET /a%2Fb%7C",
	} {
		require.Equal(t, 201, g.do(request, "").status, request)
		require.Equal(t, request, s.last.Load().Method+" "+strings.TrimPrefix(s.last.Load().RequestURI, g.url))
	}
	for _, request := range []string{
		"POST /checkout.json", "POST /checkout.json%3F/a", "POST /Checkout", "POST /a/../checkout", "POST /%2563heckout/%25", "GET /GitHub",
		"GET /static/../admin", "GET /Static/a", "POST /%252525252563heckout",
	} {
		require.Contains(t, g.do(request, "").body, "ambiguous-path", request)
	}
	g.do("GET /checkout.json", "", "X-HTTP-Method-Override: POST").is(t, 405, "wrong-method")
}

// steady passes on a few bytes at a time.
type steady struct {
	io.Reader
	bytes int
	pause time.Duration
}

func (s steady) Read(p []byte) (int, error) {
	time.Sleep(s.pause)
	return s.Reader.Read(p[:min(len(p), s.bytes)])
}

func TestASteadyClientHasAnyTime(t *testing.T) {
	t.Parallel()
	const pause = clientTimeout / 2
	long := strings.Repeat("x", 512<<10)
	s := newService(t, func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Connection", "close")
		if _, _ = io.Copy(io.Discard, r.Body); r.URL.Path == "/long" {
			_, _ = io.WriteString(w, long)
		}
	})
	download := func(g *running) answer {
		r, _ := http.NewRequest(http.MethodPost, g.url+"/long", nil)
		r.Header.Set("Idempotency-Key", "k")
		res, err := g.client.Do(r)
		require.NoError(g.t, err)
		defer res.Body.Close()
		var body bytes.Buffer
		body.Grow(2 * len(long))
		_, err = body.ReadFrom(steady{res.Body, 32 << 10, pause})
		require.NoError(g.t, err)
		require.Equal(g.t, len(long), body.Len())
		return answer{status: res.StatusCode}
	}
	upload := func(g *running) answer {
		r, _ := http.NewRequest(http.MethodPost, g.url, steady{strings.NewReader(long[:20*paceBytes]), paceBytes, pause})
		r.Header.Set("Idempotency-Key", "k")
		return answerOf(g.client.Do(r))
	}
	for name, client := range map[string]func(*running) answer{
		"upload": func(g *running) answer { // even a single chunk may take long
			c, r := g.open(postHead + "Transfer-Encoding: chunked\r\n\r\n14000\r\n")
			_, _ = io.Copy(c, steady{strings.NewReader(long[:0x14000]), paceBytes, pause})
			fmt.Fprint(c, "\r\n0\r\n\r\n")
			return answerOf(http.ReadResponse(r, nil))
		},
		"upload with HTTP/2": func(g *running) answer {
			g.useHTTP2()
			return upload(g)
		},
		"download": download,
		"download with HTTP/2": func(g *running) answer {
			g.useHTTP2()
			g.client.Transport.(*http.Transport).HTTP2 = &http.HTTP2Config{MaxReceiveBufferPerStream: 64 << 10}
			return download(g)
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				client(startInBubble(t, s, nil, oneRoute(shared+", timeout: 20s, max-wait: 20s"))).is(t, 200, "")
			})
		})
	}
}

// After a second without an answer, the gateway would ask for the body. In the bubble the service answers at once.
func TestAServiceCanRefuseABodyBeforeItIsSent(t *testing.T) {
	t.Parallel()
	s := newService(t, func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusForbidden) })
	synctest.Test(t, func(t *testing.T) {
		g := startInBubble(t, s, nil, oneRoute(shared))
		g.raw("PUT / HTTP/1.1\r\nHost: a\r\nExpect: 100-continue\r\nContent-Length: 5\r\n\r\n").is(t, 403, "")
	})
}

func TestTrailersAreSentAndReplayed(t *testing.T) {
	t.Parallel()
	s := newService(t, func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Trailer", "Sum")
		_, _ = io.Copy(w, r.Body)
		w.Header().Set("Sum", "1")
		w.Header().Set(http.TrailerPrefix+"Late", "2")
	})
	g := start(t, s, oneRoute(shared+", max-response: 10"))
	for _, body := range []string{"short", "short", "too long to store"} {
		r, _ := http.NewRequest(http.MethodPost, g.url, strings.NewReader(body))
		r.Header.Set("Idempotency-Key", body[:3])
		res, err := g.client.Do(r)
		require.NotContains(t, answerOf(res, err).is(t, 200, body).header, "Hapax-Trailer-Sum")
		require.Equal(t, http.Header{"Sum": {"1"}, "Late": {"2"}}, res.Trailer, body)
	}
	require.EqualValues(t, 2, s.runs.Load())
}

func TestRulesForIntermediaries(t *testing.T) {
	t.Parallel()
	s := newService(t, func(w http.ResponseWriter, r *http.Request) {
		switch r.URL.Path {
		case "/hints":
			w.WriteHeader(http.StatusEarlyHints)
		case "/empty":
			w.WriteHeader(http.StatusNoContent)
		case "/packed":
			w.Header().Set("Content-Encoding", "gzip")
			w.Header().Set("Date", "Sun, 06 Nov 1994 08:49:37 GMT")
			fmt.Fprint(w, "\x1f\x8b")
		default:
			http.ServeContent(w, r, "", time.Unix(1, 0), strings.NewReader("content"))
		}
	})
	g := start(t, s, oneRoute(shared))
	got := func(name string) string { return s.last.Load().Header.Get(name) }

	require.NotEmpty(t, g.do("OPTIONS /", "", "Max-Forwards: 0").is(t, 200, "").header.Get("Allow"))
	require.NotEmpty(t, g.do("TRACE /", "", "Max-Forwards: 0").is(t, 405, "").header.Get("Allow"))
	g.raw("OPTIONS * HTTP/1.1\r\nHost: a\r\n\r\n").is(t, 200, "")
	require.Zero(t, s.runs.Load())
	g.do("OPTIONS /", "", "Max-Forwards: 3", "Via: 1.1 front", "TE: gzip, trailers", "Keep-Alive: 1")
	require.Equal(t, []string{"2", "1.1 front, 1.1 hapax", "trailers", ""}, []string{got("Max-Forwards"), got("Via"), got("Te"), got("Keep-Alive")})
	g.do("GET /", "", "Max-Forwards: 0").is(t, 200, "content")

	g.raw("GET /hints HTTP/1.0\r\nConnection: Upgrade\r\nUpgrade: websocket\r\n\r\n").is(t, 200, "")
	require.Equal(t, "1.0 hapax", got("Via")+got("Upgrade"))
	g.raw("GET http://shop.example/a%2Fb|c? HTTP/1.1\r\nHost: other\r\n\r\n").is(t, 200, "")
	require.Equal(t, "shop.example/a%2Fb|c?", s.last.Load().Host+s.last.Load().RequestURI)

	require.Equal(t, "7", g.do("HEAD /", "").header.Get("Content-Length"))
	g.do("GET /", "", "Range: bytes=3-").is(t, 206, "tent")
	g.do("GET /", "", "If-Modified-Since: Sun, 06 Nov 1994 08:49:37 GMT").is(t, 304, "")
	for _, age := range []string{"1994", fmt.Sprint(time.Now().Year() / 100)} {
		require.NotContains(t, g.do("POST /empty", "", "Idempotency-Key: e").is(t, 204, "").header, "Content-Length")
		h := g.do("POST /packed", "", "Idempotency-Key: p").is(t, 200, "\x1f\x8b").header
		require.Equal(t, "gzip", h.Get("Content-Encoding"))
		require.Contains(t, h.Get("Date"), " "+age)
	}
}
