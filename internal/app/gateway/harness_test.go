package gateway

import (
	"bufio"
	"context"
	"crypto/hmac"
	"crypto/sha256"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"

	"github.com/hapaxkv/hapax"
	"github.com/hapaxkv/hapax/internal/app/gateway/settings"
	"github.com/hapaxkv/hapax/internal/app/gateway/upstream"
	"github.com/hapaxkv/hapax/internal/app/store"
	hapaxstore "github.com/hapaxkv/hapax/internal/app/store/hapax"
	"github.com/hapaxkv/hapax/internal/testkit/testlog"
	"github.com/hapaxkv/hapax/internal/testkit/testserver"
)

// service answers 201 with the number of the run, unless its handler is not nil. A probe is no run.
type service struct {
	*httptest.Server
	runs atomic.Int64
	last atomic.Pointer[http.Request]
}

func newService(t *testing.T, handler http.HandlerFunc) *service {
	s := unstartedService(t, handler)
	s.Start()
	return s
}

func unstartedService(t *testing.T, handler http.HandlerFunc) *service {
	s := &service{}
	s.Server = httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == upstream.ProbePath {
			return
		}
		s.last.Store(r.Clone(r.Context()))
		if run := s.runs.Add(1); handler == nil {
			w.WriteHeader(http.StatusCreated)
			fmt.Fprint(w, "run ", run)
		} else {
			handler(w, r)
		}
	}))
	t.Cleanup(s.Close)
	return s
}

// held is a service whose requests wait for release.
func held(t *testing.T) (s *service, arrived <-chan struct{}, release func()) {
	arrivals, released := make(chan struct{}, 10), make(chan struct{})
	s = newService(t, func(w http.ResponseWriter, _ *http.Request) {
		arrivals <- struct{}{}
		<-released
		fmt.Fprint(w, "late")
	})
	release = sync.OnceFunc(func() { close(released) })
	t.Cleanup(release)
	return s, arrivals, release
}

// NewProcess is process.New. That package imports this one, so only process_test.go can call it.
var NewProcess func(c *settings.Gateway, s store.Store, log io.Writer) (*Gateway, Process, error)

// Process is process.Process.
type Process interface {
	Run(context.Context, Host) error
	ServeOn(context.Context, net.Listener) error
}

// Host has the fields of process.Host that these tests use.
type Host struct {
	Ports               []net.Listener
	Hangups, Interrupts <-chan os.Signal
	StopStore           func()
}

// These are as in package process.
const secretPause, crossingTime = time.Second, 500 * time.Millisecond

// These are as in the packages downstream, memory and respond.
const (
	paceBytes  = 4 << 10
	writeBytes = 4 << 20
	streamsURL = "https://github.com/hapaxkv/hapax/blob/main/docs/gateway-streams.md"
)

// running is a gateway in this process.
type running struct {
	*generation // the first
	Process
	t       *testing.T
	store   *hapax.Client // nil on PostgreSQL
	file    string
	hangups chan os.Signal
	url     string
	dial    func(ctx context.Context, network, addr string) (net.Conn, error)
	client  *http.Client
	out     *testlog.Buffer
	stop    func()
}

const secret = "the-signing-secret"

// start runs a gateway with a store of its own. In file, UPSTREAM stands for the service.
func start(t *testing.T, s *service, file string) *running {
	return startOn(t, newStore(t), s.URL, file)
}

func newStore(t *testing.T, flags ...string) *testserver.Server {
	return testserver.StartPaced(t, flags...)
}

// oneRoute returns a file with one route, which has these settings in YAML's flow style.
func oneRoute(settings string) string { return "routes: [{upstream: UPSTREAM, " + settings + "}]" }

// patience is for the timeouts on the machine's clock that a test does not want to pass.
const patience = time.Minute

func startOn(t *testing.T, store *testserver.Server, upstream, file string) *running {
	t.Helper()
	g := newGateway(t, &redis.Options{Addr: store.Addr, ReadTimeout: patience, DialTimeout: patience}, upstream, file)
	g.runPatiently()
	return g
}

// runPatiently runs a new gateway on the machine's clock.
func (g *running) runPatiently() {
	g.t.Helper()
	for _, rt := range g.routes {
		rt.service.Timeout = patience
	}
	g.run(new(net.Dialer).DialContext, func(ctx context.Context) error { return g.Run(ctx, Host{Hangups: g.hangups}) })
}

// startInBubble runs a gateway whose clients and store have no sockets, so all its timeouts are on the clock of the
// synctest bubble. That clock stands still while a connection to s is open. So s, which must run outside the bubble,
// should answer with Connection: close. If passing is not nil, it runs in the bubble and gets the requests that pass.
func startInBubble(t *testing.T, s *service, passing http.HandlerFunc, file string) *running {
	t.Helper()
	time.Sleep(time.Until(time.Date(2026, 2, 1, 0, 0, 0, 0, time.UTC))) // fences count from 2026
	// A smaller pool would use locks and timers outside of the bubble.
	g := newGateway(t, &redis.Options{Addr: "127.0.0.1:0", Dialer: testserver.StartSteered(t).Dial, Protocol: 2, PoolSize: 1000}, s.URL, file)
	if passing != nil {
		behind, srv := testserver.NewPipes(), &http.Server{Handler: passing}
		go srv.Serve(behind)
		t.Cleanup(func() { srv.Close() })
		for _, rt := range g.routes {
			rt.plain.Transport = &http.Transport{DialContext: behind.Dial}
		}
	}
	front := testserver.NewPipes()
	t.Cleanup(func() { time.Sleep(patience) }) // until each connection has closed
	g.run(front.Dial, func(ctx context.Context) error { return g.ServeOn(ctx, front) })
	return g
}

func newGateway(t *testing.T, options *redis.Options, upstream, file string) *running {
	t.Helper()
	path := filepath.Join(t.TempDir(), "gateway.yaml")
	require.NoError(t, os.WriteFile(path, []byte(strings.ReplaceAll(file, "UPSTREAM", `"`+upstream+`"`)), 0o600))
	config, err := settings.Read(settings.Input{
		File: path, Flags: map[string][]string{"listen": {"127.0.0.1:0"}, "service": {"shop"}}, Getenv: func(string) string { return secret },
	})
	require.NoError(t, err)
	options.ContextTimeoutEnabled, options.DialerRetries, options.MaxRetries = true, 1, -1
	rdb := redis.NewClient(options)
	t.Cleanup(func() { rdb.Close() })
	g := &running{t: t, file: path, hangups: make(chan os.Signal), store: hapax.New(rdb), out: &testlog.Buffer{}}
	var gateway *Gateway
	gateway, g.Process, err = NewProcess(config, hapaxstore.New(g.store), g.out)
	require.NoError(t, err)
	g.generation = gateway.current.Load()
	for _, rt := range g.routes {
		rt.attempts.ConnectPatience, rt.observer.AuthPatience = patience, patience
	}
	return g
}

func (g *running) run(dial func(context.Context, string, string) (net.Conn, error), serve func(context.Context) error) {
	g.t.Helper()
	g.dial, g.client = dial, &http.Client{Transport: &http.Transport{DialContext: dial, DisableKeepAlives: true, DisableCompression: true}}
	ctx, cancel := context.WithCancel(context.Background())
	ended := make(chan error, 1)
	go func() { ended <- serve(ctx) }()
	g.stop = sync.OnceFunc(func() {
		g.client.CloseIdleConnections()
		cancel()
		if err := <-ended; err != nil {
			g.t.Error(err)
		}
	})
	g.t.Cleanup(g.stop)
	until(g.t, func() bool { return len(ended) > 0 || strings.Contains(g.out.String(), "url=") })
	require.Zero(g.t, len(ended), "the gateway does not start")
	g.url = g.logged(`url=(\S+)`)
}

// logged waits for a match in the log, and returns its last group.
func (g *running) logged(pattern string) string {
	g.t.Helper()
	var match []string
	until(g.t, func() bool {
		match = regexp.MustCompile(pattern).FindStringSubmatch(g.out.String())
		return match != nil
	})
	return match[len(match)-1]
}

func until(t *testing.T, happened func() bool) {
	t.Helper()
	for deadline := time.Now().Add(2 * patience); !happened(); time.Sleep(5 * time.Millisecond) {
		require.True(t, time.Now().Before(deadline), "it did not happen")
	}
}

func (g *running) useHTTP2() {
	var protocols http.Protocols
	protocols.SetUnencryptedHTTP2(true)
	g.client = &http.Client{Transport: &http.Transport{DialContext: g.dial, Protocols: &protocols}}
}

type answer struct {
	status int
	header http.Header
	body   string
}

// do sends a request such as "POST /pay", with headers such as "Idempotency-Key: k".
func (g *running) do(request, body string, headers ...string) answer {
	method, target, _ := strings.Cut(request, " ")
	r, err := http.NewRequest(method, g.url, strings.NewReader(body))
	if err != nil {
		return answer{body: err.Error()}
	}
	r.URL.Opaque = "//" + r.URL.Host + target // as it is written
	for _, h := range headers {
		if name, value, _ := strings.Cut(h, ": "); name == "Host" {
			r.Host, r.URL.Opaque = value, target
		} else {
			r.Header.Add(name, value)
		}
	}
	return answerOf(g.client.Do(r))
}

func answerOf(res *http.Response, err error) answer {
	if err != nil {
		return answer{body: err.Error()}
	}
	defer res.Body.Close()
	body, err := io.ReadAll(res.Body)
	if err != nil {
		return answer{body: err.Error()}
	}
	return answer{res.StatusCode, res.Header, string(body)}
}

func (g *running) pay(key string, headers ...string) answer {
	return g.do("POST /pay", "amount=1", append(headers, "Idempotency-Key: "+key)...)
}

func (g *running) inBackground(do func() answer) <-chan answer {
	done := make(chan answer, 1)
	go func() { done <- do() }()
	return done
}

// whenEnded repeats a request while it is in progress. A lease that the gateway has ended can last a moment
// longer on the store's clock.
func (g *running) whenEnded(do func() answer) (a answer) {
	until(g.t, func() bool {
		a = do()
		return !strings.Contains(a.body, "#in-progress")
	})
	return a
}

func (g *running) payWhenEnded(key string, headers ...string) answer {
	return g.whenEnded(func() answer { return g.pay(key, headers...) })
}

// open sends bytes on a new connection.
func (g *running) open(text string) (net.Conn, *bufio.Reader) {
	c, err := g.dial(g.t.Context(), "tcp", strings.TrimPrefix(g.url, "http://"))
	require.NoError(g.t, err)
	g.t.Cleanup(func() { c.Close() })
	require.NoError(g.t, c.SetDeadline(time.Now().Add(2*patience)))
	_, err = io.WriteString(c, text)
	require.NoError(g.t, err)
	return c, bufio.NewReader(c)
}

func (g *running) raw(text string) answer {
	_, r := g.open(text)
	return answerOf(http.ReadResponse(r, nil))
}

// check compares the status and a part of the body.
func (a answer) check(status int, part string) error {
	if a.status != status || !strings.Contains(a.body, part) {
		return fmt.Errorf("got %d %q, want %d with %q", a.status, a.body, status, part)
	}
	return nil
}

func (a answer) is(t *testing.T, status int, part string) answer {
	t.Helper()
	require.NoError(t, a.check(status, part))
	return a
}

const (
	githubInbox = "webhook: github, secret-env: SECRET"
	github      = githubInbox + ", inbox: false"
)

func signed(id, body string) []string {
	mac := hmac.New(sha256.New, []byte(secret))
	mac.Write([]byte(body))
	return []string{"X-GitHub-Delivery: " + id, fmt.Sprintf("X-Hub-Signature-256: sha256=%x", mac.Sum(nil))}
}

func (g *generation) firstRoute() *route { return g.routes[g.config.Routes[0]] }
