package gateway

import (
	"context"
	"crypto/hmac"
	"crypto/sha256"
	"fmt"
	"io"
	"maps"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"

	"github.com/hapaxkv/hapax"
	"github.com/hapaxkv/hapax/internal/app/inboxops"
	"github.com/hapaxkv/hapax/internal/app/routing/registry"
	"github.com/hapaxkv/hapax/internal/app/store"
	hapaxstore "github.com/hapaxkv/hapax/internal/app/store/hapax"
	"github.com/hapaxkv/hapax/internal/testkit/testserver"
)

// fleet is one store with the gateways that come and go on it, all on the clock of a synctest bubble.
type fleet struct {
	*testing.T
	blue, green *service // two deployments of one service
	upstream    *service // of the next gateway or reload
	options     redis.Options
	hook        redis.Hook // of the next gateway, or nil
	rdb         *redis.Client
	store       store.Store // as an operator has it
	secretDir   string
	gateways    []*running
	status      atomic.Int64 // of the service's answers

	mu   sync.Mutex
	runs map[string]int // by the request's body
}

func withFleet(t *testing.T, play func(*fleet)) {
	t.Parallel()
	f := &fleet{runs: map[string]int{}, secretDir: t.TempDir()}
	f.status.Store(http.StatusOK)
	count := func(w http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		w.Header().Set("Connection", "close") // see startInBubble
		w.WriteHeader(int(f.status.Load()))
		f.mu.Lock()
		defer f.mu.Unlock()
		f.runs[string(body)]++
	}
	f.blue, f.green = newService(t, count), newService(t, count)
	synctest.Test(t, func(t *testing.T) {
		time.Sleep(time.Until(time.Date(2026, 2, 1, 0, 0, 0, 0, time.UTC))) // fences count from 2026
		f.T, f.upstream = t, f.blue
		f.options = redis.Options{Addr: "127.0.0.1:0", Dialer: testserver.StartSteered(t).Dial, Protocol: 2, PoolSize: 1000}
		rdb := redis.NewClient(new(f.options))
		f.rdb, f.store = rdb, hapaxstore.New(hapax.New(rdb))
		t.Cleanup(func() {
			rdb.Close()
			time.Sleep(patience) // until each connection has closed
		})
		play(f)
	})
}

func fileOf(routes ...string) string {
	return "routes:\n- {upstream: UPSTREAM, " + strings.Join(routes, "}\n- {upstream: UPSTREAM, ") + "}\n"
}

// secrets returns the setting that lists these secrets.
func (f *fleet) secrets(secrets ...string) string {
	var files []string
	for _, secret := range secrets {
		file := filepath.Join(f.secretDir, secret)
		require.NoError(f, os.WriteFile(file+".new", []byte(secret), 0o600))
		require.NoError(f, os.Rename(file+".new", file))
		files = append(files, "'"+file+"'")
	}
	return "secret-file: [" + strings.Join(files, ", ") + "]"
}

// inbox returns the settings of a route for GitHub. Further settings may follow the path.
func (f *fleet) inbox(path string, secrets ...string) string {
	return "webhook: github, inbox: true, path: " + path + ", " + f.secrets(secrets...)
}

func (f *fleet) start(routes ...string) *running { return f.startFile(fileOf(routes...)) }

func (f *fleet) startFile(file string) *running {
	g, front := newGateway(f.T, new(f.options), f.upstream.URL, file), testserver.NewPipes()
	if f.hook != nil {
		g.store.Redis().AddHook(f.hook)
	}
	for _, warning := range g.config.Warnings { // as the command does
		g.log.Warn(warning)
	}
	g.run(front.Dial, func(ctx context.Context) error {
		return g.Run(ctx, Host{Ports: []net.Listener{front}, Hangups: g.hangups})
	})
	f.gateways = append(f.gateways, g)
	return g
}

func (f *fleet) restart(g *running, routes ...string) *running {
	g.stop()
	return f.start(routes...)
}

// event sends a webhook whose id is its body.
func (g *running) event(path, id, secret string, headers ...string) {
	g.t.Helper()
	mac := hmac.New(sha256.New, []byte(secret))
	mac.Write([]byte(id))
	headers = append(headers, "X-GitHub-Delivery: "+id, fmt.Sprintf("X-Hub-Signature-256: sha256=%x", mac.Sum(nil)))
	g.do("POST "+path, id, headers...).is(g.t, http.StatusOK, "")
}

func (f *fleet) setPaused(paused bool, routes ...string) {
	f.Helper()
	for _, route := range routes {
		require.NoError(f, f.store.Inbox().SetPaused(f.Context(), route, paused))
	}
}

// move does what hapax inbox move does with the one undelivered event of a route.
func (f *fleet) move(from, toURL string) {
	f.Helper()
	layouts, err := registry.Layouts(f.Context(), f.store.Values())
	require.NoError(f, err)
	to, err := inboxops.ParseURL(toURL)
	require.NoError(f, err)
	m := &inboxops.Mover{Store: f.store.Inbox(), Operations: f.store.Operations(), Layouts: layouts, To: inboxops.Destination{URL: to}}
	b, err := m.Plan(f.Context(), inboxops.Selection{Route: from}, nil)
	require.NoError(f, err)
	require.Equal(f, inboxops.Outcome{Done: 1}, b.Apply(f.Context(), m, nil))
}

// ranOnce gives the deliverers some turns. Then the service must have got these bodies once, and no others.
func (f *fleet) ranOnce(bodies ...string) {
	f.Helper()
	time.Sleep(2 * time.Second)
	want := map[string]int{}
	for _, body := range bodies {
		want[body] = 1
	}
	f.mu.Lock()
	got := maps.Clone(f.runs)
	f.mu.Unlock()
	require.Equal(f, want, got, f.alarms())
}

var alarm = regexp.MustCompile(`.*level=(WARN|ERROR).*\n`)

// alarms returns the warnings and errors that any gateway has logged so far.
func (f *fleet) alarms() string {
	time.Sleep(time.Second) // the log is written in batches
	var lines []string
	for _, g := range f.gateways {
		lines = append(lines, alarm.FindAllString(g.out.String(), -1)...)
	}
	return strings.Join(lines, "")
}
