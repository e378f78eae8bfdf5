package gateway

import (
	"fmt"
	"io"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/require"
)

// obeying is a service that answers as the headers of the request say, and counts the runs of each key.
func obeying(t *testing.T, reconcile http.HandlerFunc) *service {
	var runs sync.Map
	return newService(t, func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/reconcile" {
			reconcile(w, r)
			return
		}
		run, _ := runs.LoadOrStore(r.Header.Get("Idempotency-Key"), new(atomic.Int64))
		w.Header()[outcomeHeader], w.Header()["Retry-After"] = r.Header["Say"], r.Header["Retry-After"]
		for _, line := range r.Header["Add"] {
			name, value, _ := strings.Cut(line, ": ")
			w.Header().Add(name, value)
		}
		status, _ := strconv.Atoi(r.Header.Get("Status"))
		w.WriteHeader(max(status, 200))
		if n := run.(*atomic.Int64).Add(1); r.Header["Body"] != nil {
			fmt.Fprint(w, r.Header.Get("Body"))
		} else {
			fmt.Fprint(w, "run ", n)
		}
	})
}

func TestTheServiceSaysWhatHappened(t *testing.T) {
	t.Parallel()
	s := obeying(t, nil)
	g := start(t, s, oneRoute("scope: shared, nothing-done-on: [422], unknown-on: [401, 502, 504]"))
	const stored, freed, unknown = "run 1", "run 2", "#outcome-unknown"
	for i, c := range []struct {
		status int
		header string
		retry  string
	}{
		{429, "Say: done", stored}, {502, "Say: Done", stored}, {422, "Say: done", stored},
		{200, "Say: nothing-done", freed}, {504, "Say: nothing-done", freed},
		{200, "Say: unknown", unknown}, {422, "Say: unknown", unknown},
		{422, "A: b", freed}, {504, "A: b", unknown}, {403, "Say: nothing done", unknown},
		{403, "Say: done, done", stored}, {200, "Say: done, nothing-done", unknown},
		{403, "A: b", freed}, {401, "A: b", unknown}, // the limit in guarantees.md, and its way out
		{503, "A: b", stored}, {503, "Retry-After: 5", freed},
		{500, "Hapax-Outcome: nothing-done", stored}, {500, "Hapax_Outcome: nothing-done", stored},
	} {
		key := fmt.Sprint("k", i)
		first := g.pay(key, c.header, fmt.Sprint("Status: ", c.status)).is(t, c.status, "run 1")
		require.Empty(t, s.last.Load().Header[outcomeHeader])
		retry := g.payWhenEnded(key)
		require.Contains(t, retry.body, c.retry, c)
		require.Empty(t, first.header.Get(outcomeHeader)+retry.header.Get(outcomeHeader))
	}
	require.Empty(t, g.do("GET /", "", "Say: done").header[outcomeHeader])
}

func TestAnErrorThatMayBeAProxysFreesNoKey(t *testing.T) {
	t.Parallel()
	g := start(t, obeying(t, nil), `routes:
  - {upstream: UPSTREAM, path: /ietf, scope: shared}
  - {upstream: UPSTREAM, path: /listed, scope: shared, nothing-done-on: [503]}
  - {upstream: UPSTREAM, path: /lease, scope: shared, mode: lease}
  - {upstream: UPSTREAM, path: /acp, scope: shared, profile: acp}
  - {upstream: UPSTREAM, path: /grpc, scope: shared}
  - {upstream: UPSTREAM, path: /hook, mode: hold, `+github+`}`)
	const stored, freed, unknown = "run 1", "run 2", "unknown"
	const later, nginx, acpError = "Retry-After: 5", "Add: Server: nginx/1.22.1", `Body: {"type":"processing_error","code":"a","message":"b"}`
	grpc := func(code, message string) []string {
		return []string{"Add: Content-Type: application/grpc", "Add: Grpc-Status: " + code, "Add: Grpc-Message: " + message, "Body: "}
	}
	type h = []string
	for i, c := range []struct {
		path    string
		status  int
		headers []string
		retry   string
	}{
		{"/ietf", 503, h{later, "Add: Via: 1.1 varnish"}, unknown}, {"/ietf", 503, h{later, "Add: Proxy-Status: edge"}, unknown},
		{"/ietf", 503, h{later, nginx}, unknown}, {"/ietf", 503, h{later, "Add: Server: istio-envoy"}, unknown},
		{"/ietf", 503, h{later, "Add: Server: Apache/2.4"}, unknown}, {"/ietf", 408, h{"Add: Server: envoy"}, unknown},
		{"/ietf", 503, h{later, "Add: Server: gunicorn"}, freed}, {"/ietf", 503, h{later, "Add: Server: Apache-Coyote/1.1"}, freed},
		{"/ietf", 503, h{later, nginx, "Say: nothing-done"}, freed}, {"/listed", 503, h{later, nginx}, freed}, {"/lease", 503, h{later, nginx}, freed},
		{"/ietf", 408, nil, freed}, {"/ietf", 429, h{nginx}, freed}, {"/ietf", 502, h{nginx}, stored}, {"/ietf", 503, h{nginx}, stored},

		{"/acp", 502, nil, unknown}, {"/acp", 504, nil, unknown}, {"/acp", 503, nil, unknown}, {"/acp", 524, h{"Add: Server: cloudflare"}, unknown},
		{"/acp", 500, h{"Add: Proxy-Status: edge; error=proxy_internal_error"}, unknown}, {"/acp", 504, h{`Body: {"message":"timed out"}`}, unknown},
		{"/acp", 500, nil, unknown}, {"/acp", 500, h{nginx, acpError}, freed}, {"/acp", 502, h{acpError}, freed}, {"/acp", 503, h{nginx, acpError}, freed}, {"/acp", 503, h{later}, freed},

		{"/hook", 502, nil, unknown}, {"/hook", 504, h{acpError}, unknown}, {"/hook", 503, nil, unknown}, {"/hook", 503, h{later, nginx}, unknown},
		{"/hook", 500, h{`Body: {"statusCode":500,"code":"UND_ERR_SOCKET"}`}, unknown},
		{"/hook", 500, h{nginx}, freed}, {"/hook", 400, h{nginx}, freed}, {"/hook", 503, h{later}, freed}, {"/hook", 502, h{"Say: nothing-done"}, freed},

		{"/grpc", 200, grpc("8", "stream terminated by RST_STREAM with error code: ENHANCE_YOUR_CALM"), unknown},
		{"/grpc", 200, grpc("7", "stream terminated by RST_STREAM with error code: INADEQUATE_SECURITY"), unknown},
		{"/grpc", 200, grpc("8", "the quota is used up"), freed},
		{"/grpc", 200, grpc("8", "finish%20your%20first%20stream"), freed}, {"/grpc", 200, grpc("7", "Received%20RST_STREAM"), unknown},
		{"/grpc", 200, grpc("7", "RST_STREAM"), unknown}, {"/grpc", 200, grpc("8", "bandwidth%0Ais exhausted"), unknown},
	} {
		send := func(headers ...string) answer {
			key := fmt.Sprint("k", i)
			return g.do("POST "+c.path, "{}", slices.Concat(headers, signed(key, "{}"), h{"Idempotency-Key: " + key})...)
		}
		send(append(c.headers, fmt.Sprint("Status: ", c.status))...).is(t, c.status, "")
		var retry answer
		until(t, func() bool {
			retry = send()
			return retry.status != http.StatusConflict || strings.Contains(retry.body, unknown)
		})
		require.Contains(t, retry.body, c.retry, c)
	}
	g.logged(`outcome=aborted .*the outcome is unknown, because the header Via shows a proxy.*nothing-done-on`)
	g.logged(`outcome=ran .*stored as the result, although a proxy can answer 502.*unknown-on`)
}

func TestAProxyThatMayRetryGetsOneWarning(t *testing.T) {
	t.Parallel()
	g := start(t, obeying(t, nil), `routes:
  - {upstream: UPSTREAM, path: /direct, scope: shared, methods: [PUT]}
  - {upstream: UPSTREAM, path: /post, scope: shared}
  - {upstream: UPSTREAM, path: /put, scope: shared, methods: [PUT]}
  - {upstream: UPSTREAM, path: /empty, scope: shared}`)
	const proxy = "Add: Via: 1.1 varnish"
	g.do("PUT /direct", "a", "Idempotency-Key: 1")
	g.do("POST /post", "a", "Idempotency-Key: 2", proxy)
	g.do("PUT /put", "a", "Idempotency-Key: 3", proxy)
	g.do("PUT /put", "a", "Idempotency-Key: 4", proxy)
	g.do("POST /empty", "", "Idempotency-Key: 5", proxy)
	g.logged(`(?s)retries are off[^"]*" route="PUT /put".*retries are off[^"]*" route=/empty`)
	require.Equal(t, 2, strings.Count(g.out.String(), "retries are off"))
}

func TestAWebhookThatIsNotAcceptedGetsNo2xx(t *testing.T) {
	t.Parallel()
	g := start(t, obeying(t, nil), oneRoute(github))
	for _, word := range []string{"nothing-done", "unknown"} {
		g.do("POST /", "{}", append(signed("1", "{}"), "Say: "+word)...).is(t, 503, "")
	}
	g.do("POST /", "{}", signed("1", "{}")...).is(t, 200, "run 3")
}

func TestARetryWaitsForTheFirstRequest(t *testing.T) {
	t.Parallel()
	s, arrived, release := held(t)
	store := newStore(t)
	g, other := startOn(t, store, s.URL, oneRoute("scope: shared, wait: 1h")), startOn(t, store, s.URL, oneRoute("scope: shared, wait: 1h"))
	first := g.inBackground(func() answer { return g.pay("k") })
	<-arrived
	here, there := g.inBackground(func() answer { return g.pay("k") }), g.inBackground(func() answer { return other.pay("k") })
	until(t, func() bool { return g.operations.taken.Load() == 2 && other.operations.taken.Load() == 1 })
	release()
	for _, got := range []<-chan answer{first, here, there} {
		(<-got).is(t, 200, "late")
	}
	require.EqualValues(t, 1, s.runs.Load())
}

func TestTheGatewaySaysWhyAnOutcomeIsUnknown(t *testing.T) {
	t.Parallel()
	s := newService(t, func(w http.ResponseWriter, r *http.Request) {
		switch r.Header.Get("Idempotency-Key") {
		case "declared":
			w.Header().Set(outcomeHeader, "unknown")
		case "status":
			w.WriteHeader(http.StatusBadGateway)
		case "connection":
			_, _ = io.Copy(io.Discard, r.Body)
			panic(http.ErrAbortHandler)
		}
	})
	g := start(t, s, oneRoute("scope: shared, unknown-on: [502]"))
	for kind, detail := range map[string]string{"declared": "200", "status": "502", "connection": ""} {
		g.pay(kind)
		key := "httpidem:{" + s.last.Load().Header.Get(operationHeader) + "}\xfffailure"
		note := func() string { return g.store.Redis().Get(t.Context(), key).Val() }
		until(t, func() bool { return note() != "" })
		require.Contains(t, note(), fmt.Sprintf(`"kind":%q,"detail":%q`, kind, detail))
	}
}
