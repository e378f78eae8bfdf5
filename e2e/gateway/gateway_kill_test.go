package gateway

import (
	"bytes"
	"fmt"
	"net"
	"net/http"
	"regexp"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	client "github.com/hapaxkv/hapax"
	"github.com/hapaxkv/hapax/e2e/harness"
)

// bothRoutes returns a file with payments at / and webhooks at /hook.
func bothRoutes(t *testing.T, payments, webhooks *harness.WebProgram, lease string) string {
	return harness.WriteRoutes(t,
		fmt.Sprintf("upstream: %q, scope: shared, prefix: 'httpidem:', lease: %s", payments.URL(), lease),
		fmt.Sprintf("upstream: %q, path: /hook, webhook: github, secret-env: SECRET, prefix: 'httpidem:', lease: %s", webhooks.URL(), lease))
}

// ended reports whether an answer is the last word on a request.
func ended(status int, body string) bool {
	return status == http.StatusOK || strings.Contains(body, "#outcome-unknown")
}

// trap lies between a gateway and its store. It holds back the next command with a word, or its reply.
type trap struct {
	addr   string
	spell  map[string]string // what the store receives for each command of a killStep
	next   atomic.Pointer[killStep]
	sprung atomic.Bool
}

var recordKey = regexp.MustCompile(`httpidem:\{?[0-9a-f]{64}`)

// springs tells whether a command is that of the step.
func (p *trap) springs(step *killStep, command []byte) bool {
	return step != nil && recordKey.Match(command) && bytes.Contains(command, []byte(p.spell[step.command]))
}

func newTrap(t *testing.T, network, store string, spell map[string]string) *trap {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { l.Close() })
	p := &trap{addr: l.Addr().String(), spell: spell}
	go func() {
		for c, err := l.Accept(); err == nil; c, err = l.Accept() {
			go p.relay(c, network, store)
		}
	}()
	return p
}

// relay assumes that each read returns whole commands or replies, as it does for short ones on loopback.
func (p *trap) relay(gateway net.Conn, network, addr string) {
	defer gateway.Close()
	store, err := net.Dial(network, addr)
	if err != nil {
		return
	}
	defer store.Close()
	var replyHeld atomic.Bool
	go func() {
		buf := make([]byte, 64<<10)
		for n, err := store.Read(buf); err == nil; n, err = store.Read(buf) {
			if replyHeld.Load() {
				p.sprung.Store(true)
				return
			}
			gateway.Write(buf[:n])
		}
	}()
	buf := make([]byte, 64<<10)
	for n, err := gateway.Read(buf); err == nil; n, err = gateway.Read(buf) {
		if step := p.next.Load(); p.springs(step, buf[:n]) && p.next.CompareAndSwap(step, nil) {
			if replyHeld.Store(step.arrives); !step.arrives {
				p.sprung.Store(true)
				continue
			}
		}
		store.Write(buf[:n])
	}
}

// killStep is a moment for SIGKILL, and what follows from it.
type killStep struct {
	name                       string
	command                    string // that the gateway is sending; "" while the service runs
	arrives, killService       bool
	status, payments, webhooks int // the status of the repeated payment, and how often each kind runs
}

// A gateway or the service is killed at each step of a payment and of a webhook. Another gateway gets the repeat.
func TestGatewayKilledAtEachStep(t *testing.T) {
	t.Parallel()
	store := harness.StartPaced(t, t.TempDir())
	trap := newTrap(t, "tcp", store.Addr, map[string]string{"claim": "\nclaim\r", "accept": "\naccept\r"})
	killAtEachStep(t, trap, trap.addr, store.Addr, func() { endLeases(t, store) })
}

func killAtEachStep(t *testing.T, trap *trap, trappedStore, store string, endLeases func()) {
	service := harness.StartService(t, "node")
	routes := bothRoutes(t, service, service, "10m")
	doomed := harness.StartGateway(t, "--config", routes, "--store", trappedStore)
	steps := []killStep{
		{name: "before-claim", command: "claim", status: 200, payments: 1, webhooks: 1},
		{name: "after-claim", command: "claim", arrives: true, status: 409, payments: 0, webhooks: 1},
		{name: "in-the-service", status: 409, payments: 1, webhooks: 2},
		{name: "the-service-dies", killService: true, status: 409, payments: 1, webhooks: 2},
		{name: "before-accept", command: "accept", status: 409, payments: 1, webhooks: 2},
		{name: "after-accept", command: "accept", arrives: true, status: 200, payments: 1, webhooks: 1},
	}
	for _, step := range steps {
		for _, path := range []string{"/", "/hook"} {
			url, name, victim := doomed.URL()+path, path+"/"+step.name, doomed
			var sent sync.WaitGroup
			if step.command == "" {
				sent.Go(func() { harness.Post(url, name, "X-Hang") })
				harness.WaitFor(t, func() bool { return service.Effects()[name] > 0 }, "the service gets no request")
			} else {
				trap.next.Store(&step)
				sent.Go(func() { harness.Post(url, name) })
				harness.WaitFor(t, func() bool { return trap.sprung.Swap(false) }, "the gateway does not send "+step.command)
			}
			if step.killService {
				victim = service
			}
			victim.Kill()
			sent.Wait()
			victim.Start()
		}
	}
	endLeases()
	other := harness.StartGateway(t, "--config", routes, "--store", store)
	for _, step := range steps {
		for _, path := range []string{"/", "/hook"} {
			want := map[string][2]int{"/": {step.status, step.payments}, "/hook": {200, step.webhooks}}[path]
			name, status, body := path+"/"+step.name, 0, ""
			harness.WaitFor(t, func() bool {
				status, body = harness.Post(other.URL()+path, name)
				return ended(status, body)
			}, name+" does not end")
			if got := [2]int{status, service.Effects()[name]}; got != want {
				t.Errorf("%s: status and runs are %v, want %v: %s", name, got, want, body)
			}
		}
	}
}

// endLeases lets all leases end now. With a short lease, a gateway that stalls would give up a webhook by itself.
func endLeases(t *testing.T, store *harness.Server) {
	t.Helper()
	rdb := redis.NewClient(&redis.Options{Addr: store.Addr, ReadTimeout: harness.WireTimeout})
	defer rdb.Close()
	claims, ctx := client.New(rdb), t.Context()
	// Not every key is a record: the key of a quota stays until the quota has refilled.
	for key, err := range claims.DedupScan(ctx, client.Claimed, client.Search{}) {
		if err != nil {
			t.Fatal(err)
		}
		info, err := claims.DedupInfoWithTokens(ctx, key)
		if err == nil && info.State == client.Claimed {
			err = claims.DedupRenew(ctx, key, info.Token, time.Millisecond)
		}
		if err != nil {
			t.Fatalf("%s: %v", key, err)
		}
	}
}

// gatewayLoad sends each request to two gateways at once, and repeats it until it has ended.
type gatewayLoad struct {
	t       *testing.T
	urls    [2]string
	clients sync.WaitGroup
	stop    atomic.Bool
	paid    atomic.Int64
	answers sync.Map // by name, the first answer with 200
}

func (l *gatewayLoad) client(prefix, path string) {
	for n := 0; !l.stop.Load(); n++ {
		var both sync.WaitGroup
		for first := range l.urls {
			both.Go(func() { l.repeat(fmt.Sprint(prefix, n), path, first) })
		}
		both.Wait()
	}
}

func (l *gatewayLoad) repeat(name, path string, gateway int) {
	status, body := 0, ""
	switch {
	case !harness.RetryThroughFaults(l.t, &l.stop, func() bool {
		status, body = harness.Post(l.urls[gateway%2]+path, name)
		gateway++
		return ended(status, body)
	}):
		l.t.Errorf("%s does not end", name)
	case status == http.StatusOK && path == "/":
		l.paid.Add(1)
		if first, _ := l.answers.LoadOrStore(name, body); first != body || !strings.Contains(body, `"`+name+`"`) {
			l.t.Errorf("%s got %s and %s", name, first, body)
		}
	case status == http.StatusOK:
		l.answers.Store(name, body)
	case path != "/":
		l.t.Errorf("the webhook %s got %s", name, body)
	}
}

func (l *gatewayLoad) awaitProgress() {
	l.t.Helper()
	enough := l.paid.Load() + 30
	harness.WaitForCount(l.t, l.paid.Load, enough, "no payments succeed")
}

// Two gateways, the services and the leader of their store are killed under load. No payment runs twice or
// gets two answers, and the service has run each request that got 200.
func TestGatewaysKilledUnderLoad(t *testing.T) {
	t.Parallel()
	for _, languages := range [][2]string{{"node", "python3"}, {"python3", "node"}} {
		t.Run("payments in "+languages[0], func(t *testing.T) {
			t.Parallel()
			c := harness.NewCluster(t, "--cluster-node-timeout", "500")
			store := "redis+sentinel://" + strings.Join(c.Addrs(), ",")
			killUnderLoad(t, harness.StartService(t, languages[0]), harness.StartService(t, languages[1]), store, func() { c.Leader().Kill() })
		})
	}
}

func killUnderLoad(t *testing.T, payments, webhooks *harness.WebProgram, store string, killStore func()) {
	// No webhook gets through while a claim takes longer than its lease, and a busy cluster can need a second.
	args := []string{"--config", bothRoutes(t, payments, webhooks, "3s"), "--store", store}
	first, second := harness.StartGateway(t, args...), harness.StartGateway(t, args...)
	load := &gatewayLoad{t: t, urls: [2]string{first.URL(), second.URL()}}
	for i := range 6 {
		load.clients.Go(func() { load.client(fmt.Sprintf("pay-%d-", i), "/") })
		load.clients.Go(func() { load.client(fmt.Sprintf("hook-%d-", i), "/hook") })
	}
	finish := func() {
		load.stop.Store(true)
		load.clients.Wait()
	}
	defer finish()
	for _, victim := range []*harness.WebProgram{first, payments, nil, webhooks, second} {
		load.awaitProgress()
		if victim == nil {
			killStore()
			continue
		}
		victim.Kill()
		victim.Start()
	}
	load.awaitProgress()
	finish()

	paid, delivered := payments.Effects(), webhooks.Effects()
	for name, runs := range paid {
		if runs > 1 {
			t.Errorf("%s ran %d times", name, runs)
		}
	}
	for name := range load.answers.Range {
		if paid[name.(string)]+delivered[name.(string)] == 0 {
			t.Errorf("%s got 200, but never ran", name)
		}
	}
	if len(delivered) == 0 {
		t.Error("no webhook ran")
	}
	t.Logf("%d payments and %d webhooks ran", len(paid), len(delivered))
}
