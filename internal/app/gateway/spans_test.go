package gateway

import (
	"context"
	"fmt"
	"net"
	"slices"
	"testing"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"
	"go.opentelemetry.io/otel/propagation"
	sdk "go.opentelemetry.io/otel/sdk/trace"
	"go.opentelemetry.io/otel/sdk/trace/tracetest"
)

const (
	clientTrace = "0af7651916cd43dd8448eb211c80319c"
	clientSpan  = "00-" + clientTrace + "-b7ad6b7169203331-01"
)

// startTraced also returns a function that waits for the span number n with a name.
func startTraced(t *testing.T, s *service, file string) (*running, *tracetest.SpanRecorder, func(name string, n int) sdk.ReadOnlySpan) {
	g, spans := newGateway(t, &redis.Options{Addr: newStore(t).Addr, ReadTimeout: patience, DialTimeout: patience}, s.URL, file), tracetest.NewSpanRecorder()
	for _, rt := range g.current.Load().routes {
		rt.service.Timeout = patience
	}
	g.Trace(sdk.NewTracerProvider(sdk.WithSpanProcessor(spans)), propagation.TraceContext{})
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
	g, _, span := startTraced(t, s, oneRoute("inbox: true, "+github))
	for n := range 2 {
		g.do("POST /", "{}", signed("e", "{}")...).is(t, 200, "")
		span("POST /", n)
	}
	delivery := span("process /", 0)
	requireLink(t, delivery, span("POST /", 0))
	requireLink(t, span("POST /", 1), span("POST /", 0))
	require.Contains(t, s.last.Load().Header.Get("Traceparent"), delivery.SpanContext().TraceID().String())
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
