package attempt

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
	"go.uber.org/goleak"

	"github.com/hapaxkv/hapax/internal/app/gateway/live"
	"github.com/hapaxkv/hapax/internal/app/gateway/memory"
	"github.com/hapaxkv/hapax/internal/app/gateway/settings"
	"github.com/hapaxkv/hapax/internal/app/gateway/upstream"
	"github.com/hapaxkv/hapax/internal/clientkit/httpop"
	"github.com/hapaxkv/hapax/internal/clientkit/operation"
	"github.com/hapaxkv/hapax/internal/clientkit/stored"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// The settings of routes, in YAML's flow style. The lease and the timeout are 30 s, and max-wait is 5 minutes.
const (
	hold   = "scope: shared"
	lease  = "scope: shared, mode: lease"
	strict = "scope: shared, mode: strict"
	github = "webhook: github, secret-env: SECRET, inbox: false"
)

const (
	budgetBytes = 64 << 20
	forever     = 2 * time.Hour // longer than any limit of a route
)

// gateway is what attempts need of a gateway with one route. It runs in a synctest bubble, with its store and service.
type gateway struct {
	*testing.T
	store   *fakeStore
	service *service

	route           *Route
	runner          operation.Runner
	lobby           live.Lobby
	buffers, writes memory.Budget
	log             strings.Builder
	spans, ended    atomic.Int64
	abort           context.CancelFunc
}

func withGateway(t *testing.T, route string, play func(*gateway)) {
	t.Helper()
	file := filepath.Join(t.TempDir(), "gateway.yaml")
	if !strings.Contains(route, "upstream:") {
		route += ", upstream: 'http://127.0.0.1:1'" // the service has no port
	}
	require.NoError(t, os.WriteFile(file, []byte("routes: [{"+route+"}]"), 0o600))
	config, err := settings.Read(settings.Input{File: file, Flags: map[string][]string{"service": {"shop"}}, Getenv: func(name string) string { return "the value of " + name }})
	require.NoError(t, err)
	synctest.Test(t, func(t *testing.T) { play(newGateway(t, config.Routes[0], newFakeStore(), newService(t))) })
}

// forEach plays each case with a gateway of its own. The key of a case is its route.
func forEach[C any](t *testing.T, cases map[string]C, play func(*gateway, C)) {
	for route, c := range cases {
		t.Run(route, func(t *testing.T) { withGateway(t, route, func(g *gateway) { play(g, c) }) })
	}
}

func newGateway(t *testing.T, c *settings.Route, store *fakeStore, s *service) *gateway {
	g := &gateway{T: t, store: store, service: s}
	g.buffers.SetMax(budgetBytes)
	g.writes.SetMax(budgetBytes)
	operations := &httpop.Service{
		Runner: &g.runner, Prefix: c.Prefix, NoBodies: !c.StoreBody, Store: store,
		Profile: cmp.Or(c.Profile, httpop.IETF),
		Mode:    operation.Mode(c.Mode), Lease: c.Lease, Retention: c.Retention, Wait: c.Wait,
	}
	require.NoError(t, operations.Normal())
	g.route = &Route{
		Route: c, Operations: operations, Once: upstream.NewOnce(c.Upstream, upstream.Options{Timeout: c.Timeout, Dial: s.dial}),
		Log: slog.New(slog.NewTextHandler(&g.log, nil)), ConnectPatience: ConnectPatience, Stopping: t.Context(),
		Rewrite: func(p httputil.ProxyRequest) { p.Out.URL.Scheme, p.Out.URL.Host = "http", c.Upstream.URL.Host },
		Trace: func(*http.Request, upstream.Service) func(*http.Response) {
			g.spans.Add(1)
			return func(*http.Response) { g.ended.Add(1) }
		},
	}
	g.route.Aborted, g.abort = context.WithCancel(t.Context())
	t.Cleanup(func() {
		time.Sleep(time.Minute) // idle connections end
		_ = g.runner.Close()
		require.Equal(t, g.spans.Load(), g.ended.Load(), "each span ends")
	})
	return g
}

// peer returns another gateway with the same route and store, and a service of its own.
func (g *gateway) peer() *gateway { return newGateway(g.T, g.route.Route, g.store, newService(g.T)) }

// payment is an attempt with the key k, and its client.
type payment struct {
	Attempt
	g     *gateway
	body  string
	leave context.CancelFunc
	done  chan struct{}

	outcome           Outcome
	gotLate, streamed atomic.Bool
}

func (g *gateway) newPayment() *payment { return g.newRequest(http.MethodPost, "amount=1") }

func (g *gateway) newRequest(method, body string, headers ...string) *payment {
	ctx, leave := context.WithCancel(g.Context())
	r := httptest.NewRequestWithContext(ctx, method, "/pay", strings.NewReader(body))
	addHeaders(r.Header, headers)
	p, operations := &payment{g: g, body: body, leave: leave, done: make(chan struct{})}, g.route.Operations
	p.Attempt = Attempt{
		Route: g.route, Client: p, Claim: &httpop.Claim{Service: operations, Name: operations.NameOf(r, "", "k", nil), Request: r},
		Buffer: newShare(&g.buffers), WriteTurn: newShare(&g.writes),
	}
	if g.route.StreamJoin {
		p.Lobby, p.StreamName = &g.lobby, &live.Name{ID: p.Claim.ID}
	}
	g.Cleanup(func() {
		<-p.done
		p.Close()
	})
	return p
}

// newDelivery returns an attempt without a client, as the inbox makes it.
func (g *gateway) newDelivery() *payment {
	p := g.newPayment()
	p.Client = nil
	return p
}

func addHeaders(h http.Header, lines []string) {
	for _, line := range lines {
		name, value, _ := strings.Cut(line, ": ")
		h.Add(name, value)
	}
}

func newShare(b *memory.Budget) *memory.Share {
	return &memory.Share{Budget: b, Owner: &memory.Owner{}}
}

// begin returns when the attempt waits for something, or has ended.
func (p *payment) begin() *payment {
	go func() {
		defer close(p.done)
		p.outcome = p.Run([]byte(p.body))
	}()
	synctest.Wait()
	return p
}

func (p *payment) isRunning() bool {
	synctest.Wait()
	select {
	case <-p.done:
		return false
	default:
		return true
	}
}

// ends waits for the outcome, which must be of this kind.
func (p *payment) ends(want Kind) Outcome {
	p.g.Helper()
	select {
	case <-p.done:
	case <-time.After(forever):
		p.g.Fatal("the attempt does not end")
	}
	require.Equal(p.g, want, p.outcome.Kind, "%+v", p.outcome)
	return p.outcome
}

func (g *gateway) pay(want Kind) Outcome {
	g.Helper()
	return g.newPayment().begin().ends(want)
}

func (p *payment) AnswerLate() { p.gotLate.Store(true) }

func (p *payment) Follow(res *http.Response, body io.Reader, lapsed func() bool) (io.Reader, int) {
	p.streamed.Store(true)
	feed, first := live.NewFeed(&memory.File{})
	p.g.Cleanup(first.Close)
	if p.Lobby != nil {
		defer p.Lobby.Publish(*p.StreamName, feed, res.StatusCode, nil, lapsed)()
	}
	again, sizeBytes, _ := feed.Fill(body)
	return again, sizeBytes
}

// What a retry can meet.
const (
	runsAgain     = "runs again"
	replayed      = "replayed"
	notReplayable = "not replayable"
	unknown       = string(operation.OutcomeUnknown)
	inProgress    = string(operation.InProgress)
)

// retry sends the payment to a peer, which does not wait, and returns what becomes of it.
func (g *gateway) retry() string {
	p := g.peer().newPayment()
	p.Claim.NoWait = true
	<-p.begin().done
	switch o := p.outcome; {
	case o.Kind == Answered:
		return runsAgain
	case o.Kind == Replayed && o.Stored.Reason == 0:
		return replayed
	case o.Kind == Replayed:
		return notReplayable
	}
	return string(p.outcome.State)
}

func (g *gateway) requireRetry(want string) {
	g.Helper()
	require.Equal(g, want, g.retry())
}

// replay returns the response that a retry gets.
func (g *gateway) replay() *stored.Response {
	g.Helper()
	return g.peer().pay(Replayed).Stored
}

func bodyOf(o Outcome) string {
	body, _ := upstream.Whole(o.Response)
	return string(body)
}

// answerCase is an answer of the service on a route, and what a retry then meets.
type answerCase struct {
	route  string
	status int
	lines  []string // see answer
	retry  string
}

func checkAnswers(t *testing.T, cases []answerCase) {
	for _, c := range cases {
		t.Run(fmt.Sprintf("%s %d %q", c.route, c.status, c.lines), func(t *testing.T) {
			withGateway(t, c.route, func(g *gateway) {
				g.service.handle(answer(c.status, c.lines...))
				require.Equal(g, c.status, g.pay(Answered).Response.StatusCode)
				g.requireRetry(c.retry)
			})
		})
	}
}
