package gateway

import (
	"fmt"
	"maps"
	"net/http"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"

	"github.com/hapaxkv/hapax/internal/app/gateway/reconcile"
	"github.com/hapaxkv/hapax/internal/clientkit/digest"
	"github.com/hapaxkv/hapax/internal/testkit/testserver"
)

// byKey is a reconciler that answers with the word and the status that are in the operation's key.
// A third part of the key is the id that it repeats, where ID stands for the right one.
func byKey(asked *sync.Map) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		words := strings.Fields(r.Header.Get(labelHeader))
		key := words[len(words)-1]
		asked.Store(key, r.Header)
		word, status, _ := strings.Cut(key, "/")
		status, id, repeats := strings.Cut(status, "/")
		if w.Header().Set(outcomeHeader, word); repeats {
			w.Header().Set(operationHeader, strings.ReplaceAll(id, "ID", r.Header.Get(operationHeader)))
		}
		w.Header().Set("Location", "/found")
		code, _ := strconv.Atoi(status)
		w.WriteHeader(code)
		fmt.Fprint(w, "found")
	}
}

func TestARetryAsksTheReconciler(t *testing.T) {
	t.Parallel()
	var asked sync.Map
	s := obeying(t, byKey(&asked))
	g := start(t, s, oneRoute("scope: shared, reconcile: /reconcile, reconcile-after: 10ms"))
	g.Gateway.stop() // ends the background, but not the port
	ran, unknown := answer{status: 200, body: "run 2"}, answer{status: 409, body: "#outcome-unknown"}
	found := func(status int) answer { return answer{status: status, body: "found"} }
	for key, want := range map[string]answer{
		"done/201": found(201), "done/402": found(402), "done/429": found(429), "done/500": found(500), "nothing-done/200": ran,
		"/200": unknown, "/404": unknown, "unknown/200": unknown, "/200/ID": unknown,
		"nothing-done/502": unknown, "nothing-done/400": unknown, "nothing-done/404": unknown, "nothing-done/500": unknown,
		"done/302": unknown, "done/401": unknown, "done/403": unknown, "done/404": unknown, "done/405": unknown,
		"done/502": unknown, "done/503": unknown, "done/504": unknown,
		"nothing-done/404/ID": ran, "done/300/ID": found(300), "done/502/ID": found(502),
		"nothing-done/200/other": unknown, "done/201/other": unknown, "done/201/IDID": unknown,
	} {
		g.pay(key, "Say: unknown")
		first := s.last.Load().Header
		var got answer
		until(t, func() bool {
			got = g.payWhenEnded(key)
			_, was := asked.Load(key)
			return was
		})
		require.NoError(t, got.check(want.status, want.body), key)
		require.Equal(t, want.body == "found", got.header.Get("Location") == "/found")
		require.Empty(t, got.header[operationHeader])
		question, _ := asked.Load(key)
		for _, name := range []string{operationHeader, fenceHeader} {
			require.Equal(t, first[name], question.(http.Header)[name])
		}
		_, err := time.Parse(time.RFC3339, question.(http.Header).Get(startedHeader))
		require.NoError(t, err)
	}
	g.logged(`502 Bad Gateway, so a proxy has probably not reached .* must repeat the header Hapax-Operation-Id`)
	for _, path := range []string{"/reconcile", "/Reconcile/", "//reconcile", "/a/../reconcile", "/%72econcile", "/reconcile.json", "/reconcile;a"} {
		g.do("POST "+path, "").is(t, 404, "#no-route")
		g.do("GET "+path, "").is(t, 404, "#no-route")
	}
	g.do("GET /reconciled", "").is(t, 200, "run")
}

func TestTheBackgroundAsksOnlyTheRoutesOwnReconciler(t *testing.T) {
	t.Parallel()
	var asked sync.Map
	s := obeying(t, byKey(&asked))
	g := start(t, s, `routes:
  - {upstream: UPSTREAM, path: /pay, scope: "header:Account", reconcile: /reconcile, reconcile-after: 10ms}
  - {upstream: UPSTREAM, path: /refund, scope: "header:Account"}`)
	g.do("POST /refund", "", "Account: a", "Idempotency-Key: nothing-done/200", "Say: unknown")
	g.do("POST /refund", "", "Account: a", `Idempotency-Key: "POST /pay nothing-done/201"`, "Say: unknown")
	for _, key := range []string{"done/201", "/500", "done/202"} { // each needs a later scan
		g.pay(key, "Account: a", "Say: unknown")
		id := s.last.Load().Header.Get(operationHeader)
		g.logged(`msg=reconciler operation=` + id)
	}
	until(t, func() bool { return strings.Count(g.out.String(), "said=unsure") > 1 })
	g.pay("done/201", "Account: a").is(t, 201, "found")
	asked.Range(func(key, _ any) bool {
		require.NotContains(t, key, "nothing-done")
		return true
	})
}

// unnamed marks a route whose attempts look like those of v0.14 without the setting service.
const unnamed = ", service: none"

func startNamedOrNot(t *testing.T, store *testserver.Server, upstream, file string) *running {
	g := newGateway(t, &redis.Options{Addr: store.Addr, ReadTimeout: patience, DialTimeout: patience}, upstream, file)
	if origin := &g.firstRoute().service.Origin; strings.Contains(file, unnamed) {
		const noName = "00000000"
		*origin = noName + (*origin)[len(noName):]
	}
	g.runPatiently()
	return g
}

// Two services share a store and a prefix, and have the same routes.
func TestTheBackgroundAsksOnlyAboutItsOwnService(t *testing.T) {
	t.Parallel()
	const route = "scope: shared, reconcile: /reconcile, reconcile-after: 10ms"
	for name, c := range map[string]struct {
		first, second string
		asks          bool
	}{
		"a new name": {unnamed, ", service: shop", false},
		"two names":  {", service: shop", ", service: bank", false},
		"same names": {", service: shop", ", service: shop", true},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			var askedFirst, askedSecond sync.Map
			store, service := newStore(t), obeying(t, byKey(&askedFirst))
			first := startNamedOrNot(t, store, service.URL, oneRoute(route+c.first))
			first.Gateway.stop() // ends the background, but not the port
			first.pay("nothing-done/200", "Say: unknown")
			second := startOn(t, store, obeying(t, byKey(&askedSecond)).URL, oneRoute(route+c.second))
			for i, key := range []string{"done/201", "done/202"} { // the second one needs a later scan
				second.pay(key, "Say: unknown")
				until(t, func() bool { return strings.Count(second.out.String(), "said=done") > i })
			}
			_, asked := askedSecond.Load("nothing-done/200")
			require.False(t, asked && !c.asks)
			if c.asks {
				second.logged("said=nothing-done")
			}
		})
	}
}

// Two gateways share a store and a prefix. The retry of a request that the first has begun comes to the second.
func TestARetryAsksOnlyAboutItsOwnService(t *testing.T) {
	t.Parallel()
	store, shared := newStore(t), obeying(t, byKey(new(sync.Map)))
	own, common := ", reconcile: /reconcile", ", reconcile: '"+shared.URL+"/reconcile'"
	const asks, warns = "", "does not name this service"
	for name, c := range map[string]struct {
		first, second string
		sameUpstream  bool
		logs          string
	}{
		"no-reconciler":    {unnamed, own, false, "another upstream and another reconcile"},
		"all-new":          {own + unnamed, own, false, "another upstream and another reconcile"},
		"two-names":        {common + ", service: shop", common + ", service: bank", true, "another service name.*its own prefix"},
		"same-names":       {own + ", service: shop", own + ", service: shop", false, asks},
		"a-new-name":       {own + unnamed, own, true, warns},
		"a-new-reconciler": {unnamed, own, true, warns},
		"a-new-upstream":   {common + unnamed, common, false, warns},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			route := func(settings string) string {
				return oneRoute("scope: shared, prefix: " + name + strings.Replace(settings, ", reconcile:", ", reconcile-after: 10ms, reconcile:", 1))
			}
			s := obeying(t, byKey(new(sync.Map)))
			first := startNamedOrNot(t, store, s.URL, route(c.first))
			if !c.sameUpstream {
				s = obeying(t, byKey(new(sync.Map)))
			}
			second := startOn(t, store, s.URL, route(c.second))
			first.Gateway.stop() // ends the background, but not the port
			second.Gateway.stop()
			first.pay("done/201", "Say: unknown")
			until(t, func() bool {
				second.pay("done/201")
				return strings.Contains(second.out.String(), "msg=reconciler")
			})
			if c.logs == asks || c.logs == warns {
				second.pay("done/201").is(t, 201, "found")
			} else {
				second.pay("done/201").is(t, 409, "#outcome-unknown")
			}
			second.logged(c.logs)
			require.Equal(t, c.logs == warns, strings.Contains(second.out.String(), warns))
		})
	}
}

// hung returns a reconciler that answers only when the test ends, and the number of questions that it has got.
func hung(t *testing.T) (url string, asked *atomic.Int64) {
	s := newService(t, func(http.ResponseWriter, *http.Request) { <-t.Context().Done() })
	return s.URL + "/reconcile", &s.runs
}

func TestAHungReconcilerDelaysNoOther(t *testing.T) {
	t.Parallel()
	url, asked := hung(t)
	g := start(t, obeying(t, byKey(new(sync.Map))), `routes:
  - {upstream: UPSTREAM, path: /hung, scope: shared, reconcile: "`+url+`", reconcile-after: 10ms}
  - {upstream: UPSTREAM, path: /pay, scope: shared, reconcile: /reconcile, reconcile-after: 10ms}`)
	for i := range 2 * reconcile.BackgroundCalls {
		g.do("POST /hung", "", fmt.Sprint("Idempotency-Key: k", i), "Say: unknown")
	}
	until(t, func() bool { return asked.Load() >= reconcile.BackgroundCalls })
	g.pay("done/201", "Say: unknown")
	g.logged("said=done")
	require.EqualValues(t, reconcile.BackgroundCalls, asked.Load(), "no call has ended, and no more have begun")
}

func TestRetriesAtAHungReconcilerLeaveRoomForNewRequests(t *testing.T) {
	t.Parallel()
	url, asked := hung(t)
	const maxOperations, share = 8, 2
	g := start(t, obeying(t, nil), fmt.Sprintln("max-operations:", maxOperations)+oneRoute("scope: shared, reconcile: '"+url+"', reconcile-after: 10ms"))
	g.Gateway.stop() // ends the background, but not the port
	for i := range maxOperations {
		key, refused := fmt.Sprint("k", i), strings.Count(g.out.String(), "too many retries")
		g.pay(key, "Say: unknown").is(t, 200, "run 1")
		retry, before := g.inBackground(func() answer { return g.pay(key) }), asked.Load()
		until(t, func() bool {
			select {
			case <-retry: // the outcome may be too young for a question
				if strings.Count(g.out.String(), "too many retries") > refused {
					return true
				}
				retry = g.inBackground(func() answer { return g.pay(key) })
			default:
			}
			return asked.Load() > before
		})
	}
	g.pay("new").is(t, 200, "run 1")
	require.EqualValues(t, share, asked.Load())
}

func TestTheReconcilerGetsItsSecretAndNobodyElse(t *testing.T) {
	t.Parallel()
	for header, setting := range map[string]string{"Authorization": "", "X-Token": ", reconcile-header: x-token"} {
		s := obeying(t, func(w http.ResponseWriter, r *http.Request) {
			if r.Header.Get(header) != secret {
				w.WriteHeader(http.StatusUnauthorized)
				return
			}
			maps.Copy(w.Header(), http.Header{outcomeHeader: {"done"}, header: {secret}, "Seen": {"got " + secret}, http.TrailerPrefix + "Last": {secret}})
			if fmt.Fprint(w, "found"); strings.Contains(r.Header.Get(labelHeader), "echo") {
				fmt.Fprint(w, r.Header)
			}
		})
		g, spans, _ := startTraced(t, s, oneRoute("scope: shared, reconcile: /reconcile, reconcile-after: 10ms, reconcile-secret-env: SECRET"+setting))
		g.pay("k", "Say: unknown")
		g.logged("said=done")
		replay := g.pay("k").is(t, 200, "found")
		record, err := g.store.DedupInfoWithTokens(t.Context(), digest.RecordKey("httpidem:", s.last.Load().Header.Get(operationHeader)))
		require.NoError(t, err)
		require.Contains(t, record.Result, "found")
		g.pay("echo", "Say: unknown")
		g.logged("the body has the reconciler's secret")
		shown := fmt.Sprint(replay, record.Result, g.payWhenEnded("echo").is(t, 409, "#outcome-unknown"), g.out)
		for _, span := range spans.Ended() {
			shown += fmt.Sprint(span.Attributes(), span.Events(), span.Status())
		}
		require.NotContains(t, shown, secret)
	}
}
