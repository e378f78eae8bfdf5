package gateway

import (
	"fmt"
	"io"
	"net/http"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/hapaxkv/hapax/internal/testkit/testsize"
)

const shared = "scope: shared"

func TestARepeatGetsTheFirstAnswer(t *testing.T) {
	t.Parallel()
	s := newService(t, nil)
	g := start(t, s, oneRoute("scope: 'header:X-Account'"))
	g.pay("k", "X-Account: ann").is(t, 201, "run 1")
	require.Equal(t, "true", g.pay("k", "X-Account: ann").is(t, 201, "run 1").header.Get("Idempotency-Replayed"))
	g.pay("k", "X-Account: bob").is(t, 201, "run 2")

	ann := []string{"X-Account: ann", "Idempotency-Key: k"}
	g.do("POST /pay", "amount=2", ann...).is(t, 422, "key-reused")
	g.do("POST /refund", "amount=1", ann...).is(t, 422, "key-reused")
	g.pay("k", "X-Account: ann", "Host: other.example").is(t, 422, "key-reused")
	g.pay("k", "X-Account: ann", "X-HTTP-Method-Override: DELETE").is(t, 422, "key-reused")
	g.do("POST /pay", "", "X-Account: ann").is(t, 400, "missing-key")
	g.pay("k", ann...).is(t, 400, "malformed-key")
	g.pay("k").is(t, 403, "unknown-caller")
	g.pay("k", "X-Account: ann", "X-Account: bob").is(t, 403, "unknown-caller")
	require.EqualValues(t, 2, s.runs.Load())
}

func TestWhichAnswersAreReplayed(t *testing.T) {
	t.Parallel()
	s := newService(t, func(w http.ResponseWriter, r *http.Request) {
		status, _ := strconv.Atoi(r.Header.Get("Idempotency-Key"))
		w.WriteHeader(status)
		fmt.Fprint(w, `{"type":"processing_error","code":"a","message":"b"}`)
	})
	g := start(t, s, `routes: [{upstream: UPSTREAM, scope: shared}, {upstream: UPSTREAM, scope: shared, path: /acp, profile: acp, prefix: "acp:"}]`)
	for path, runs := range map[string]map[int]int64{"/": {204: 1, 402: 1, 500: 1, 401: 2, 429: 2}, "/acp": {402: 1, 500: 2}} {
		for status, want := range runs {
			s.runs.Store(0)
			for range 2 {
				g.do("POST "+path, "", fmt.Sprint("Idempotency-Key: ", status)).is(t, status, "")
			}
			require.Equal(t, want, s.runs.Load(), "%s %d", path, status)
		}
	}
	g.do("POST /acp", "").is(t, 400, "idempotency_key_required")
}

func TestTheProfileStripe(t *testing.T) {
	t.Parallel()
	g := start(t, newService(t, nil), oneRoute("scope: authorization, profile: stripe"))
	g.do("POST /pay", "").is(t, 201, "run 1")
	g.pay("k", "Authorization: Bearer a").is(t, 201, "run 2")
	require.Equal(t, "true", g.pay("k", "Authorization: Bearer a").header.Get("Idempotent-Replayed"))
	g.pay("k", "Authorization: Bearer a", "Stripe-Account: acct_2").is(t, 201, "run 3")
	g.pay("k").is(t, 401, `{"error":{`)
}

func TestWhatTheServiceGets(t *testing.T) {
	t.Parallel()
	s := newService(t, nil)
	g := start(t, s, oneRoute("scope: 'header:X-Account'"))
	forged := []string{
		"Hapax-Operation-Id: mine", "Hapax_Fence: 1", "X-Forwarded-For: 192.0.2.1", "X_Forwarded_Host: a", "X-Forwarded-Port: 1",
		"Forwarded: for=192.0.2.1", "X-Original-URL: /other", "Accept-Encoding: gzip", "X-Account: ann",
	}
	hidden := append(forged, "Connection: Idempotency-Key, X-Account, Hapax-Fence, Upgrade, Via, hop", "Hop: 1", "Upgrade: websocket", "X_Account: bob")
	g.pay("k", hidden...).is(t, 201, "run 1")
	g.pay("k", hidden...).is(t, 201, "run 1")
	got := s.last.Load().Header
	require.Regexp(t, `^[0-9a-f]{64} \d+$`, got.Get(operationHeader)+" "+got.Get(fenceHeader))
	want := http.Header{
		"Idempotency-Key": {"k"}, "X-Account": {"ann"}, "Accept-Encoding": {"identity"}, "Content-Length": {"8"},
		"User-Agent": {"Go-http-client/1.1"}, "Via": {"1.1 hapax"}, operationHeader: got[operationHeader], fenceHeader: got[fenceHeader],
		"X-Forwarded-For": {"127.0.0.1"}, "X-Forwarded-Host": {g.url[len("http://"):]}, "X-Forwarded-Proto": {"http"},
	}
	require.Equal(t, want, got)

	g.do("GET /a%2Fb//c?x=1;y=%zz", "", append(forged, "Connection: Upgrade", "Upgrade: h2c")...).is(t, 201, "run 2")
	for _, name := range []string{"Idempotency-Key", "Content-Length", operationHeader, fenceHeader} {
		delete(want, name)
	}
	want.Set("Accept-Encoding", "gzip")
	require.Equal(t, want, s.last.Load().Header)
	require.Equal(t, "/a%2Fb//c?x=1;y=%zz", s.last.Load().RequestURI)

	g = start(t, s, "trust-forwarded: true\n"+oneRoute("pass: true, rewrite-host: true"))
	g.do("GET /", "", "X-Forwarded-For: 192.0.2.1", "X-Forwarded-Proto: https")
	require.Equal(t, "192.0.2.1, 127.0.0.1 https", s.last.Load().Header.Get("X-Forwarded-For")+" "+s.last.Load().Header.Get("X-Forwarded-Proto"))
	require.Equal(t, s.URL, "http://"+s.last.Load().Host)
}

func TestAReplayHasAllHeadersButCookies(t *testing.T) {
	t.Parallel()
	g := start(t, newService(t, func(w http.ResponseWriter, _ *http.Request) {
		w.WriteHeader(http.StatusEarlyHints)
		w.Header().Set("Access-Control-Allow-Origin", "*")
		w.Header().Set("Set-Cookie", "a=1")
		w.Header().Set("Trailer", "Sum")
		fmt.Fprint(w, "paid")
		w.Header().Set("Sum", "1")
	}), oneRoute(shared))
	first, again := g.pay("k").is(t, 200, "paid").header, g.pay("k").is(t, 200, "paid").header
	require.Equal(t, "* a=1", first.Get("Access-Control-Allow-Origin")+" "+first.Get("Set-Cookie"))
	require.Equal(t, "* ", again.Get("Access-Control-Allow-Origin")+" "+again.Get("Set-Cookie"))
}

func TestARequestThatWasNotSentRunsLater(t *testing.T) {
	testsize.Slow(t)
	t.Parallel()
	store, s := newStore(t), newService(t, nil)
	startOn(t, store, strings.Replace(s.URL, "http", "https", 1), oneRoute(shared)).pay("k").is(t, 502, "upstream-unreachable")
	startOn(t, store, s.URL, oneRoute(shared)).pay("k").is(t, 201, "run 1")
}

func TestWithoutAWholeAnswerTheOutcomeIsUnknown(t *testing.T) {
	t.Parallel()
	s := newService(t, func(w http.ResponseWriter, r *http.Request) {
		switch r.Header.Get("Idempotency-Key") {
		case "warm":
			return
		case "half":
			fmt.Fprint(w, "a part")
			w.(http.Flusher).Flush()
		}
		panic(http.ErrAbortHandler)
	})
	g := start(t, s, `routes: [{upstream: UPSTREAM, scope: shared, methods: [POST]}, {upstream: UPSTREAM, scope: shared, path: /lease, mode: lease}]`)
	g.do("POST /", "", "Idempotency-Key: warm").is(t, 200, "") // http.Transport would repeat only on a used connection
	for _, key := range []string{"none", "half"} {
		g.do("POST /", "", "Idempotency-Key: "+key).is(t, 502, "no-answer")
		g.whenEnded(func() answer { return g.do("POST /", "", "Idempotency-Key: "+key) }).is(t, 409, "outcome-unknown")
	}
	require.EqualValues(t, 3, s.runs.Load())
	for range 2 {
		g.do("POST /lease", "", "Idempotency-Key: lease").is(t, 502, "no-answer")
	}
	require.EqualValues(t, 5, s.runs.Load())

	g.do("DELETE /", "", "Idempotency-Key: warm").is(t, 200, "")
	g.do("DELETE /", "", "Idempotency-Key: none").is(t, 502, "no-answer")
	require.EqualValues(t, 7, s.runs.Load(), "a request that passes is not repeated either")
}

func TestTheAnswerIsKeptAfterTheTimeout(t *testing.T) {
	t.Parallel()
	for _, http2 := range []bool{false, true} {
		s, _, release := held(t)
		g := start(t, s, oneRoute(shared+", timeout: 20ms, max-wait: 1m"))
		if http2 {
			g.useHTTP2()
		}
		g.pay("k").is(t, 504, "still-running")
		g.pay("k").is(t, 409, "in-progress")
		release()
		g.payWhenEnded("k").is(t, 200, "late")
		g.logged("status=504 outcome=ran")
		require.EqualValues(t, 1, s.runs.Load())
	}
}

func TestTheAnswerIsKeptAfterTheClientLeft(t *testing.T) {
	t.Parallel()
	s, arrived, release := held(t)
	g := start(t, s, oneRoute(shared))
	c, _ := g.open("POST /pay HTTP/1.1\r\nHost: localhost\r\nIdempotency-Key: k\r\nContent-Length: 8\r\n\r\namount=1")
	<-arrived
	c.Close()
	g.pay("k").is(t, 409, "in-progress")
	release()
	g.payWhenEnded("k").is(t, 200, "late")
}

func TestAfterMaxWaitTheOutcomeIsUnknown(t *testing.T) {
	t.Parallel()
	s, _, _ := held(t)
	g := start(t, s, oneRoute(shared+", timeout: 500ms, max-wait: 500ms"))
	first := g.pay("k")
	if first.check(502, "upstream-unreachable") == nil { // a stall has used the time up before the request was sent
		require.Zero(t, s.runs.Load())
		return
	}
	first.is(t, 504, "no-answer")
	g.payWhenEnded("k").is(t, 409, "outcome-unknown")
}

func TestALongResponseIsSentOnce(t *testing.T) {
	t.Parallel()
	long := strings.Repeat("0123456789", 20_000)
	s := newService(t, func(w http.ResponseWriter, _ *http.Request) { _, _ = io.WriteString(w, long) })
	g := start(t, s, oneRoute(shared+", max-response: 1KB"))
	require.Equal(t, long, g.pay("k").body)
	g.pay("k").is(t, 409, "not-replayable")
	require.EqualValues(t, 1, s.runs.Load())
}

func TestServicesThatShareAStore(t *testing.T) {
	t.Parallel()
	store, s := newStore(t), newService(t, nil)
	startOn(t, store, s.URL, oneRoute(shared)).pay("k").is(t, 201, "run 1")
	startOn(t, store, s.URL, oneRoute(shared)).pay("k").is(t, 201, "run 1")
	startOn(t, store, s.URL, oneRoute(shared+", service: other, prefix: other")).pay("k").is(t, 201, "run 2")
}

func TestRoutesForTwoAddressesDoNotShareResponses(t *testing.T) {
	t.Parallel()
	g := start(t, newService(t, nil), "routes: [{upstream: UPSTREAM, host: 127.0.0.1, scope: shared}, {upstream: UPSTREAM, host: localhost, scope: shared}]")
	g.pay("k").is(t, 201, "run 1")
	g.pay("k", "Host: localhost").is(t, 422, "")
}

func TestAnAuthServiceNamesTheCaller(t *testing.T) {
	t.Parallel()
	auth := newService(t, func(w http.ResponseWriter, r *http.Request) {
		w.Header()["Hapax-Caller"] = append(r.Header["Hapax-Caller"], r.Header["Name"]...)
		w.Header().Set("Location", "/login")
		status, _ := strconv.Atoi(r.Header.Get("Answer"))
		w.WriteHeader(status)
	})
	s := newService(t, nil)
	g := start(t, s, oneRoute("scope: 'auth:"+auth.URL+"/check?token=hidden'"))
	g.pay("k", "Answer: 200", "Name: ann").is(t, 201, "run 1")
	require.Equal(t, "/pay", auth.last.Load().Header.Get("X-Forwarded-Uri"))
	g.pay("k", "Answer: 204", "Name: ann").is(t, 201, "run 1")
	g.pay("k", "Answer: 200", "Hapax-Caller: ann").is(t, 403, "unknown-caller")
	g.pay("k", "Answer: 401", "Name: ann").is(t, 401, "invalid-credentials")
	g.pay("k", "Answer: 403", "Name: ann").is(t, 403, "unknown-caller")
	g.pay("k", "Answer: 302", "Name: ann").is(t, 503, "auth-unavailable")
	auth.Close()
	g.pay("k", "Name: ann").is(t, 503, "auth-unavailable")
	g.logged("cannot be checked now: (dial|EOF|read)")
	require.NotContains(t, g.out.String(), "hidden")
	require.EqualValues(t, 1, s.runs.Load())
}
