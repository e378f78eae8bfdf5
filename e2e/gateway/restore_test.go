package gateway

import (
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"

	"github.com/redis/go-redis/v9"

	"github.com/hapaxkv/hapax/e2e/harness"
)

func TestRestoreKeepsTheOperationsOfAGateway(t *testing.T) {
	t.Parallel()
	keepOperations(t, func(dir string) string { return harness.Start(t, dir).Addr })
}

// keepOperations sends requests of each kind before and after a flush, restores, and sends them all again. start
// runs a server on the restored directory, and returns its address.
func keepOperations(t *testing.T, start func(dir string) (addr string)) {
	s := newRestoredShop(t)
	dir, dest, restored := t.TempDir(), t.TempDir(), t.TempDir()
	store := harness.Start(t, dir, "--idem-protect", "no")
	follower := harness.LaunchAt(t, "follower", t.TempDir(), nil, nil, []string{"backup", dir, dest, "--follow"})
	follower.AwaitLog("generation 1")
	s.startGateway(store.Addr)
	s.sendAll("early")
	rdb := redis.NewClient(&redis.Options{Addr: store.Addr, ReadTimeout: harness.WireTimeout})
	defer rdb.Close()
	s.refuses.Store(true)
	s.sendHook("waiting")
	began := rdb.Time(t.Context()).Val().UnixMilli()
	harness.WaitFor(t, func() bool { return rdb.Time(t.Context()).Val().UnixMilli() > began }, "the clock stands still")
	harness.WantEqual(t, nil, rdb.Set(t.Context(), "the mistake", "x", 0).Err())
	s.refuses.Store(false)
	s.awaitDelivered(2)
	harness.WantEqual(t, nil, rdb.FlushAll(t.Context()).Err())
	s.gateway.Stop(syscall.SIGTERM)
	s.startGateway(store.Addr)
	s.sendAll("late")
	s.refuses.Store(true)
	s.sendHook("lost")
	s.gateway.Stop(syscall.SIGTERM)
	store.Stop(syscall.SIGTERM)
	harness.WantEqual(t, 0, follower.Stop(syscall.SIGTERM))

	until := strings.Fields(harness.MustRun(t, "dump", dest, "--key", "the mistake", "--op", "put"))[1]
	out := harness.MustRun(t, "restore", dest, "--dir", restored, "--until", until, "--keep-operations")
	harness.WantText(t, "the output", out, "and that are lost: 2\n")
	harness.WantEqual(t, false, strings.Contains(out, "WARNING"))
	s.refuses.Store(false)
	addr := start(restored)
	s.startGateway(addr)
	s.sendHook("lost")
	s.sendRequests("early")
	s.sendRequests("late")
	s.sendHook("late")
	harness.OperatorAt(t, "redis://"+addr).Want(0, "Resumed", "resume")
	s.awaitDelivered(4)
	s.mu.Lock()
	defer s.mu.Unlock()
	harness.WantEqual(t, 2*len(restoredPaths)+4, len(s.runs))
	for name, runs := range s.runs {
		if runs != 1 {
			t.Errorf("%s ran %d times", name, runs)
		}
	}
}

var restoredPaths = []string{"/hold", "/lease", "/strict", "/stripe", "/redirect"}

// restoredShop is a gateway with a route of each kind, and its service.
type restoredShop struct {
	t       *testing.T
	config  string
	gateway *harness.WebProgram
	inbox   harness.Operator
	refuses atomic.Bool // the service fails each webhook

	mu   sync.Mutex
	runs map[string]int // by body
}

func newRestoredShop(t *testing.T) *restoredShop {
	s := &restoredShop{t: t, runs: map[string]int{}, config: filepath.Join(t.TempDir(), "gateway.yaml")}
	service := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch body, _ := io.ReadAll(r.Body); {
		case r.Method != http.MethodPost:
		case r.URL.Path == "/redirect":
			http.Redirect(w, r, "/redirect/", http.StatusTemporaryRedirect)
		case r.URL.Path == "/hooks" && s.refuses.Load():
			w.WriteHeader(http.StatusInternalServerError)
		default:
			s.mu.Lock()
			defer s.mu.Unlock()
			s.runs[string(body)]++
			fmt.Fprintf(w, "did %s", body)
		}
	}))
	t.Cleanup(service.Close)
	routes := "routes:\n"
	for _, route := range []string{
		"path: /hooks, webhook: github, secret-env: SECRET, inbox: true, retry-delay: 100ms",
		"path: /lease, scope: shared, mode: lease", "path: /strict, scope: shared, mode: strict",
		"path: /stripe, scope: shared, profile: stripe", "path: /, scope: shared",
	} {
		routes += fmt.Sprintf("- {upstream: %q, %s}\n", service.URL, route)
	}
	harness.WriteText(t, s.config, routes)
	return s
}

func (s *restoredShop) startGateway(store string) {
	s.gateway = harness.StartGateway(s.t, "--config", s.config, "--store", "redis://"+store)
	s.inbox = harness.OperatorAt(s.t, "redis://"+store)
	s.inbox.Tool = "inbox"
}

// sendAll is for a store whose inbox has no event yet.
func (s *restoredShop) sendAll(name string) {
	s.sendRequests(name)
	s.sendHook(name)
	s.awaitDelivered(1)
}

func (s *restoredShop) sendRequests(name string) {
	for _, path := range restoredPaths {
		key := name + "-" + path[1:]
		send := func(path string) harness.WebAnswer {
			return harness.Exchange(http.MethodPost, s.gateway.URL()+path, key, http.Header{"Idempotency-Key": {key}})
		}
		answer := send(path)
		if answer.Status == http.StatusTemporaryRedirect {
			answer = send(path + "/")
		}
		harness.WantEqual(s.t, "did "+key, answer.Body)
	}
}

func (s *restoredShop) sendHook(name string) {
	harness.WantPost(s.t, s.gateway.URL()+"/hooks", name, http.StatusOK)
}

func (s *restoredShop) awaitDelivered(events int) {
	harness.WaitFor(s.t, func() bool {
		out, _ := s.inbox.Command("list", "--state", "delivered", "--json").Output()
		var delivered []any
		return json.Unmarshal(out, &delivered) == nil && len(delivered) == events
	}, "an event is not delivered")
}

// The store stands for a restored one: it remembers a stopped gateway, and lacks the payment.
func TestCreateRefusesAPrefixThatNoGatewayHas(t *testing.T) {
	t.Parallel()
	var runs atomic.Int64
	service := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Method == http.MethodPost {
			runs.Add(1)
			fmt.Fprint(w, r.Header.Get("Hapax-Operation-Id"))
		}
	}))
	t.Cleanup(service.Close)
	url := "redis://" + harness.Start(t, t.TempDir()).Addr
	flags := []string{"--store", url, "--upstream", service.URL, "--scope", "shared", "--prefix", "shop:"}
	gateway, o := harness.StartGateway(t, flags...), harness.OperatorAt(t, url)
	pay := func() harness.WebAnswer {
		return harness.Exchange(http.MethodPost, gateway.URL()+"/pay", "5", http.Header{"Idempotency-Key": {"order-1"}})
	}
	id := pay().Body
	gateway.Stop(syscall.SIGTERM)
	o.Want(0, "Reopened", "reopen", id, "--prefix", "shop:", "--yes")

	const unknown = `no gateway of this store has the prefix "httpidem:"`
	ledger := harness.CreateFile(t, filepath.Join(t.TempDir(), "ran.csv"), "hapax:refund-7\noperation_id\n"+id+"\n")
	create := []string{"resolve-many", "--file", ledger, "--happened", "--create", "--yes"}
	o.Want(2, unknown, "resolve", id, "--happened", "--create", "--yes")
	harness.WantText(t, "the refusal", o.Want(2, unknown, create...), `have only "shop:"`, "add --prefix httpidem:")
	o.Want(3, "", "show", id)
	o.Want(0, "warning: "+unknown, append(create, "--prefix", "httpidem:")...)
	out := o.Want(0, "warning: line 1: hapax:refund-7 is above", append(create, "--prefix", "shop:")...)
	harness.WantEqual(t, 1, strings.Count(out, "warning"))

	gateway = harness.StartGateway(t, flags...)
	harness.WantEqual(t, http.StatusConflict, pay().Status)
	harness.WantEqual(t, int64(1), runs.Load())
}
