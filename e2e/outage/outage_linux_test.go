//go:build integration

package outage

import (
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hapaxkv/hapax/e2e/harness"
	"github.com/hapaxkv/hapax/internal/testkit/testserver"
)

// The defaults of all clients.
const (
	lease          = 30 * time.Second
	grace          = 10 * time.Second
	reconcileAfter = time.Minute
)

var modes = []string{"lease", "hold"}

// TestNetworkOutage lets each client meet each situation. In hold mode, every reconciler says "nothing was done",
// so the work runs twice if one is asked about a living owner.
func TestNetworkOutage(t *testing.T) {
	if !isInNamespace() {
		runInNamespace(t)
		return
	}
	prepareNamespace(t)
	situations := map[string]func(*scene){
		"35s":      func(s *scene) { s.outage(35 * time.Second) },
		"120s":     func(s *scene) { s.outage(120 * time.Second) },
		"flapping": func(s *scene) { s.outage(95*time.Second, 20*time.Second) },
		"crash":    (*scene).crash,
	}
	for situation, play := range situations {
		for _, client := range clients {
			t.Run(situation+"/"+client.name, func(t *testing.T) {
				t.Parallel()
				play(newScene(t, client))
			})
		}
	}
}

// scene is a store, an owner whose work does not end, and the processes that get the retries.
type scene struct {
	t      *testing.T
	client client
	work   *work
	url    func(route) string // of the store

	toOwner, toRetries, toNew route
	owner, busy, idle         process
}

var (
	scenes atomic.Int64
	// starting keeps a hundred programs from starting at once, which would use up their timeouts.
	starting sync.Mutex
)

func keysOf(roles ...string) (keys []operation) {
	for _, role := range roles {
		for _, mode := range modes {
			keys = append(keys, operation{role + "-" + mode, mode})
		}
	}
	return keys
}

func newScene(t *testing.T, c client) *scene {
	starting.Lock()
	defer starting.Unlock()
	network := fmt.Sprintf("127.0.%d.", scenes.Add(1))
	s := &scene{
		t: t, client: c, work: newWork(t),
		toOwner: route(network + "1"), toRetries: route(network + "2"), toNew: route(network + "3"),
	}
	s.startStore()
	s.owner = c.start(s, s.toOwner)
	s.warmUp(s.owner, "owner")
	for _, op := range keysOf("busy", "idle", "new") {
		go s.owner.run(op)
		harness.WaitFor(t, func() bool { return s.work.runs(op.key) == 1 }, "the owner does not begin "+op.key)
	}
	if c.hasInbox { // before the other gateways start, so that the owner delivers it
		s.owner.run(event)
		harness.WaitFor(t, func() bool { return s.work.runs(event.key) == 1 }, "the owner does not deliver the event")
	}
	s.busy, s.idle = c.start(s, s.toRetries), c.start(s, s.toRetries)
	s.warmUp(s.busy, "busy")
	s.warmUp(s.idle, "idle")
	return s
}

func (s *scene) startStore() {
	if s.client.onPostgres {
		db, port := testserver.NewPostgres(s.t), testserver.FreePort(s.t)
		s.t.Cleanup(db.Remove)
		db.Settings = []string{"listen_addresses=0.0.0.0", "port=" + port}
		db.Create(s.t)
		s.url = func(r route) string { return fmt.Sprintf("postgres://hapax@%s:%s/postgres?sslmode=disable", r, port) }
		return
	}
	server := harness.Start(s.t, s.t.TempDir(), "--bind", fmt.Sprint("127.0.0.1 ", s.toOwner, " ", s.toRetries, " ", s.toNew))
	s.url = func(r route) string { return fmt.Sprintf("redis://%s:%s", r, server.Port) }
}

// warmUp gives a process an open connection to the store.
func (s *scene) warmUp(p process, name string) {
	harness.WaitFor(s.t, func() bool { return p.run(operation{quick + name, "lease"}) == done }, name+" cannot run an operation")
}

// outage cuts everybody off. Between two periods, the retries reach the store for a moment, and the owner does not.
// In the end the retries come back first.
func (s *scene) outage(periods ...time.Duration) {
	var retries sync.WaitGroup
	var isOver atomic.Bool
	defer isOver.Store(true)
	s.toOwner.cut(s.t)
	s.toRetries.cut(s.t)
	for _, op := range keysOf("busy") {
		retries.Go(func() {
			for ; !isOver.Load(); time.Sleep(200 * time.Millisecond) {
				s.retryInVain(s.busy, op)
			}
		})
	}
	for i, period := range periods {
		if i > 0 {
			s.toRetries.restore(s.t)
			time.Sleep(2 * time.Second)
			s.toRetries.cut(s.t)
		}
		time.Sleep(period)
	}

	fresh := s.client.start(s, s.toNew)
	s.toRetries.restore(s.t)
	for role, p := range map[string]process{"idle": s.idle, "new": fresh} {
		for _, op := range keysOf(role) {
			retries.Go(func() { s.retryInVain(p, op) })
		}
	}
	time.Sleep(500 * time.Millisecond)
	s.toOwner.restore(s.t)
	time.Sleep(2 * grace)
	isOver.Store(true)
	retries.Wait()

	s.work.finish()
	for _, op := range keysOf("busy", "idle", "new") {
		harness.WaitFor(s.t, func() bool { return fresh.run(op) == done }, op.key+" has no result")
	}
	s.wantRuns(1)
	if asked := s.work.questions(); asked > 0 {
		s.t.Errorf("the reconciler was asked %d times about a living owner", asked)
	}
}

func (s *scene) retryInVain(p process, op operation) {
	switch outcome := p.run(op); {
	case outcome == inProgress, outcome == unavailable:
	case outcome == unknown && s.client.onPostgres: // there the grace period begins only when the reconciler is due
	default:
		s.t.Errorf("a retry of %s gets %q while the owner works", op.key, outcome)
	}
}

// crash kills the owner. Then each operation gets one retry.
func (s *scene) crash() {
	s.owner.Kill()
	s.work.finish()
	time.Sleep(lease + 2*time.Second)
	processes := map[string]process{"busy": s.busy, "idle": s.idle, "new": s.client.start(s, s.toNew)}
	retryOnce := func(mode string) {
		var retries sync.WaitGroup
		for role, p := range processes {
			retries.Go(func() {
				if outcome := p.run(operation{role + "-" + mode, mode}); outcome != done {
					s.t.Errorf("the only retry of %s in %s mode gets %q", role, mode, outcome)
				}
			})
		}
		retries.Wait()
	}
	retryOnce("lease")
	time.Sleep(reconcileAfter)
	if s.client.hasInbox { // a retry gets in-progress while the gateway itself asks the reconciler
		time.Sleep(reconcileAfter / 2)
		harness.WaitFor(s.t, func() bool { return s.work.questions() >= len(processes) }, "no gateway asks in the background")
		harness.WaitFor(s.t, func() bool { return s.work.runs(event.key) > 1 }, "no gateway delivers the event")
		time.Sleep(grace)
	}
	retryOnce("hold")
	s.wantRuns(2)
}

func (s *scene) wantRuns(want int) {
	all := keysOf("busy", "idle", "new")
	if s.client.hasInbox {
		all = append(all, event)
	}
	for _, op := range all {
		if got := s.work.runs(op.key); got != want {
			s.t.Errorf("%s has begun %d times, not %d", op.key, got, want)
		}
	}
}
