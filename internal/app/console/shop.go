package console

import (
	"context"
	"errors"
	"fmt"
	"math"
	"math/rand/v2"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"time"

	"github.com/hapaxkv/hapax"
	"github.com/hapaxkv/hapax/httpidem"
	"github.com/hapaxkv/hapax/internal/app/store/open"
)

const (
	stuckOrder = 1042 // the provider cannot say what became of it
	firstOrder = 2000
	lostEvery  = 200 // of so many orders, one gets no answer from the provider

	retryPause = 2 * time.Second
	searchLag  = 10 * time.Second // until the provider's search knows a charge
)

// Shop is the traffic of the demo: payments through the real middleware, repeats, and a few conflicts. Some
// payments have an unknown outcome. A reconciler resolves all but one of them, which needs a person.
type Shop struct {
	client *hapax.Client
	api    http.Handler
	lag    time.Duration
	lost   sync.Map // the provider's side: a lostCharge for each operation id
}

// lostCharge is a request to the provider whose answer has not reached the shop.
type lostCharge struct {
	order   int
	charged bool
	at      time.Time
}

// OpenShop leaves one stuck payment in the store. The caller must call Run.
func OpenShop(target *open.Target) (*Shop, error) {
	s := &Shop{client: target.Client(), lag: searchLag}
	once, err := httpidem.New(httpidem.Hold(s.client), httpidem.Config{
		Scope:     func(r *http.Request) (string, error) { return r.Header.Get("Account"), nil },
		Retention: 10 * time.Minute, UnknownRetention: 30 * 24 * time.Hour,
		Reconcile: s.reconcile, ReconcileAfter: time.Millisecond, // a demo cannot wait for the default, a minute
	})
	if err != nil {
		return nil, err
	}
	s.api = once(http.HandlerFunc(s.charge))
	if status := s.pay(stuckOrder, 4900); status != http.StatusGatewayTimeout {
		return nil, fmt.Errorf("the first payment of the demo got the status %d", status)
	}
	return s, nil
}

var jsonHeader = http.Header{"Content-Type": {"application/json"}}

func receipt() []byte {
	return fmt.Appendf(nil, `{"id":"pay_%08x","status":"succeeded"}`, rand.Uint32())
}

// charge is the shop's handler. The first call to the provider times out for some orders, of which every second
// one was charged.
func (s *Shop) charge(w http.ResponseWriter, r *http.Request) {
	var order int
	_, _ = fmt.Sscanf(r.Header.Get("Idempotency-Key"), "order-%d", &order) // pay has written it
	if op, _ := httpidem.FromContext(r.Context()); order == stuckOrder || order%lostEvery == 0 {
		if _, again := s.lost.LoadOrStore(op.ID, lostCharge{order, order%(2*lostEvery) == 0, time.Now()}); !again {
			httpidem.OutcomeUnknown(r.Context())
			w.WriteHeader(http.StatusGatewayTimeout)
			return
		}
	}
	time.Sleep(rand.N(150 * time.Millisecond))
	w.Header().Set("Content-Type", "application/json")
	w.WriteHeader(http.StatusCreated)
	_, _ = w.Write(receipt()) // a recorder takes it
}

// reconcile asks the provider what became of a charge.
func (s *Shop) reconcile(_ context.Context, attempt httpidem.Unresolved) (httpidem.Verdict, error) {
	found, _ := s.lost.Load(attempt.ID)
	switch c, known := found.(lostCharge); {
	case !known, c.order == stuckOrder:
		return httpidem.Verdict{}, errors.New("the provider holds this charge for a manual review")
	case time.Since(c.at) < s.lag:
		return httpidem.Verdict{}, errors.New("the provider's search does not have this charge yet")
	case c.charged:
		return httpidem.Happened(http.StatusCreated, jsonHeader, receipt()), nil
	}
	return httpidem.DidNotHappen(), nil
}

// Run sends payments until ctx ends, more or fewer in waves.
func (s *Shop) Run(ctx context.Context) {
	defer s.client.Redis().Close()
	var customers sync.WaitGroup
	defer customers.Wait()
	customers.Go(func() { s.buy(ctx, stuckOrder) })
	for order, start := firstOrder, time.Now(); ctx.Err() == nil; order++ {
		customers.Go(func() { s.buy(ctx, order) })
		perSecond := 40 + 12*math.Sin(time.Since(start).Seconds()/7)
		time.Sleep(time.Duration(float64(time.Second) / perSecond))
	}
}

// buy is one customer, who retries while the outcome is unknown. Some click twice.
func (s *Shop) buy(ctx context.Context, order int) {
	for status := s.pay(order, 4900); status == http.StatusGatewayTimeout || status == http.StatusConflict; status = s.pay(order, 4900) {
		select {
		case <-ctx.Done():
			return
		case <-time.After(retryPause):
		}
	}
	if luck := rand.N(100); luck < 20 {
		s.pay(order, 4900)
	} else if luck < 23 {
		s.pay(order, 5900)
	}
}

func (s *Shop) pay(order, cents int) (status int) {
	r, w := httptest.NewRequest(http.MethodPost, "/payments", strings.NewReader(fmt.Sprintf(`{"cents":%d}`, cents))), httptest.NewRecorder()
	r.Header.Set("Account", fmt.Sprint("acct_", 15+order%40))
	r.Header.Set("Idempotency-Key", fmt.Sprint("order-", order))
	s.api.ServeHTTP(w, r)
	return w.Code
}
