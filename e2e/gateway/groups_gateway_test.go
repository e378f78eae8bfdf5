package gateway

import (
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	client "github.com/hapaxkv/hapax"
	"github.com/hapaxkv/hapax/e2e/harness"
	"github.com/hapaxkv/hapax/internal/app/store"
	"github.com/hapaxkv/hapax/internal/app/store/open"
	"github.com/hapaxkv/hapax/internal/slotmap"
	"github.com/hapaxkv/hapax/internal/testkit/testserver"
)

// growingShop is a gateway and its service, on a cluster that gets its second group while they run.
type growingShop struct {
	*harness.Groups
	url, admin     string // of the store, and of the gateway
	gateway        *harness.WebProgram
	plain          *harness.WebProgram // a gateway whose URL names one node, and whose user may not ask for others
	ops, inbox     harness.Operator
	knows, accepts atomic.Bool // the reconciler has answers, and the service takes webhooks

	mu   sync.Mutex
	runs map[string]int    // by body
	keys map[string]string // of the records, by body
}

func (s *growingShop) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	body, _ := io.ReadAll(r.Body)
	id := r.Header.Get("Hapax-Operation-Id")
	switch {
	case r.URL.Path == "/reconcile" && s.knows.Load():
		w.Header().Set("Hapax-Outcome", "done")
		return
	case r.URL.Path == "/reconcile", r.URL.Path == "/hook" && !s.accepts.Load():
		w.Header().Set("Hapax-Outcome", "nothing-done")
		w.WriteHeader(http.StatusInternalServerError)
		return
	case id == "":
		return
	}
	s.mu.Lock()
	s.runs[string(body)]++
	s.keys[string(body)] = "httpidem:{" + id + "}"
	s.mu.Unlock()
	if strings.HasPrefix(string(body), "lost") {
		panic(http.ErrAbortHandler)
	}
	w.Write(body)
}

// SlotOf returns the slot of an operation that has run.
func (s *growingShop) slotOf(body string) int { return harness.SlotOf(s.keyOf(body)) }

func (s *growingShop) keyOf(body string) string {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.keys[body]
}

func (s *growingShop) ran(prefix string) (n int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for body, runs := range s.runs {
		if runs > 1 {
			s.T.Errorf("%s has run %d times", body, runs)
		}
		if strings.HasPrefix(body, prefix) {
			n++
		}
	}
	return n
}

// send returns when this many requests have had this status.
func (s *growingShop) send(path, prefix string, count, want int) {
	s.T.Helper()
	for i := range count {
		name := fmt.Sprint(prefix, i)
		harness.WaitFor(s.T, func() bool { status, _ := harness.Post(s.gateway.URL()+path, name); return status == want }, name+" does not get its answer")
	}
}

func newGrowingShop(t *testing.T) *growingShop {
	s := &growingShop{Groups: harness.NewGroups(t, []int{1}, "--user", "plain on >pw ~* +@all -cluster"), runs: map[string]int{}, keys: map[string]string{}}
	service := httptest.NewServer(s)
	t.Cleanup(service.Close)
	s.url, s.admin = "redis+cluster://"+s.All[0].Nodes[0].String(), "127.0.0.1:"+testserver.FreePort(t)
	to := fmt.Sprintf("upstream: %q, ", service.URL)
	args := []string{"--config", harness.WriteRoutes(t,
		to+"path: /pay, service: shop, scope: shared, new-keys: off, reconcile: /reconcile, reconcile-after: 200ms",
		to+"path: /hook, service: shop, webhook: github, secret-env: SECRET, inbox: true, retry-delay: 10ms")}
	args = append(args, "--store-id", storeIDOf(t, append(args, "--store", s.url)...))
	s.gateway = harness.StartGateway(t, append(args, "--store", s.url, "--admin", s.admin)...)
	s.plain = harness.StartGateway(t, "--upstream", service.URL, "--scope", "shared", "--service", "plain", "--prefix", "plain:", "--new-keys", "off", "--store", "plain:pw@"+s.All[0].Nodes[0].String())
	s.ops, s.inbox = harness.OperatorAt(t, s.url), harness.OperatorAt(t, s.url)
	s.inbox.Tool = "inbox"
	return s
}

const half, events, lostPayments, payments = slotmap.Slots / 2, 5, 30, 30

func TestClientsSeeAllGroups(t *testing.T) {
	t.Parallel()
	s := newGrowingShop(t)
	s.send("/pay", "paid", payments, http.StatusOK)
	s.send("/hook", "early", events, http.StatusOK)
	for i := range lostPayments {
		harness.Post(s.gateway.URL()+"/pay", fmt.Sprint("lost", i))
	}
	s.scanWhileTheClusterGrows()
	s.plainURLs()
	s.noGroupPassesForAnotherStore()
	s.inboxMoves()
	s.eraseAndPurge()
	s.oneGroupIsFull()
	s.oneGroupIsDown()
	s.ran("")
}

// scanWhileTheClusterGrows leaves the upper half of the slots with a second group.
func (s *growingShop) scanWhileTheClusterGrows() {
	t, ctx := s.T, s.T.Context()
	rdb := redis.NewClusterClient(&redis.ClusterOptions{Addrs: []string{s.All[0].Nodes[0].String()}, ReadTimeout: harness.WireTimeout})
	defer rdb.Close()
	const keys = 6000
	pipe := rdb.Pipeline()
	for i := range keys {
		client.On(pipe).IdemBegin(ctx, fmt.Sprint("job:", i), "f", "o", time.Hour)
	}
	if _, err := pipe.Exec(ctx); err != nil {
		t.Fatal(err)
	}
	found, second := map[string]bool{}, s.Expect(3)
	meanwhile := map[int]func(){
		100:  func() { s.Move(0, slotmap.Slots-1, s.Join(second)) }, // also the slot of the cursor
		1500: func() { s.All[1].Leader().Next().Lead() },
		2600: func() { s.Move(0, half-1, s.All[0]) },
	}
	for key, err := range client.New(rdb).IdemScan(ctx, client.Pending, client.Search{}) {
		if err != nil {
			t.Fatal(err)
		}
		if found[key] = true; meanwhile[len(found)] != nil {
			meanwhile[len(found)]()
			delete(meanwhile, len(found))
		}
	}
	if len(found) != keys {
		t.Errorf("the scan has found %d of %d keys", len(found), keys)
	}
	s.AwaitAll()
	var list []harness.Shown
	if s.ops.JSON(&list, "list"); len(list) != keys+lostPayments {
		t.Errorf("hapax ops lists %d of %d operations", len(list), keys+lostPayments)
	}
	harness.WaitForPage(t, "http://"+s.admin+"/metrics", fmt.Sprintf("hapax_gateway_store_unknown_operations %d\n", lostPayments))
	s.send("/pay", "paid", payments, http.StatusOK)
}

// A URL that names one node reaches all groups, unless its user may not ask for them.
func (s *growingShop) plainURLs() {
	for _, c := range s.All {
		var list []harness.Shown
		harness.OperatorAt(s.T, c.Leader().String()).JSON(&list, "list", "--match", "httpidem:*")
		if len(list) < lostPayments {
			s.T.Errorf("through %s, hapax ops lists %d of %d operations", c.Leader(), len(list), lostPayments)
		}
	}
	for i, status := 0, 0; status != http.StatusServiceUnavailable; i++ {
		name := fmt.Sprint("plain", i)
		status, _ = harness.Post(s.plain.URL(), name)
		if status == http.StatusServiceUnavailable && s.keyOf(name) != "" {
			s.T.Errorf("%s has run", name)
		}
	}
	s.plain.AwaitLog("+cluster|slots")
	s.plain.Kill()
}

// Only one group has the id.
func (s *growingShop) noGroupPassesForAnotherStore() {
	for _, c := range s.All {
		target, _ := open.Parse("redis+cluster://"+c.Leader().String(), "")
		target.ID = "K7Q2M4XWZ3TB6RJ5AFYDHNCE2L"
		other := target.Client()
		for _, key := range []string{"a", "b"} { // one for each group
			if _, err := other.Once(s.T.Context(), key, time.Minute); !errors.Is(err, store.ErrOtherStore) {
				s.T.Errorf("with another store-id, %s gets: %v", key, err)
			}
		}
		other.Redis().Close()
	}
}

func (s *growingShop) inboxMoves() {
	at := harness.SlotOf("hapax-inbox:{/hook}")
	home, _ := s.Owner(at)
	for i, c := range s.All {
		if c == home {
			s.Move(at, at, s.All[1-i])
		}
	}
	s.send("/hook", "late", events, http.StatusOK)
	s.inbox.Want(0, "early0", "list", "--route", "/hook")
	s.accepts.Store(true)
	harness.WaitFor(s.T, func() bool { return s.ran("early")+s.ran("late") == 2*events }, "the events are not delivered")
	s.Move(at, at, home)
	s.send("/hook", "late", 2*events, http.StatusOK) // half of them are duplicates
	harness.WaitFor(s.T, func() bool { return s.ran("late") == 2*events }, "the deliveries do not follow the route")
}

func (s *growingShop) eraseAndPurge() {
	for _, n := range s.Nodes() {
		harness.AddOnCall(s.T, n.Server)
	}
	onCall := harness.OperatorAt(s.T, "redis+cluster://oncall:a-long-password@"+s.All[0].Nodes[0].String())
	onCall.Want(0, "lost0", "list", "--match", "httpidem:*")
	s.ops.Want(0, "Erased 1 of", "erase", s.keyOf("paid0"), "--yes")
	s.ops.Want(0, "Purged", "purge")
	for _, c := range s.All {
		if info := c.Leader().Text("INFO"); strings.Contains(info, "purged_up_to_msec:0\r") {
			s.T.Errorf("%s has not purged", c.Leader())
		}
	}
}

// oneGroupIsFull fills the group that lacks the inbox.
func (s *growingShop) oneGroupIsFull() {
	full := s.All[0]
	if home, _ := s.Owner(harness.SlotOf("hapax-inbox:{/hook}")); home == full {
		full = s.All[1]
	}
	limit := func(bytes string) {
		for _, n := range full.Nodes {
			n.Ask("CONFIG", "SET", "maxmemory", bytes)
		}
	}
	limit("1")
	harness.WaitForPage(s.T, "http://"+s.admin+"/readyz", "ready, but not for the slots of group "+full.ID())
	harness.WaitForPage(s.T, "http://"+s.admin+"/metrics", "hapax_gateway_store_full 1\n")
	harness.WaitForPage(s.T, "http://"+s.admin+"/metrics", "hapax_gateway_store_memory_max_bytes 1\n")
	s.send("/hook", "spare", 1, http.StatusOK)
	limit("0")
}

// oneGroupIsDown stops the group that the URL names, and at which scans begin.
func (s *growingShop) oneGroupIsDown() {
	t := s.T
	s.All[0].Kill()
	harness.WaitForPage(t, "http://"+s.admin+"/readyz", "ready, but not for the slots of group")
	harness.WaitForPage(t, "http://"+s.admin+"/metrics", "hapax_gateway_store_up 0\n")
	s.All[1].Leader().Kill() // the new one needs new connections, and the store's id may be out of reach
	var paid string
	for i := 1; i < payments; i++ {
		if name := fmt.Sprint("paid", i); s.slotOf(name) >= half {
			paid = name
			harness.WaitFor(t, func() bool { _, body := harness.Post(s.gateway.URL()+"/pay", name); return body == name }, "a group that runs gives no replay")
		}
	}
	s.knows.Store(true)
	for i := range lostPayments {
		if key := s.keyOf(fmt.Sprint("lost", i)); harness.SlotOf(key) >= half {
			harness.WaitFor(t, func() bool { return strings.Contains(s.All[1].Ask("DEDUP", key, "INFO"), "accepted") }, "the reconciler does not reach the group that runs")
		}
	}
	o := harness.OperatorAt(t, s.url+","+s.All[1].Leader().String())
	o.Want(1, "incomplete from slot 0 on", "list", "--match", "job:1*")
	o.Want(6, "may still have a copy", "erase", s.keyOf(paid), "--yes")
	o.Want(1, "may still have erased data", "purge")
}
