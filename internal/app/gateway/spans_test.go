package gateway

import (
	"context"
	"fmt"
	"net"
	"net/http"
	"slices"
	"strings"
	"testing"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"
	"go.opentelemetry.io/otel/codes"
	"go.opentelemetry.io/otel/propagation"
	sdk "go.opentelemetry.io/otel/sdk/trace"
	"go.opentelemetry.io/otel/sdk/trace/tracetest"

	"github.com/hapaxkv/hapax/internal/app/store"
)

const (
	clientTrace = "0af7651916cd43dd8448eb211c80319c"
	clientSpan  = "00-" + clientTrace + "-b7ad6b7169203331-01"
)

// startTraced also returns a function that waits for the span number n with a name.
func startTraced(t *testing.T, s *service, file string, changes ...func(*Traces)) (*running, *tracetest.SpanRecorder, func(name string, n int) sdk.ReadOnlySpan) {
	g, spans := newGateway(t, &redis.Options{Addr: newStore(t).Addr, ReadTimeout: patience, DialTimeout: patience}, s.URL, file), tracetest.NewSpanRecorder()
	for _, rt := range g.current.Load().routes {
		rt.service.Timeout = patience
	}
	traces := Traces{
		Provider: sdk.NewTracerProvider(sdk.WithSpanProcessor(spans)), Propagator: propagation.TraceContext{},
		Store: store.Location{System: store.HapaxServer, Host: "store.example", Port: 7000, Database: "0"},
	}
	for _, change := range changes {
		change(&traces)
	}
	g.Trace(traces)
	g.run(new(net.Dialer).DialContext, func(ctx context.Context) error { return g.Run(ctx, Host{}) })
	return g, spans, func(name string, n int) sdk.ReadOnlySpan {
		var named []sdk.ReadOnlySpan
		until(t, func() bool {
			named = slices.DeleteFunc(spans.Ended(), func(s sdk.ReadOnlySpan) bool { return s.Name() != name })
			return len(named) > n
		})
		return named[n]
	}
}

func requireLink(t *testing.T, from, to sdk.ReadOnlySpan) {
	t.Helper()
	require.Len(t, from.Links(), 1)
	require.Equal(t, to.SpanContext().WithRemote(true), from.Links()[0].SpanContext)
}

func TestAReplayLinksToItsFirstRequest(t *testing.T) {
	t.Parallel()
	for _, mode := range []string{"hold", "lease", "strict"} {
		s := newService(t, nil)
		g, all, span := startTraced(t, s, oneRoute(`path: "/o/{id}", scope: "header:Who", mode: `+mode))
		pay := func(headers ...string) answer {
			return g.do("POST /o/1?hidden", "hidden", append(headers, "Idempotency-Key: hidden", "Who: hidden")...).is(t, 201, "run 1")
		}
		answer := pay("Traceparent: " + clientSpan)
		first, call := span("POST /o/{id}", 0), span("POST", 0)
		require.Equal(t, clientTrace, first.Parent().TraceID().String())
		for _, child := range []sdk.ReadOnlySpan{span("claim", 0), call, span("complete", 0)} {
			require.Equal(t, first.SpanContext(), child.Parent())
		}
		require.Equal(t, fmt.Sprintf("00-%s-%s-01", clientTrace, call.SpanContext().SpanID()), s.last.Load().Header.Get("Traceparent"))
		require.Len(t, pay().header, len(answer.header)+1, "only the replay header is new")
		requireLink(t, span("POST /o/{id}", 1), first)

		g.do("GET /o/1?hidden", "")
		require.Contains(t, s.last.Load().Header.Get("Traceparent"), span("GET", 0).SpanContext().SpanID().String())
		for _, s := range all.Ended() {
			require.NotContains(t, fmt.Sprint(s.Name(), s.Attributes(), s.Status(), s.Events()), "hidden")
		}
	}
}

func TestADeliveryAndADuplicateLinkToTheFirstRequest(t *testing.T) {
	t.Parallel()
	s := newService(t, nil)
	g, _, span := startTraced(t, s, oneRoute(githubInbox))
	for n := range 2 {
		g.do("POST /", "{}", append(signed("e", "{}"), "Traceparent: "+clientSpan, "Tracestate: a=1", "Baggage: b=2")...).is(t, 200, "")
		span("POST /", n)
	}
	delivery := span("process /", 0)
	requireLink(t, delivery, span("POST /", 0))
	requireLink(t, span("POST /", 1), span("POST /", 0))
	require.Contains(t, s.last.Load().Header.Get("Traceparent"), delivery.SpanContext().TraceID().String())
	require.Empty(t, s.last.Load().Header["Tracestate"], "it belongs to the sender's trace")
	require.Equal(t, "b=2", s.last.Load().Header.Get("Baggage"))
}

func TestWithoutTracesTheHeaderPassesUnchanged(t *testing.T) {
	t.Parallel()
	s := newService(t, nil)
	g := start(t, s, oneRoute(shared))
	for _, request := range []string{"POST /", "GET /"} {
		g.do(request, "", "Idempotency-Key: k", "Traceparent: "+clientSpan)
		require.Equal(t, clientSpan, s.last.Load().Header.Get("Traceparent"))
	}
}

func TestTraceContextReachesTheService(t *testing.T) {
	t.Parallel()
	s := newService(t, nil)
	g, _, _ := startTraced(t, s, oneRoute(shared))
	const ids = "-" + clientTrace + "-b7ad6b7169203331-"
	for n, c := range []struct {
		parents      []string
		state        string
		flags, after string // that the service gets. Without flags, the trace begins anew
	}{
		{[]string{clientSpan}, "a=1", "01", "a=1,z=9"},
		{[]string{"00" + ids + "00"}, "a=1", "00", "a=1,z=9"},
		{[]string{"00" + ids + "03"}, "", "03", "z=9"},
		{[]string{"00" + ids + "09"}, "a=1", "01", "a=1,z=9"},
		{[]string{"00" + ids + "f0"}, "a=1", "00", "a=1,z=9"},
		{[]string{"cc" + ids + "01-later"}, "a=1", "01", "a=1,z=9"},
		{[]string{clientSpan}, "no pair", "01", ""},
		{state: "a=1"},
		{parents: []string{clientSpan, clientSpan}, state: "a=1"},
		{parents: []string{clientSpan + "," + clientSpan}, state: "a=1"},
		{parents: []string{"ff" + ids + "01"}, state: "a=1"},
		{parents: []string{"00" + ids + "0g"}, state: "a=1"},
		{parents: []string{clientSpan + "-more"}, state: "a=1"},
		{parents: []string{"00-" + clientTrace + "-0000000000000000-01"}, state: "a=1"},
		{parents: []string{strings.ToUpper(clientSpan)}, state: "a=1"},
	} {
		headers := []string{fmt.Sprint("Idempotency-Key: ", n), "Tracestate: " + c.state, "Tracestate: z=9", "Baggage: user=zo%C3%AB;p", "Baggage: b=2"}
		for _, parent := range c.parents {
			headers = append(headers, "Traceparent: "+parent)
		}
		for _, request := range []string{"POST /", "GET /"} {
			require.Equal(t, http.StatusCreated, g.do(request, "", headers...).status)
			got := s.last.Load().Header
			require.Len(t, got["Traceparent"], 1, c)
			require.Regexp(t, `^00-[0-9a-f]{32}-[0-9a-f]{16}-`+c.flags, got.Get("Traceparent"), c)
			require.Equal(t, c.flags != "", strings.Contains(got.Get("Traceparent"), clientTrace), c)
			require.NotContains(t, got.Get("Traceparent"), ids, c)
			require.Equal(t, c.after, strings.Join(got["Tracestate"], ","), c)
			require.Equal(t, []string{"user=zo%C3%AB;p", "b=2"}, got["Baggage"], c)
		}
	}
}

// requireSpan checks attributes, each as name=value. An empty value stands for a missing attribute.
func requireSpan(t *testing.T, span sdk.ReadOnlySpan, attributes ...string) {
	t.Helper()
	got := map[string]string{}
	for _, a := range span.Attributes() {
		got[string(a.Key)] = fmt.Sprint(a.Value.AsInterface())
	}
	for _, a := range attributes {
		name, value, _ := strings.Cut(a, "=")
		require.Equal(t, value, got[name], name)
	}
	require.Equal(t, got["error.type"] != "", span.Status().Code == codes.Error, "a span has error.type if it has failed")
}

func TestSpansDescribeTheRequest(t *testing.T) {
	t.Parallel()
	for trusted, want := range map[string][]string{
		"false": {"server.address=::1", "server.port=8443", "url.scheme=http", "client.address=127.0.0.1"},
		"true":  {"server.address=shop.example", "server.port=443", "url.scheme=https", "client.address=192.0.2.1"},
	} {
		g, _, span := startTraced(t, newService(t, nil), "trust-forwarded: "+trusted+"\n"+oneRoute(shared))
		g.do("POST /pay", "", "Idempotency-Key: k", "Host: [::1]:8443", "User-Agent: caf\xe9",
			"X-Forwarded-For: 192.0.2.1, 192.0.2.2", "X-Forwarded-Host: shop.example", "X-Forwarded-Proto: https")
		requireSpan(t, span("POST /", 0), append(want, "network.peer.address=127.0.0.1", "user_agent.original=caf\uFFFD", "url.path=/pay",
			"http.request.method=POST", "http.request.method_original=", "http.response.status_code=201", "error.type=")...)
		requireSpan(t, span("POST", 0), "server.address=127.0.0.1", "network.protocol.version=1.1", "http.response.status_code=201", "error.type=")
		requireSpan(t, span("claim", 0), "db.system.name=hapax", "db.operation.name=claim", "db.namespace=0", "server.address=store.example", "server.port=7000")
	}
}

func TestOnlyKnownMethodsNameASpan(t *testing.T) {
	t.Parallel()
	for known, other := range map[string]string{"QUERY": "PURGE", "PURGE": "GET"} {
		g, _, span := startTraced(t, newService(t, nil), oneRoute(shared), func(traces *Traces) {
			if known == "PURGE" {
				traces.Methods = []string{known}
			}
		})
		g.do(known+" /", "")
		g.do(other+" /", "")
		for _, route := range []string{"", " /"} {
			requireSpan(t, span(known+route, 0), "http.request.method="+known, "http.request.method_original=")
			requireSpan(t, span("HTTP"+route, 0), "http.request.method=_OTHER", "http.request.method_original="+other)
		}
	}
}

func TestWhichSpansHaveFailed(t *testing.T) {
	t.Parallel()
	s := newService(t, func(w http.ResponseWriter, r *http.Request) {
		switch r.URL.Path {
		case "/404":
			w.WriteHeader(http.StatusNotFound)
		case "/500":
			w.WriteHeader(http.StatusInternalServerError)
		case "/unsure":
			w.Header().Set("Hapax-Outcome", "unknown")
			w.WriteHeader(http.StatusBadGateway)
		case "/half":
			fmt.Fprint(w, "half")
			_ = http.NewResponseController(w).Flush()
			fallthrough
		default:
			panic(http.ErrAbortHandler)
		}
	})
	g, _, span := startTraced(t, s, oneRoute(shared))
	for n, c := range []struct{ path, ofRequest, ofCall string }{
		{"/404", "", "404"}, {"/500", "500", "500"}, {"/half", "aborted", ""}, {"/none", "502", "no-response"},
	} {
		g.do("GET "+c.path, "")
		requireSpan(t, span("GET /", n), "url.path="+c.path, "error.type="+c.ofRequest)
		requireSpan(t, span("GET", n), "error.type="+c.ofCall)
	}
	g.do("POST /unsure", "", "Idempotency-Key: k")
	requireSpan(t, span("POST /", 0), "error.type=502")
	for n := 1; ; n++ { // the lease lasts one more millisecond
		g.do("POST /unsure", "", "Idempotency-Key: k")
		retry := span("POST /", n)
		if requireSpan(t, retry, "http.response.status_code=409", "error.type="); strings.Contains(fmt.Sprint(retry.Attributes()), "unknown") {
			break
		}
	}
}

func TestASpanOfTheStoreHasItsErrorCode(t *testing.T) {
	t.Parallel()
	g, _, span := startTraced(t, newService(t, nil), oneRoute("scope: shared, new-keys: off"), func(traces *Traces) {
		traces.Store = store.Location{System: store.PostgreSQL, Database: "shop"}
	})
	require.NoError(t, g.store.Redis().ConfigSet(t.Context(), "maxmemory", "1").Err())
	g.do("POST /", "", "Idempotency-Key: k")
	requireSpan(t, span("claim shop", 0), "db.system.name=postgresql", "db.namespace=shop", "server.address=", "db.response.status_code=OOM", "error.type=OOM")
}

func TestTheAuthServiceGetsASpanOfItsOwn(t *testing.T) {
	t.Parallel()
	auth := newService(t, func(w http.ResponseWriter, _ *http.Request) { w.Header().Set("Hapax-Caller", "ann") })
	g, _, span := startTraced(t, newService(t, nil), oneRoute(`scope: "auth:`+auth.URL+`/who?hidden"`))
	g.do("POST /", "", "Idempotency-Key: k", "Traceparent: "+clientSpan).is(t, 201, "run 1")
	question := span("GET", 0)
	requireSpan(t, question, "url.full="+auth.URL+"/who", "http.response.status_code=200")
	require.Equal(t, span("POST /", 0).SpanContext(), question.Parent())
	require.Contains(t, auth.last.Load().Header.Get("Traceparent"), question.SpanContext().SpanID().String())
}
