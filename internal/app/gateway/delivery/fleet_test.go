package delivery_test

import (
	"io"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"
	"go.uber.org/goleak"

	"github.com/hapaxkv/hapax"
	"github.com/hapaxkv/hapax/internal/app/gateway/upstream"
	"github.com/hapaxkv/hapax/internal/app/inbox"
	"github.com/hapaxkv/hapax/internal/app/inboxops"
	"github.com/hapaxkv/hapax/internal/app/routing/registry"
	"github.com/hapaxkv/hapax/internal/app/store"
	hapaxstore "github.com/hapaxkv/hapax/internal/app/store/hapax"
	"github.com/hapaxkv/hapax/internal/testkit/testlog"
	"github.com/hapaxkv/hapax/internal/testkit/testserver"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// fleet is a store, a service, and the gateways that come and go between them, on the clock of a synctest bubble.
// The methods of a fleet are what an operator can do and see.
type fleet struct {
	*testing.T
	service  *service
	dir      string
	options  redis.Options // of the next gateway
	embedded bool          // the next gateway takes the store for its own
	rdb      *redis.Client
	store    store.Store
	events   sync.Map // the name of an event, by the keys of its records
	log      testlog.Buffer
}

func withFleet(t *testing.T, play func(*fleet)) {
	t.Parallel()
	f := &fleet{dir: testserver.SocketDir(t)}
	f.service = startService(t, filepath.Join(f.dir, "service"))
	synctest.Test(t, func(t *testing.T) {
		time.Sleep(time.Until(time.Date(2026, 2, 1, 0, 0, 0, 0, time.UTC))) // fences count from 2026
		// A smaller pool would use locks and timers outside of the bubble.
		f.T, f.options = t, redis.Options{Addr: "127.0.0.1:0", Dialer: startServer(t).dial, Protocol: 2, PoolSize: 1000, MaxRetries: -1}
		f.rdb = f.connect()
		f.store = hapaxstore.New(hapax.New(f.rdb))
		play(f)
	})
}

// forEach plays each case with a fleet of its own.
func forEach[C any](t *testing.T, cases map[string]C, play func(*fleet, C)) {
	for name, c := range cases {
		t.Run(name, func(t *testing.T) { withFleet(t, func(f *fleet) { play(f, c) }) })
	}
}

var modes = map[string]string{"lease": "mode: lease", "hold": "mode: hold"}

func (f *fleet) connect() *redis.Client {
	rdb := redis.NewClient(new(f.options))
	f.Cleanup(func() { rdb.Close() })
	return rdb
}

// wait lets this time pass, and returns when the gateways have nothing more to do.
func (f *fleet) wait(d time.Duration) {
	time.Sleep(d)
	synctest.Wait()
}

// got checks the bodies of all requests that the service has got so far, in their order.
func (f *fleet) got(bodies ...string) {
	f.Helper()
	synctest.Wait()
	require.Equal(f, bodies, f.service.bodies(), f.log.String())
}

// ranOnce gives the deliverers some turns. Then the service must have got these bodies once, and no others.
func (f *fleet) ranOnce(bodies ...string) {
	f.Helper()
	f.wait(2 * time.Second)
	require.ElementsMatch(f, bodies, f.service.bodies(), f.log.String())
}

// holds checks how many events an inbox has in each state.
func (f *fleet) holds(route string, want states) {
	f.Helper()
	s := f.status(route)
	require.Equal(f, want, states{s.Waiting - s.Running, s.Running, s.Delivered, s.Dead}, f.log.String())
}

type states struct{ waiting, running, delivered, dead int }

func (f *fleet) status(route string) inbox.Status {
	f.Helper()
	synctest.Wait()
	all, err := f.store.Inbox().Routes(f.Context())
	require.NoError(f, err)
	i := slices.IndexFunc(all, func(s inbox.Status) bool { return s.Route == route })
	require.NotEqual(f, -1, i, "no inbox %s", route)
	return all[i]
}

// entry returns what hapax inbox show prints.
func (f *fleet) entry(e inbox.Ref) (inbox.Entry, *inbox.Event) {
	f.Helper()
	synctest.Wait()
	entry, event, err := f.store.Inbox().Get(f.Context(), e.Route, e.ID)
	require.NoError(f, err)
	return entry, event
}

func (f *fleet) apply(a inbox.Action, e inbox.Ref) {
	f.Helper()
	entry, _ := f.entry(e)
	require.NoError(f, f.store.Inbox().Apply(f.Context(), e.Route, a, entry.Standing(), e.ID)[0])
}

func (f *fleet) setPaused(paused bool, routes ...string) {
	f.Helper()
	synctest.Wait()
	for _, route := range routes {
		require.NoError(f, f.store.Inbox().SetPaused(f.Context(), route, paused))
	}
}

// move does what hapax inbox move does with the one undelivered event of a route.
func (f *fleet) move(from, toURL string) {
	f.Helper()
	synctest.Wait()
	layouts, err := registry.Layouts(f.Context(), f.store.Values())
	require.NoError(f, err)
	to, err := inboxops.ParseURL(toURL)
	require.NoError(f, err)
	m := &inboxops.Mover{Store: f.store.Inbox(), Operations: f.store.Operations(), Layouts: layouts, To: inboxops.Destination{URL: to}}
	b, err := m.Plan(f.Context(), inboxops.Selection{Route: from}, nil)
	require.NoError(f, err)
	require.Equal(f, inboxops.Outcome{Done: 1}, b.Apply(f.Context(), m, nil))
}

// forgetGateways leaves the store without a registry.
func (f *fleet) forgetGateways() {
	testserver.Delete(f, f.rdb, store.ValuePrefix+"routes", store.IDKey)
}

// useUser gives the next gateways a user with these ACL rules.
func (f *fleet) useUser(rules string) {
	require.NoError(f, f.rdb.ACLSetUser(f.Context(), "gateway", strings.Fields("on >password "+rules)...).Err())
	f.options.Username, f.options.Password = "gateway", "password"
}

// lines returns the lines of all gateways' logs that match.
func (f *fleet) lines(pattern string) []string {
	synctest.Wait()
	return regexp.MustCompile(".*(?:"+pattern+").*").FindAllString(f.log.String(), -1)
}

func (f *fleet) logged(times int, pattern string) {
	f.Helper()
	require.Len(f, f.lines(pattern), times, "%s in\n%s", pattern, f.log.String())
}

const alarm = "level=(WARN|ERROR)"

// service runs outside the bubble, whose clock stands still while a connection is open. So it answers at once, and
// closes each connection. For a slow service, see gateway.slowDown.
type service struct {
	socket string

	mu       sync.Mutex
	handler  http.HandlerFunc // nil answers 200
	requests []request
}

type request struct {
	*http.Request
	body string
}

func startService(t *testing.T, socket string) *service {
	s := &service{socket: socket}
	listener, err := net.Listen("unix", socket)
	require.NoError(t, err)
	srv := &http.Server{Handler: s}
	srv.SetKeepAlivesEnabled(false)
	go srv.Serve(listener)
	t.Cleanup(func() { srv.Close() })
	return s
}

func (s *service) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	body, _ := io.ReadAll(r.Body)
	if r.URL.Path == upstream.ProbePath {
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.requests = append(s.requests, request{r.Clone(r.Context()), string(body)})
	if s.handler != nil {
		s.handler(w, r)
	}
}

func (s *service) handle(h http.HandlerFunc) {
	synctest.Wait()
	s.mu.Lock()
	defer s.mu.Unlock()
	s.handler = h
}

// answer sets the response to all further requests. The headers are like "Retry-After: 5".
func (s *service) answer(status int, body string, headers ...string) {
	s.handle(func(w http.ResponseWriter, _ *http.Request) {
		addHeaders(w.Header(), headers)
		w.WriteHeader(status)
		io.WriteString(w, body)
	})
}

func addHeaders(h http.Header, lines []string) {
	for _, line := range lines {
		name, value, _ := strings.Cut(line, ": ")
		h.Add(name, value)
	}
}

func (s *service) all() []request {
	synctest.Wait()
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.Clone(s.requests)
}

func (s *service) bodies() (all []string) {
	for _, r := range s.all() {
		all = append(all, r.body)
	}
	return all
}

// headers returns the value of a header in each request.
func (s *service) headers(name string) (all []string) {
	for _, r := range s.all() {
		all = append(all, r.Header.Get(name))
	}
	return all
}

// stopService makes the service unreachable.
func (f *fleet) stopService() (restart func()) {
	socket := f.service.socket
	require.NoError(f, os.Rename(socket, socket+".off"))
	return func() { require.NoError(f, os.Rename(socket+".off", socket)) }
}
