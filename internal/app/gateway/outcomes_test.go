package gateway

import (
	"fmt"
	"net/http"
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
	until(t, func() bool { return g.budgets.Operations.Taken() == 2 && other.budgets.Operations.Taken() == 1 })
	release()
	for _, got := range []<-chan answer{first, here, there} {
		(<-got).is(t, 200, "late")
	}
	require.EqualValues(t, 1, s.runs.Load())
}
