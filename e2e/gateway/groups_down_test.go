package gateway

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"testing"

	"github.com/hapaxkv/hapax/e2e/harness"
	"github.com/hapaxkv/hapax/internal/app/store"
	"github.com/hapaxkv/hapax/internal/slotmap"
)

// The group that is down has the stored routes and a quarter of the operations. The other one has the id and the inbox.
func TestGatewaysWhileOneGroupIsDown(t *testing.T) {
	t.Parallel()
	s := &growingShop{Groups: harness.NewGroups(t, []int{1, 1}), runs: map[string]int{}, keys: map[string]string{}}
	up, down, downID := s.All[0], s.All[1], s.All[1].ID()
	s.Move(0, slotmap.Slots/4, down)
	for key, group := range map[string]*harness.Cluster{store.IDKey: up, "hapax-inbox:{/hook}": up, store.ValuePrefix + "routes": down} {
		if owner, _ := s.Owner(harness.SlotOf(key)); owner != group {
			s.Move(harness.SlotOf(key), harness.SlotOf(key), group)
		}
	}
	s.AwaitAll()
	s.accepts.Store(true)
	service := httptest.NewServer(s)
	t.Cleanup(service.Close)
	to := fmt.Sprintf("upstream: %q, service: shop, ", service.URL)
	args := []string{"--store", s.URL(), "--config", harness.WriteRoutes(t,
		to+"path: /pay, scope: shared, new-keys: off", to+"path: /hook, webhook: github, secret-env: SECRET, inbox: true, concurrency: 4")}
	args = append(args, "--store-id", storeIDOf(t, args...))
	s.gateway = harness.StartGateway(t, args...)
	s.send("/hook", "before", 1, http.StatusOK)
	s.send("/pay", "paid", 10, http.StatusOK)
	var reachable string
	for i := range 10 {
		if owner, _ := s.Owner(s.slotOf(fmt.Sprint("paid", i))); owner == up {
			reachable = fmt.Sprint("paid", i)
		}
	}

	down.Kill()
	const sent = 100
	s.send("/hook", "during", sent, http.StatusOK)
	late := harness.StartGateway(t, args...)
	// About three of four events need only the group that is up.
	harness.WaitFor(t, func() bool { return s.ran("during") >= sent*5/10 }, "the events of the other group are not delivered")
	s.gateway.AwaitLog("A group of the store does not answer")
	harness.WaitFor(t, func() bool { _, body := harness.Post(late.URL()+"/pay", reachable); return body == reachable }, "a new gateway refuses keyed requests")
	late.AwaitLog("cannot read the stored routes: group " + downID)
	if status, _ := harness.Post(late.URL()+"/hook", "refused"); status != http.StatusServiceUnavailable {
		t.Errorf("a webhook gets %d from a gateway without the routes", status)
	}

	down.Launch()
	s.gateway = late
	s.send("/hook", "after", 1, http.StatusOK)
	harness.WaitFor(t, func() bool { return s.ran("during")+s.ran("after") == sent+1 }, "events wait although the group is back")
}
