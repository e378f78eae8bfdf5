package gateway

import (
	"context"
	"encoding/base64"
	"fmt"
	"io"
	"net/http"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/stretchr/testify/require"

	"github.com/hapaxkv/hapax/internal/app/ops"
	hapaxstore "github.com/hapaxkv/hapax/internal/app/store/hapax"
	"github.com/hapaxkv/hapax/internal/testkit/testserver"
)

const (
	perUser  = "scope: 'header:User'"
	ann, bob = "User: ann", "User: bob"
)

// uuid returns a key that looks random.
func uuid(n int) string { return fmt.Sprintf("8e03978e-40d5-43e8-bc93-%012x", n) }

// missed returns the counts that are not 0, as in "other-caller /: 1".
func (g *running) missed() string {
	registry := prometheus.NewRegistry()
	registry.MustRegister(g.metrics.missedRetries)
	families, err := registry.Gather()
	require.NoError(g.t, err)
	var counts []string
	for _, family := range families {
		for _, m := range family.GetMetric() {
			if n := m.GetCounter().GetValue(); n > 0 {
				counts = append(counts, fmt.Sprintf("%s %s: %v", m.Label[0].GetValue(), m.Label[1].GetValue(), n))
			}
		}
	}
	return strings.Join(counts, ", ")
}

// watchLines returns all that the watch has logged so far.
func (g *running) watchLines() (lines []string) {
	mark := fmt.Sprint("mark", len(g.out.String()))
	g.log.Info(mark)
	g.logged(mark)
	for line := range strings.Lines(g.out.String()) {
		if strings.Contains(line, "/docs/operating/missed-retries.md") {
			lines = append(lines, line)
		}
	}
	return lines
}

func (g *running) requireNothingMissed() {
	g.t.Helper()
	require.Empty(g.t, g.missed())
	require.Empty(g.t, g.watchLines())
}

func (g *running) recordKeys() []string {
	return g.store.Redis().Keys(context.Background(), "*}").Val()
}

func (g *running) loseRecords() {
	testserver.Delete(g.t, g.store.Redis(), g.recordKeys()...)
}

// decide is an operator's decision about the only operation.
func (g *running) decide(d ops.Decision) {
	g.t.Helper()
	keys, operations := g.recordKeys(), hapaxstore.New(g.store).Operations()
	require.Len(g.t, keys, 1)
	o, err := ops.Look(g.t.Context(), operations, keys[0])
	require.NoError(g.t, err)
	require.NoError(g.t, ops.Resolve(g.t.Context(), operations, keys[0], o.Version, d))
}

func TestARetryByAnotherCallerIsCounted(t *testing.T) {
	t.Parallel()
	s := newService(t, nil)
	const admin = "admin: 127.0.0.1:0\nstop-delay: 0s\n"
	g := start(t, s, admin+oneRoute(perUser))
	for _, cause := range []string{"other-caller", "record-lost", "unprotected"} {
		require.Contains(t, g.scrape(), `hapax_gateway_missed_retries_total{cause="`+cause+`",route="/"} 0`)
	}
	g.pay(uuid(1), "User: annabel").is(t, 201, "run 1")
	first := s.last.Load().Header.Get(operationHeader)
	g.pay(uuid(1), "User: annabel").is(t, 201, "run 1")
	g.reload(s, admin+oneRoute(perUser+", max-body: 2MB"))
	g.requireNothingMissed()
	g.pay(uuid(1), "User: roberta").is(t, 201, "run 2")
	g.pay(uuid(1), "User: roberta").is(t, 201, "run 2")
	require.Equal(t, "other-caller /: 1", g.missed())
	lines := g.watchLines()
	require.Len(t, lines, 1)
	require.Regexp(t, `level=WARN .* cause=other-caller route=/ method=POST path=/pay first_time=20\S+ second_time=20\S+ first_operation=`+first+
		` second_operation=`+s.last.Load().Header.Get(operationHeader)+` see=\S+/missed-retries.md#other-caller`, lines[0])
	require.NotRegexp(t, "annabel|roberta|8e03978e|shared", lines[0])
}

func TestWhichRequestsOfTwoCallersAreCounted(t *testing.T) {
	t.Parallel()
	s, store := obeying(t, nil), newStore(t)
	const grpc = "Add: Content-Type: application/grpc"
	type headers = []string
	for i, c := range []struct {
		why, route    string
		first, second headers
		counted       bool
	}{
		{"both have run", "", nil, headers{"Status: 303"}, true},
		{"the first outcome is unknown", ", unknown-on: [502]", headers{"Status: 502"}, nil, true},
		{"the second outcome is unknown", "", nil, headers{"Status: 500", "Say: unknown"}, true},
		{"strict mode stores an unknown outcome", ", mode: strict", headers{"Status: 500", "Say: unknown"}, nil, true},
		{"one account", ", profile: stripe", headers{"Stripe-Account: a"}, headers{"Stripe-Account: a"}, true},
		{"two calls of gRPC", "", headers{grpc, "Add: Grpc-Status: 0"}, headers{grpc, "Add: Grpc-Status: 0"}, true},
		{"a fresh token after 401", "", headers{"Status: 401"}, nil, false},
		{"a fresh token after 401 in strict mode", ", mode: strict", headers{"Status: 401"}, nil, false},
		{"the first has done nothing", "", headers{"Say: nothing-done"}, nil, false},
		{"the first has failed", "", headers{"Status: 402"}, nil, false},
		{"the service refuses a stranger", "", nil, headers{"Status: 404"}, false},
		{"gRPC refuses a stranger", "", nil, headers{grpc, "Add: Grpc-Status: 5"}, false},
		{"gRPC refuses a stranger in a trailer", "", nil, headers{grpc, "Add: " + http.TrailerPrefix + "Grpc-Status: 5"}, false},
		{"another request", ", compare-headers: [Version]", nil, headers{"Version: 2"}, false},
		{"two accounts", ", profile: stripe", headers{"Stripe-Account: a"}, headers{"Stripe-Account: b"}, false},
		{"two contexts", ", profile: stripe", headers{"Stripe-Context: a"}, headers{"Stripe-Context: b"}, false},
		{"the watch is off", ", watch-retries: false", nil, nil, false},
	} {
		g := startOn(t, store, s.URL, oneRoute(fmt.Sprintf("%s, prefix: p%d, service: s%[2]d%s", perUser, i, c.route)))
		before := s.runs.Load()
		g.pay(uuid(i), append(c.first, ann)...)
		g.pay(uuid(i), append(c.second, bob)...)
		require.EqualValues(t, 2, s.runs.Load()-before, c.why)
		require.Equal(t, c.counted, g.missed() == "other-caller /: 1", c.why)
		require.Equal(t, c.counted, len(g.watchLines()) > 0, c.why)
		g.stop()
	}
}

func TestAStrangersErrorHidesNoRetry(t *testing.T) {
	t.Parallel()
	g := start(t, obeying(t, nil), oneRoute(perUser))
	g.pay(uuid(1), ann).is(t, 200, "run 1")
	g.pay(uuid(1), "User: eve", "Status: 404").is(t, 404, "run 2")
	g.pay(uuid(1), bob).is(t, 200, "run 3")
	require.Equal(t, "other-caller /: 1", g.missed())
}

func TestTheWatchTakesTheOutcomeOfTheAttempt(t *testing.T) {
	t.Parallel()
	t.Run("after 504", func(t *testing.T) {
		t.Parallel()
		for status, want := range map[int]string{200: "other-caller /: 1", 402: ""} {
			released := make(chan struct{})
			g := start(t, newService(t, func(w http.ResponseWriter, _ *http.Request) {
				<-released
				w.WriteHeader(status)
			}), oneRoute(perUser+", timeout: 50ms, max-wait: 1h"))
			g.pay(uuid(1), ann).is(t, 504, "still-running")
			g.pay(uuid(1), bob).is(t, 504, "still-running")
			close(released)
			until(t, func() bool { return strings.Count(g.out.String(), "outcome=ran") == 2 })
			g.pay(uuid(1), ann).is(t, status, "")
			require.Equal(t, want, g.missed())
		}
	})
	t.Run("of a stream", func(t *testing.T) {
		t.Parallel()
		s := newGenerator(t)
		g := start(t, s.service, oneRoute(streamed+", mode: lease"))
		res := g.beginStream(uuid(1))
		s.send(crashPart)
		requireBreak(t, res, "")
		s.send("whole", endPart)
		g.payWhenEnded(uuid(1)).is(t, 200, "whole")
		g.pay(uuid(1)).is(t, 200, "whole")
		g.requireNothingMissed()
		g.loseRecords()
		s.send("again", endPart)
		g.pay(uuid(1)).is(t, 200, "again")
		require.Equal(t, "record-lost /: 1", g.missed())
	})
}

func TestALostRecordIsCounted(t *testing.T) {
	t.Parallel()
	for _, mode := range []string{"hold", "lease", "strict"} {
		g := start(t, obeying(t, nil), oneRoute(shared+", mode: "+mode))
		g.pay("payout-may").is(t, 200, "run 1")
		g.pay(uuid(1)).is(t, 200, "run 1")
		g.loseRecords()
		g.pay("payout-may").is(t, 200, "run 2")
		g.pay(uuid(1), "Status: 409").is(t, 409, "run 2") // only the first response must be a success
		require.Equal(t, "record-lost /: 2", g.missed(), mode)
		require.Contains(t, g.watchLines()[0], "missed-retries.md#record-lost")
	}
}

func TestARecordMayEndWithItsRetention(t *testing.T) {
	t.Parallel()
	s := newService(t, func(w http.ResponseWriter, _ *http.Request) { w.Header().Set("Connection", "close") })
	for _, mode := range []string{"hold", "strict"} {
		synctest.Test(t, func(t *testing.T) {
			g := startInBubble(t, s, nil, oneRoute(shared+", upstream-probe: false, timeout: 1s, retention: 100s, mode: "+mode))
			before := s.runs.Load()
			g.pay(uuid(1)).is(t, 200, "")
			time.Sleep(101 * time.Second)
			g.pay(uuid(1)).is(t, 200, "")
			time.Sleep(91 * time.Second)
			g.loseRecords()
			g.pay(uuid(1)).is(t, 200, "")
			require.EqualValues(t, 3, s.runs.Load()-before)
			g.requireNothingMissed()
			time.Sleep(89 * time.Second)
			g.loseRecords()
			g.pay(uuid(1)).is(t, 200, "")
			require.Equal(t, "record-lost /: 1", g.missed())
		})
	}
}

func TestCorrectSetUpsMissNothing(t *testing.T) {
	t.Parallel()
	key := uuid(1)
	for name, c := range map[string]struct {
		file string
		runs int64 // 0 if a reconciler adds its calls
		use  func(*testing.T, *running, *service)
	}{
		"two tenants with a key of their own making": {oneRoute(perUser), 4, func(t *testing.T, g *running, _ *service) {
			for _, key := range []string{"payout-may", "9f86d081884c4d659a2feaa0c55ad015a3bf4f1b2b0b822cd15d6c15b0f00a08"} {
				g.pay(key, ann).is(t, 200, "run 1")
				g.pay(key, bob).is(t, 200, "run 2")
			}
		}},
		"the second attempt in lease mode": {oneRoute(perUser + ", mode: lease"), 3, func(t *testing.T, g *running, _ *service) {
			g.pay(key, ann, "Say: unknown").is(t, 200, "run 1")
			g.payWhenEnded(key, ann, "Status: 500").is(t, 500, "run 2")
			g.payWhenEnded(key, ann).is(t, 200, "run 3")
		}},
		"concurrent duplicates": {oneRoute(perUser + ", wait: 1m"), 1, func(t *testing.T, g *running, _ *service) {
			var answers []<-chan answer
			for range 8 {
				answers = append(answers, g.inBackground(func() answer { return g.pay(key, ann) }))
			}
			for _, a := range answers {
				(<-a).is(t, 200, "run 1")
			}
		}},
		"a stored 500 is reopened": {oneRoute(perUser), 2, func(t *testing.T, g *running, _ *service) {
			g.pay(key, ann, "Status: 500").is(t, 500, "run 1")
			g.decide(ops.Decision{Reopen: true})
			g.pay(key, ann).is(t, 200, "run 2")
		}},
		"an operator releases an unknown outcome": {oneRoute(perUser), 2, func(t *testing.T, g *running, _ *service) {
			g.pay(key, ann, "Say: unknown")
			g.payWhenEnded(key, ann).is(t, 409, "outcome-unknown")
			g.decide(ops.Decision{})
			g.pay(key, ann).is(t, 200, "run 2")
		}},
		"an operator reopens an unknown outcome of strict mode": {oneRoute(perUser + ", mode: strict"), 2, func(t *testing.T, g *running, _ *service) {
			g.pay(key, ann, "Say: unknown")
			g.decide(ops.Decision{Reopen: true})
			g.pay(key, ann).is(t, 200, "run 2")
		}},
		"a reconciler frees the key": {oneRoute(perUser + ", reconcile: /reconcile, reconcile-after: 10ms"), 0, func(t *testing.T, g *running, _ *service) {
			g.pay(key, ann, "Say: unknown")
			until(t, func() bool { return g.pay(key, ann).body == "run 2" })
		}},
		"the record is erased": {oneRoute(perUser), 1, func(t *testing.T, g *running, _ *service) {
			g.pay(key, ann).is(t, 200, "run 1")
			require.NoError(t, g.store.DedupErase(t.Context(), g.recordKeys()[0]))
			g.pay(key, ann).is(t, 409, "not-replayable")
		}},
		"a confirmed change of the prefix": {oneRoute(perUser), 3, func(t *testing.T, g *running, s *service) {
			g.pay(key, ann).is(t, 200, "run 1")
			g.reload(s, oneRoute(perUser+", prefix: next"))
			g.reload(s, "confirm-change: ["+g.logged(`confirm-change: \[([\w-]+)`)+"]\n"+oneRoute(perUser+", prefix: next"))
			g.pay(uuid(2), ann).is(t, 200, "run 1")
			g.pay(key, ann).is(t, 200, "run 2")
		}},
		"a service hands its key on to another": {`routes:
  - {upstream: UPSTREAM, path: /pay, scope: 'header:User', prefix: orders}
  - {upstream: UPSTREAM, path: /book, scope: 'header:User', prefix: ledger}`, 2, func(t *testing.T, g *running, _ *service) {
			g.pay(key, ann).is(t, 200, "run 1")
			g.do("POST /book", "amount=1", bob, "Idempotency-Key: "+key).is(t, 200, "run 2")
		}},
		"a protected redirect": {oneRoute(perUser), 2, func(t *testing.T, g *running, _ *service) {
			g.client.CheckRedirect = func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }
			for range 2 {
				g.pay(key, ann, "Status: 308", "Add: Location: /v2/pay").is(t, 308, "run 1")
				g.do("POST /v2/pay", "amount=1", ann, "Idempotency-Key: "+key).is(t, 200, "run 2")
			}
		}},
		"a status path": {oneRoute(perUser + ", status-path: /operations"), 1, func(t *testing.T, g *running, _ *service) {
			g.pay(key, ann).is(t, 200, "run 1")
			g.do("GET /operations/"+key, "", ann, "Idempotency-Key: "+key).is(t, 200, "completed")
			g.do("GET /operations/"+key, "", bob, "Idempotency-Key: "+key).is(t, 404, "no-record")
		}},
		"requests that need no protection": {"routes: [{upstream: UPSTREAM, pass: true}, {upstream: UPSTREAM, path: /pay, scope: shared, optional: true}]", 10,
			func(t *testing.T, g *running, _ *service) {
				for range 2 {
					g.do("POST /login", "").is(t, 200, "")
					g.do("POST /pay", "").is(t, 200, "")
					g.do("GET /pay", "", "Idempotency-Key: "+key).is(t, 200, "")
					g.do("PUT /profile", "", "Idempotency-Key: "+key).is(t, 200, "")
					g.do("POST /typo", "", "Idempotency-Key: "+key, "Status: 404").is(t, 404, "")
				}
			}},
		"the service handles keys itself": {oneRoute("pass: true, watch-retries: false"), 2, func(t *testing.T, g *running, _ *service) {
			g.pay(key).is(t, 200, "run 1")
			g.pay(key).is(t, 200, "run 2")
		}},
		"a webhook comes twice": {oneRoute(github), 2, func(t *testing.T, g *running, _ *service) {
			headers := append(signed(key, "{}"), "Idempotency-Key: "+key)
			g.do("POST /hook", "{}", headers...).is(t, 200, "run 1")
			g.loseRecords()
			g.do("POST /hook", "{}", headers...).is(t, 200, "run 2")
		}},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := obeying(t, func(w http.ResponseWriter, _ *http.Request) { w.Header().Set(outcomeHeader, "nothing-done") })
			g := start(t, s, c.file)
			if c.use(t, g, s); c.runs > 0 {
				require.Equal(t, c.runs, s.runs.Load())
			}
			g.requireNothingMissed()
		})
	}
}

func TestAKeyThatNoRouteProtects(t *testing.T) {
	t.Parallel()
	g := start(t, obeying(t, nil), `routes:
  - {upstream: UPSTREAM, pass: true}
  - {upstream: UPSTREAM, path: /pay, scope: shared, methods: [POST], key-header: PayPal-Request-Id}`)
	key := "Idempotency-Key: " + uuid(1)
	for _, status := range []int{401, 307, 308, 308} {
		g.do("POST /v2/pay", "", key, fmt.Sprint("Status: ", status)).is(t, status, "")
	}
	g.requireNothingMissed()

	g.do("POST /v2/pay", "", key).is(t, 200, "")
	require.Regexp(t, `No route protects this POST.* route=/ method=POST path=/v2/pay see=\S+#unprotected`, g.watchLines()[0])
	g.do("POST /v2/pay", "", "Idempotency-Key: "+uuid(2)).is(t, 200, "")
	g.do("POST /v2/pay", "", key, "Host: other.example").is(t, 200, "")
	g.do("PATCH /v2/pay", "", key).is(t, 200, "")
	g.do("POST /v3/pay", "", key).is(t, 200, "")
	g.do("POST /v4/pay", "", "Idempotency-Key: payout-may").is(t, 200, "")
	g.do("POST /v4/pay", "", "Idempotency-Key: payout-may").is(t, 200, "")
	require.Empty(t, g.missed())
	require.Len(t, g.watchLines(), 3)

	g.do("POST /v2/pay?try=2", "another body", `Idempotency-Key: "`+uuid(1)+`"`, "Status: 303").is(t, 303, "")
	require.Regexp(t, `cause=unprotected route=/ method=POST path=/v2/pay first_time=\S+ second_time=\S+ see=`, g.watchLines()[3])
	for range 2 {
		g.do("PATCH /pay/1", "", "PayPal-Request-Id: "+uuid(3)).is(t, 200, "")
	}
	require.Equal(t, "unprotected /: 2", g.missed())
	for i := range 30 {
		g.do(fmt.Sprint("POST /orders/", i), "", key).is(t, 200, "")
	}
	lines := strings.Join(g.watchLines(), "")
	require.Equal(t, 20, strings.Count(lines, "No route protects"))
	require.NotRegexp(t, "8e03978e|payout-may|shared", lines)
}

func TestTheWatchKnowsTheKeyHeadersOfSDKs(t *testing.T) {
	t.Parallel()
	g := start(t, newService(t, nil), "routes: [{upstream: UPSTREAM, pass: true}, {upstream: UPSTREAM, path: /bills, scope: shared, optional: true}]")
	for i, header := range []string{"Idempotency-Key", "X-Idempotency-Key", "Paypal-Request-Id", "X-Parse-Request-Id"} {
		for _, path := range []string{"/" + header, "/bills", "/bills"} {
			if header != "Idempotency-Key" || path != "/bills" {
				g.do("POST "+path, "", header+": "+uuid(i)).is(t, 201, "")
			}
		}
		require.Regexp(t, `No route protects.* path=/`+header+` .*key_header=`+header+`\n`, strings.Join(g.watchLines(), ""))
	}
	require.Equal(t, "unprotected /bills: 3", g.missed())
	require.Regexp(t, `cause=unprotected route=/bills .*key_header=X-Parse-Request-Id\n`, strings.Join(g.watchLines(), ""))
}

func TestTheIDsOfObjectsDoNotUseUpTheWarningsOfOtherPaths(t *testing.T) {
	t.Parallel()
	g := start(t, newService(t, nil), oneRoute("pass: true"))
	for i := range 25 {
		g.do(fmt.Sprint("POST /classes/Bill/", i), "", "Idempotency-Key: k").is(t, 201, "")
	}
	require.Len(t, g.watchLines(), 20)
	for _, path := range []string{"/", "/functions/pay", strings.Repeat("/deep", 30)} {
		g.do("POST "+path, "", "Idempotency-Key: k").is(t, 201, "")
	}
	require.Len(t, g.watchLines(), 23)
}

func TestAKeyThatItsRouteLetsPass(t *testing.T) {
	t.Parallel()
	g := start(t, newService(t, nil), `routes:
  - {upstream: UPSTREAM, path: /a, scope: shared, methods: [POST]}
  - {upstream: UPSTREAM, path: /b, scope: shared, optional: true, key-from: "body:id"}`)
	for range 2 {
		g.do("PATCH /a", "", "Idempotency-Key: "+uuid(1)).is(t, 201, "")
		g.do("POST /b", "{}", "Idempotency-Key: "+uuid(1), "Content-Type: application/json").is(t, 201, "")
	}
	require.Equal(t, "unprotected /b: 1, unprotected POST /a: 1", g.missed())
	require.Equal(t, 1, strings.Count(strings.Join(g.watchLines(), ""), "No route protects"), "/b has a warning of its own")
}

func TestAnUnprotectedRequestWithoutAnAnswer(t *testing.T) {
	t.Parallel()
	arrived := make(chan struct{}, 1)
	s := newService(t, func(_ http.ResponseWriter, r *http.Request) {
		_, _ = io.Copy(io.Discard, r.Body)
		switch r.Header.Get("Do") {
		case "crash":
			panic(http.ErrAbortHandler)
		case "hang":
			arrived <- struct{}{}
			<-r.Context().Done()
		}
	})
	g := start(t, s, `routes:
  - {upstream: UPSTREAM, path: /pay, pass: true}
  - {upstream: "http://127.0.0.1:`+testserver.FreePort(t)+`", path: /down, pass: true}`)
	for range 2 {
		g.do("POST /down", "", "Idempotency-Key: "+uuid(1)).is(t, 502, "upstream-unreachable")
	}
	g.pay(uuid(1), "Do: crash").is(t, 502, "no-answer")
	g.requireNothingMissed()
	g.pay(uuid(1)).is(t, 200, "")
	require.Equal(t, "unprotected /pay: 1", g.missed())

	impatient, _ := g.open("POST /pay HTTP/1.1\r\nHost: 127.0.0.1\r\nDo: hang\r\nIdempotency-Key: " + uuid(2) + "\r\nContent-Length: 0\r\n\r\n")
	<-arrived
	require.NoError(t, impatient.Close())
	g.logged("outcome=left")
	g.pay(uuid(2)).is(t, 200, "")
	require.Equal(t, "unprotected /pay: 2", g.missed())
}

func TestCredentialsThatWillChangeWarnOnceWithoutAPointer(t *testing.T) {
	t.Parallel()
	token := func(life time.Duration) string {
		claims := fmt.Appendf(nil, `{"name":"annabel","exp":%d}`, time.Now().Add(life).Unix())
		return "Authorization: Bearer eyJhbGciOiJIUzI1NiJ9." + base64.RawURLEncoding.EncodeToString(claims) + ".c2ln"
	}
	g := start(t, obeying(t, nil), `routes:
  - {upstream: UPSTREAM, path: /pay, scope: authorization}
  - {upstream: UPSTREAM, path: /named, scope: 'header:User'}
  - {upstream: UPSTREAM, path: /chosen, scope: authorization, other-credentials: run}
  - {upstream: UPSTREAM, path: /quiet, scope: authorization, watch-retries: false}`)
	g.pay("a", "Authorization: Bearer sk_test_1").is(t, 200, "")
	g.pay("b", token(365*24*time.Hour)).is(t, 200, "")
	g.pay("c", token(time.Hour), "Status: 401").is(t, 401, "")
	g.pay("d", token(time.Hour), "Status: 400").is(t, 400, "")
	g.do("POST /named", "", "Idempotency-Key: e", token(time.Hour), ann).is(t, 200, "")
	g.do("POST /quiet", "", "Idempotency-Key: f", token(time.Hour)).is(t, 200, "")
	g.do("POST /chosen", "", "Idempotency-Key: i", token(time.Hour)).is(t, 200, "")
	g.pay(uuid(1), token(time.Hour)).is(t, 200, "")
	g.pay("j", jwtOf(`"sub":"annabel"`, time.Hour)).is(t, 200, "")
	g.requireNothingMissed()
	var both sync.WaitGroup
	for _, key := range []string{"g", "h"} {
		both.Go(func() { g.pay(key, token(time.Hour)) })
	}
	both.Wait()
	lines := g.watchLines()
	require.Len(t, lines, 1)
	require.Regexp(t, "a JWT that names no user and expires within a day.* route=/pay", lines[0])
	require.NotRegexp(t, "annabel|eyJ|shared", lines[0])
}
