package gateway

import (
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"sync/atomic"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"

	"github.com/hapaxkv/hapax/httpidem"
	"github.com/hapaxkv/hapax/internal/clientkit/digest"
	"github.com/hapaxkv/hapax/internal/clientkit/operation"
)

const (
	withStatus = byUser + ", path: /pay, status-path: /ops"
	created    = `{"state":"completed","status":201}`
)

func (g *running) statusOf(key string, headers ...string) answer {
	return g.do("GET /ops/"+key, "", append(headers, asAnn)...)
}

func TestAStatusIsOnlyForTheCallerAndRunsNothing(t *testing.T) {
	t.Parallel()
	s := newService(t, nil)
	g, spans, span := startTraced(t, s, oneRoute(withStatus+", new-keys: 1/1h"))
	const key, escaped = "hidden/../a+b%2F?", "hidden%2F..%2Fa+b%252F%3F"
	before := g.statusOf(escaped).is(t, 404, "Retry with the same key")
	g.pay(key, asAnn).is(t, 201, "run 1")
	for _, a := range []answer{
		before,
		g.statusOf(escaped).is(t, 200, created),
		g.statusOf("hidden/../a%2Bb%252F%3F?now=1").is(t, 200, created),
		g.do("HEAD /ops/"+escaped, "", asAnn).is(t, 200, ""),
		g.do("GET /ops/"+escaped, "", "User: bob").is(t, 404, "no-record"),
		g.do("GET /ops/"+escaped, "").is(t, 403, "unknown-caller"),
		g.statusOf("").is(t, 400, "missing-key"),
	} {
		require.Equal(t, "no-store", a.header.Get("Cache-Control"))
	}
	g.do("POST /ops/k", "", asAnn).is(t, 404, "no-route")
	g.do("GET /opsx/k", "", asAnn).is(t, 404, "no-route")
	require.EqualValues(t, 1, s.runs.Load())

	span("GET /ops/KEY", 0)
	for _, s := range spans.Ended() {
		require.NotContains(t, fmt.Sprint(s.Attributes()), "hidden")
	}
	g.logged("path=/ops/KEY status=200 outcome=status")
	require.NotContains(t, g.out.String(), "hidden")
}

func TestTheStatusOfEachEnding(t *testing.T) {
	t.Parallel()
	store := newStore(t)
	for mode, states := range map[string]map[string]string{
		"hold":   {"done": "completed", "nothing-done": "released", "unknown": "unknown", "crash": "unknown"},
		"lease":  {"done": "completed", "nothing-done": "released", "unknown": "released", "crash": "released"},
		"strict": {"done": "completed", "nothing-done": "not-run", "unknown": "unknown", "crash": "unknown"},
	} {
		arrived, proceed := make(chan struct{}), make(chan struct{})
		s := newService(t, func(w http.ResponseWriter, r *http.Request) {
			arrived <- struct{}{}
			<-proceed
			ending := r.Header.Get("Idempotency-Key")
			if ending == "crash" {
				panic(http.ErrAbortHandler)
			}
			w.Header().Set(outcomeHeader, ending)
		})
		g := startOn(t, store, s.URL, oneRoute(withStatus+", lease: 1h, store-body: false, mode: "+mode+", service: "+mode+", prefix: '"+mode+":'"))
		for ending, want := range states {
			payment := g.inBackground(func() answer { return g.pay(ending, asAnn) })
			<-arrived
			status := g.statusOf(ending)
			proceed <- struct{}{}
			<-payment
			status.is(t, 200, `{"state":"in-progress"}`)
			until(t, func() bool { // a lease can last a moment longer on the store's clock
				status = g.statusOf(ending)
				return status.check(200, "in-progress") != nil
			})
			require.NoError(t, status.check(200, want), "%s in %s mode", ending, mode)
		}
	}
}

func TestTheStatusAfterALeaseHasExpired(t *testing.T) {
	t.Parallel()
	g := start(t, newService(t, nil), oneRoute(withStatus+", mode: lease"))
	q := g.firstRoute().service.Operation(digest.Operation{Caller: "ann", Key: "k"}.ID())
	q.Lease, q.Fingerprint = time.Millisecond, "f"
	_, err := q.Store.Claim(t.Context(), q, operation.Attempt{ID: "of-a-dead-gateway"})
	require.NoError(t, err)
	until(t, func() bool { return g.statusOf("k").check(200, `{"state":"unknown"}`) == nil })
}

func TestAStatusFindsTheRecordOfARetry(t *testing.T) {
	t.Parallel()
	g := startOn(t, newUsedStore(t), newService(t, func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/pay/old" {
			http.Redirect(w, r, "/pay", http.StatusTemporaryRedirect)
		} else {
			w.WriteHeader(http.StatusCreated)
		}
	}).URL, oneRoute(withStatus+", profile: stripe"))

	g.pay("k", asAnn, "Stripe-Account: a").is(t, 201, "")
	g.statusOf("k", "Stripe-Account: a").is(t, 200, created)
	g.statusOf("k", "Stripe-Account: b").is(t, 404, "no_record")
	g.statusOf("k").is(t, 404, "no_record")

	g.client.CheckRedirect = func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }
	g.do("POST /pay/old", "amount=1", asAnn, "Idempotency-Key: moved").is(t, 307, "")
	g.statusOf("moved").is(t, 200, `"status":307`)
	g.pay("moved", asAnn).is(t, 201, "")
	g.statusOf("moved").is(t, 200, created)

	// v0.3 gave this profile the same ids as the default one.
	older, err := httpidem.New(httpidem.Hold(g.store), httpidem.Config{
		Scope: func(*http.Request) (string, error) { return "ann", nil }, StoreTimeout: patience,
	})
	require.NoError(t, err)
	r := httptest.NewRequest(http.MethodPost, "/pay", nil)
	r.Header.Set("Idempotency-Key", "older")
	r.Header.Set("Stripe-Account", "a")
	older(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {})).ServeHTTP(httptest.NewRecorder(), r)
	g.statusOf("older", "Stripe-Account: a").is(t, 200, `"status":200`)
}

// otherStore is a registry that finds the wrong store while it is on.
type otherStore struct {
	Registry
	on atomic.Bool
}

func (r *otherStore) Fault(placed bool) error {
	if r.on.Load() {
		return errors.New("another store")
	}
	return r.Registry.Fault(placed)
}

func TestAFailingStoreIsNoMissingRecord(t *testing.T) {
	t.Parallel()
	g := newGateway(t, &redis.Options{Addr: newStore(t).Addr, ReadTimeout: patience, DialTimeout: patience}, newService(t, nil).URL,
		oneRoute(withStatus+", optional: true, key-from: 'body:id'"))
	registry := &otherStore{Registry: g.registry}
	g.registry = registry
	g.runPatiently()
	registry.on.Store(true)
	status, keyed, keyless := g.statusOf("k"), g.do("POST /pay", `{"id":1}`, asAnn), g.do("POST /pay", "{}")
	registry.on.Store(false)
	status.is(t, 503, "store-unavailable")
	keyed.is(t, 503, "store-unavailable")
	keyless.is(t, 201, "run 1")

	require.NoError(t, g.store.Redis().Do(t.Context(), "ACL", "SETUSER", "default", "-dedup").Err())
	g.statusOf("k").is(t, 503, "store-unavailable")
}

func TestTheAuthServiceAndBrowsersWorkWithAStatus(t *testing.T) {
	t.Parallel()
	auth := newService(t, func(w http.ResponseWriter, _ *http.Request) { w.Header().Set("Hapax-Caller", "ann") })
	s := newService(t, func(w http.ResponseWriter, r *http.Request) {
		if r.RequestURI == "/ops/KEY" && r.Header.Get("Origin") == shop {
			w.Header().Set(allowOrigin, shop)
		}
	})
	g := start(t, s, oneRoute("path: /pay, status-path: /ops, scope: 'auth:"+auth.URL+"'"))
	g.pay("k").is(t, 200, "")
	for origin, want := range map[string]string{shop: shop, stranger: ""} {
		from := "Origin: " + origin
		require.Equal(t, want, g.statusOf("new", from).is(t, 404, "").sharedWith())
		require.Equal(t, want, g.statusOf("k", from).is(t, 200, "").sharedWith())
		require.Equal(t, want, g.do("OPTIONS /ops/..%2Fadmin", "", from, requestMethod+": GET").is(t, 200, "").sharedWith())
	}
	require.Equal(t, "/ops/k", auth.last.Load().Header.Get("X-Forwarded-Uri"))
}
