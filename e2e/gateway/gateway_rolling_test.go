package gateway

import (
	"fmt"
	"math/rand/v2"
	"net/http"
	"os"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/hapaxkv/hapax/e2e/harness"
	"github.com/hapaxkv/hapax/internal/testkit/testserver"
	"github.com/hapaxkv/hapax/internal/testkit/testsize"
)

// Two gateways at their default settings go through a rolling restart, a reload and a restart of their store, while
// clients send payments and webhooks. Nothing runs twice, no event is lost, and nothing stays blocked.
func TestGatewaysInProduction(t *testing.T) {
	t.Parallel()
	t.Run("PostgreSQL", func(t *testing.T) {
		t.Parallel()
		db := testserver.StartPostgres(t)
		runFleet(t, db.URL(), db.Crash, func() { db.Start(t) })
	})
	t.Run("three nodes", func(t *testing.T) {
		t.Parallel()
		c := harness.NewCluster(t)
		runFleet(t, "redis+sentinel://"+strings.Join(c.Addrs(), ","), func() {
			for _, n := range c.Nodes {
				n.Stop(syscall.SIGTERM)
			}
		}, func() {
			for _, n := range c.Nodes {
				n.Launch()
			}
			c.AwaitAll()
		})
	})
}

// fleet is two gateways behind a load balancer that looks at /readyz, and their clients.
type fleet struct {
	t           *testing.T
	service     *harness.CountingService
	file, store string
	program     string   // with which the gateways begin
	paths       []string // that the clients use
	members     [2]*member

	sent              sync.Map // the names that have got 200
	answered, retries atomic.Int64
}

type member struct {
	*harness.WebProgram
	address, admin string
	ready          atomic.Bool
}

func runFleet(t *testing.T, store string, stopStore, startStore func()) {
	f := &fleet{t: t, service: harness.NewCountingService(t), store: store, program: harness.HapaxProgram(t), paths: []string{"/pay", "/hook"}}
	f.file = harness.WriteRoutes(t, fmt.Sprintf("upstream: %q, service: shop, scope: shared", f.service.URL),
		fmt.Sprintf("upstream: %q, service: shop, path: /hook, webhook: github, secret-env: SECRET, inbox: true", f.service.URL))
	f.members = [2]*member{f.startMember(), f.startMember()}
	finish := f.load()
	defer finish()
	for range testsize.Of(1, 3) {
		f.step("a rolling restart", f.restartInTurn)
		f.step("a reload", f.reload)
		f.step("a restart of the store", func() {
			stopStore()
			late := f.startMember()
			harness.WaitForPage(t, late.admin+"/readyz", "the store does not answer")
			time.Sleep(rand.N(testsize.Of(time.Second, 12*time.Second)))
			startStore()
			harness.WaitForPage(t, late.admin+"/readyz", "ready\n")
			late.Stop(syscall.SIGINT)
		})
	}
	finish()
	f.check()
}

func (f *fleet) startMember() *member {
	port, admin := testserver.FreePort(f.t), "127.0.0.1:"+testserver.FreePort(f.t)
	g := harness.StartWebProgram(f.t, f.t.TempDir(), port, f.program, "gateway", "--listen", "127.0.0.1:"+port, "--config", f.file, "--store", f.store, "--admin", admin)
	return &member{WebProgram: g, address: g.URL(), admin: "http://" + admin}
}

// load starts the load balancer and the clients.
func (f *fleet) load() (finish func()) {
	var clients, balancer sync.WaitGroup
	var stop, stopped atomic.Bool
	for _, m := range f.members {
		balancer.Go(func() {
			for ; !stopped.Load(); time.Sleep(200 * time.Millisecond) {
				res, err := harness.WebClient.Get(m.admin + "/readyz")
				if m.ready.Store(err == nil && res.StatusCode == http.StatusOK); err == nil {
					res.Body.Close()
				}
			}
		})
	}
	for client := range testsize.Of(6, 16) {
		path := f.paths[client%len(f.paths)]
		clients.Go(func() {
			for n := 0; !stop.Load() && !f.t.Failed(); n++ {
				f.send(path, fmt.Sprint(path, "-", client, "-", n))
				time.Sleep(rand.N(testsize.Of(120*time.Millisecond, 40*time.Millisecond)))
			}
		})
	}
	return func() {
		stop.Store(true)
		clients.Wait()
		stopped.Store(true)
		balancer.Wait()
	}
}

// pick returns a gateway that is ready, or any if none is.
func (f *fleet) pick() string {
	i := rand.IntN(2)
	if !f.members[i].ready.Load() {
		i = 1 - i
	}
	return f.members[i].address
}

// post sends a payment below /token with a token and a random key, so that it has a pointer.
func post(address, path, name string) (status int, body string) {
	if !strings.HasPrefix(path, "/token") {
		return harness.Post(address+path, name)
	}
	got := postWithToken(address+path, name, "shop")
	return got.Status, got.Body
}

func (f *fleet) send(path, name string) { f.sendTo(f.pick, path, name) }

// sendTo retries as a client may: after no answer, 503, and 409 in-progress.
func (f *fleet) sendTo(pick func() string, path, name string) {
	for deadline := time.Now().Add(2 * harness.WireTimeout); !f.t.Failed(); time.Sleep(100 * time.Millisecond) {
		status, body := post(pick(), path, name)
		switch retry := status == 0 || status == http.StatusServiceUnavailable || strings.Contains(body, "#in-progress"); {
		case status == http.StatusOK && (path == "/hook" || body == "did "+name):
			f.sent.Store(name, true)
			f.answered.Add(1)
			return
		case !retry || time.Now().After(deadline):
			f.t.Errorf("%s got %d %s", name, status, body)
		}
		f.retries.Add(1)
	}
}

func (f *fleet) step(name string, do func()) {
	f.progress()
	began, retries := time.Now(), f.retries.Load()
	do()
	f.progress()
	f.t.Logf("%s took %v and caused %d retries. %d requests so far", name, time.Since(began).Round(time.Millisecond), f.retries.Load()-retries, f.answered.Load())
}

func (f *fleet) progress() {
	enough := f.answered.Load() + 30
	harness.WaitFor(f.t, func() bool {
		return f.t.Failed() || f.answered.Load() >= enough && f.members[0].ready.Load() && f.members[1].ready.Load()
	}, "the gateways do not serve")
}

func (f *fleet) restartInTurn() {
	for _, m := range f.members {
		if code := m.Stop(syscall.SIGTERM); code != 0 || strings.Contains(m.Log.String(), "Cancelling") {
			f.t.Errorf("the stop was not clean: exit code %d", code)
		}
		m.Start()
		f.progress()
	}
}

// reload adds a route.
func (f *fleet) reload() {
	routes, _ := os.ReadFile(f.file)
	path := fmt.Sprint("/new", len(routes))
	harness.WriteText(f.t, f.file, fmt.Sprintf("%s- {upstream: %q, service: shop, path: %s, webhook: github, secret-env: SECRET, inbox: true}\n", routes, f.service.URL, path))
	for _, m := range f.members {
		m.Signal(syscall.SIGHUP)
		m.AwaitLog("Reloaded")
	}
	for _, m := range f.members {
		harness.WaitForPage(f.t, m.admin+"/metrics", `route="`+path+`"`)
	}
}

func (f *fleet) check() {
	// On a slow machine the inbox has a long backlog, so the time limit restarts with each delivery.
	for key := range f.sent.Range {
		name := key.(string)
		harness.WaitForWork(f.t, f.service.Served, func() bool { return f.service.RunsOf(name) > 0 }, name+" never ran")
	}
	harness.WaitForPage(f.t, f.members[0].admin+"/metrics", `hapax_gateway_inbox_events{route="/hook",state="waiting"} 0`+"\n")
	for key := range f.sent.Range {
		name := key.(string)
		path, _, _ := strings.Cut(name, "-")
		f.send(path, name)
		if runs := f.service.RunsOf(name); runs != 1 {
			f.t.Errorf("%s ran %d times", name, runs)
		}
	}
}
