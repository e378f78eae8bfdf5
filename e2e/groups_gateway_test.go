package e2e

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
	"github.com/hapaxkv/hapax/internal/app/store"
	"github.com/hapaxkv/hapax/internal/slotmap"
	"github.com/hapaxkv/hapax/internal/testkit/testserver"
)

// growingShop is a gateway and its service, on a cluster that gets its second group while they run.
type growingShop struct {
	*groups
	url, admin     string // of the store, and of the gateway
	gateway        *webProgram
	plain          *webProgram // a gateway whose URL names one node
	plainAdmin     string
	ops, inbox     operator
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

// slotOf returns the slot of an operation that has run.
func (s *growingShop) slotOf(body string) int { return slotOf(s.keyOf(body)) }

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
			s.t.Errorf("%s has run %d times", body, runs)
		}
		if strings.HasPrefix(body, prefix) {
			n++
		}
	}
	return n
}

// send returns when this many requests have had this status.
func (s *growingShop) send(path, prefix string, count, want int) {
	s.t.Helper()
	for i := range count {
		name := fmt.Sprint(prefix, i)
		waitFor(s.t, func() bool { status, _ := post(s.gateway.url()+path, name); return status == want }, name+" does not get its answer")
	}
}

func newGrowingShop(t *testing.T) *growingShop {
	s := &growingShop{groups: newGroups(t, []int{1}), runs: map[string]int{}, keys: map[string]string{}}
	service := httptest.NewServer(s)
	t.Cleanup(service.Close)
	s.url, s.admin = "redis+cluster://"+s.all[0].nodes[0].String(), "127.0.0.1:"+testserver.FreePort(t)
	to := fmt.Sprintf("upstream: %q, ", service.URL)
	args := []string{"--config", writeRoutes(t,
		to+"path: /pay, service: shop, scope: shared, new-keys: off, reconcile: /reconcile, reconcile-after: 200ms",
		to+"path: /hook, webhook: github, secret-env: SECRET, inbox: true, retry-delay: 10ms")}
	args = append(args, "--store-id", storeIDOf(t, append(args, "--store", s.url)...))
	s.gateway = startGateway(t, append(args, "--store", s.url, "--admin", s.admin)...)
	s.plainAdmin = "127.0.0.1:" + testserver.FreePort(t)
	s.plain = startGateway(t, "--upstream", service.URL, "--scope", "shared", "--prefix", "plain:", "--new-keys", "off", "--store", s.all[0].nodes[0].String(), "--admin", s.plainAdmin)
	s.ops, s.inbox = operatorAt(t, s.url), operatorAt(t, s.url)
	s.inbox.tool = "inbox"
	return s
}

const half, events, lostPayments, payments = slotmap.Slots / 2, 5, 30, 30

func TestClientsSeeAllGroups(t *testing.T) {
	t.Parallel()
	s := newGrowingShop(t)
	s.send("/pay", "paid", payments, http.StatusOK)
	s.send("/hook", "early", events, http.StatusOK)
	for i := range lostPayments {
		post(s.gateway.url()+"/pay", fmt.Sprint("lost", i))
	}
	s.scanWhileTheClusterGrows()
	s.plainClientsFail()
	s.noGroupPassesForAnotherStore()
	s.inboxMoves()
	s.eraseAndPurge()
	s.oneGroupIsFull()
	s.oneGroupIsDown()
	s.ran("")
}

// scanWhileTheClusterGrows leaves the upper half of the slots with a second group.
func (s *growingShop) scanWhileTheClusterGrows() {
	t, ctx := s.t, s.t.Context()
	rdb := redis.NewClusterClient(&redis.ClusterOptions{Addrs: []string{s.all[0].nodes[0].String()}, ReadTimeout: wireTimeout})
	defer rdb.Close()
	const keys = 6000
	pipe := rdb.Pipeline()
	for i := range keys {
		client.On(pipe).IdemBegin(ctx, fmt.Sprint("job:", i), "f", "o", time.Hour)
	}
	if _, err := pipe.Exec(ctx); err != nil {
		t.Fatal(err)
	}
	found := map[string]bool{}
	meanwhile := map[int]func(){
		100:  func() { s.move(0, slotmap.Slots-1, s.add(3)) }, // also the slot of the cursor
		1500: func() { s.all[1].leader().next().lead() },
		2600: func() { s.move(0, half-1, s.all[0]) },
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
	s.awaitAll()
	var list []shown
	if s.ops.json(&list, "list"); len(list) != keys+lostPayments {
		t.Errorf("hapax ops lists %d of %d operations", len(list), keys+lostPayments)
	}
	waitForPage(t, "http://"+s.admin+"/metrics", fmt.Sprintf("hapax_gateway_store_unknown_operations %d\n", lostPayments))
	s.send("/pay", "paid", payments, http.StatusOK)
}

func (s *growingShop) plainClientsFail() {
	const advice = "redis+cluster://"
	for _, c := range s.all {
		operatorAt(s.t, c.leader().String()).want(1, advice, "list")
	}
	waitForPage(s.t, "http://"+s.plainAdmin+"/readyz", advice)
	for i, status := 0, 0; status != http.StatusServiceUnavailable; i++ {
		name := fmt.Sprint("plain", i)
		if status, _ = post(s.plain.url(), name); status == http.StatusServiceUnavailable && s.keyOf(name) != "" {
			s.t.Errorf("%s has run", name)
		}
	}
	s.plain.awaitLog(advice)
	s.plain.kill()
}

// Only one group has the id.
func (s *growingShop) noGroupPassesForAnotherStore() {
	for _, c := range s.all {
		target, _ := store.Parse("redis+cluster://"+c.leader().String(), "")
		target.ID = "K7Q2M4XWZ3TB6RJ5AFYDHNCE2L"
		other := target.Client()
		for _, key := range []string{"a", "b"} { // one for each group
			if _, err := other.Once(s.t.Context(), key, time.Minute); !errors.Is(err, store.ErrOtherStore) {
				s.t.Errorf("with another store-id, %s gets: %v", key, err)
			}
		}
		other.Redis().Close()
	}
}

func (s *growingShop) inboxMoves() {
	at := slotOf("hapax-inbox:{/hook}")
	home, _ := s.owner(at)
	for i, c := range s.all {
		if c == home {
			s.move(at, at, s.all[1-i])
		}
	}
	s.send("/hook", "late", events, http.StatusOK)
	s.inbox.want(0, "early0", "list", "--route", "/hook")
	s.accepts.Store(true)
	waitFor(s.t, func() bool { return s.ran("early")+s.ran("late") == 2*events }, "the events are not delivered")
	s.move(at, at, home)
	s.send("/hook", "late", 2*events, http.StatusOK) // half of them are duplicates
	waitFor(s.t, func() bool { return s.ran("late") == 2*events }, "the deliveries do not follow the route")
}

func (s *growingShop) eraseAndPurge() {
	for _, n := range s.nodes() {
		addOnCall(s.t, n.server)
	}
	onCall := operatorAt(s.t, "redis+cluster://oncall:a-long-password@"+s.all[0].nodes[0].String())
	onCall.want(0, "lost0", "list", "--match", "httpidem:*")
	s.ops.want(0, "Erased 1 of", "erase", s.keyOf("paid0"), "--yes")
	s.ops.want(0, "Purged", "purge")
	for _, c := range s.all {
		if info := c.leader().text("INFO"); strings.Contains(info, "purged_up_to_msec:0\r") {
			s.t.Errorf("%s has not purged", c.leader())
		}
	}
}

// oneGroupIsFull fills the group that lacks the inbox.
func (s *growingShop) oneGroupIsFull() {
	full := s.all[0]
	if home, _ := s.owner(slotOf("hapax-inbox:{/hook}")); home == full {
		full = s.all[1]
	}
	limit := func(bytes string) {
		for _, n := range full.nodes {
			n.ask("CONFIG", "SET", "maxmemory", bytes)
		}
	}
	limit("1")
	waitForPage(s.t, "http://"+s.admin+"/readyz", "ready, but not for the slots of group "+full.id())
	waitForPage(s.t, "http://"+s.admin+"/metrics", "hapax_gateway_store_full 1\n")
	waitForPage(s.t, "http://"+s.admin+"/metrics", "hapax_gateway_store_memory_max_bytes 1\n")
	s.send("/hook", "spare", 1, http.StatusOK)
	limit("0")
}

// oneGroupIsDown stops the group that the URL names, and at which scans begin.
func (s *growingShop) oneGroupIsDown() {
	t := s.t
	s.all[0].kill()
	waitForPage(t, "http://"+s.admin+"/readyz", "ready, but not for the slots of group")
	waitForPage(t, "http://"+s.admin+"/metrics", "hapax_gateway_store_up 0\n")
	s.all[1].leader().kill() // the new one needs new connections, and the store's id may be out of reach
	var paid string
	for i := 1; i < payments; i++ {
		if name := fmt.Sprint("paid", i); s.slotOf(name) >= half {
			paid = name
			waitFor(t, func() bool { _, body := post(s.gateway.url()+"/pay", name); return body == name }, "a group that runs gives no replay")
		}
	}
	s.knows.Store(true)
	for i := range lostPayments {
		if key := s.keyOf(fmt.Sprint("lost", i)); slotOf(key) >= half {
			waitFor(t, func() bool { return strings.Contains(s.all[1].ask("DEDUP", key, "INFO"), "accepted") }, "the reconciler does not reach the group that runs")
		}
	}
	o := operatorAt(t, s.url+","+s.all[1].leader().String())
	o.want(1, "incomplete from slot 0 on", "list", "--match", "job:1*")
	o.want(6, "may still have a copy", "erase", s.keyOf(paid), "--yes")
	o.want(1, "may still have erased data", "purge")
}
