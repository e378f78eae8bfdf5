package probe

import (
	"cmp"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hapaxkv/hapax/httpidem"
	"github.com/hapaxkv/hapax/internal/clientkit/httpop"
	"github.com/hapaxkv/hapax/internal/testkit/testserver"
)

// shop makes payments, and counts them and the requests.
type shop struct {
	effects, requests atomic.Int64
	constant          bool              // all payments get the same response
	pipes             *testserver.Pipes // nil: it listens on a socket
}

func (s *shop) pay() string {
	n := s.effects.Add(1)
	time.Sleep(30 * time.Millisecond) // the work: requests at once overlap, and a client can leave
	if s.constant {
		n = 0
	}
	return fmt.Sprintf(`{"id":%d}`, n)
}

func (s *shop) ServeHTTP(w http.ResponseWriter, _ *http.Request) { io.WriteString(w, s.pay()) }

// inBubble runs a subtest with a shop that has no sockets. So requests at once always overlap, and waiting takes no time.
func inBubble(t *testing.T, name string, test func(*testing.T, *shop)) {
	t.Run(name, func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) { test(t, &shop{pipes: testserver.NewPipes()}) })
	})
}

// serve returns a Config with all checks for h.
func (s *shop) serve(t *testing.T, h http.Handler, counted bool) Config {
	counting := http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/count" {
			fmt.Fprintln(w, s.effects.Load())
			return
		}
		s.requests.Add(1)
		h.ServeHTTP(w, r)
	})
	server := &httptest.Server{Listener: s.pipes, Config: &http.Server{Handler: counting}}
	if s.pipes == nil {
		server = httptest.NewUnstartedServer(counting)
	}
	server.Start()
	t.Cleanup(server.Close)
	c := Config{
		Method: "POST", Profile: "ietf", KeyHeader: "Idempotency-Key", Parallel: 5, Timeout: time.Minute,
		Header: http.Header{"Account": {"alice"}}, OtherCaller: http.Header{"Account": {"bob"}},
		Body: []byte(`{"amount":1}`), OtherBody: []byte(`{"amount":2}`),
	}
	if s.pipes != nil {
		c.dialPlain, server.URL = s.pipes.Dial, "http://127.0.0.1"
	}
	c.URL, _ = ParseURL(server.URL + "/payments")
	if counted {
		c.CountURL, _ = ParseURL(server.URL + "/count")
	}
	return c
}

// probe returns the names of the checks by verdict.
func (s *shop) probe(t *testing.T, c Config) map[Verdict][]string {
	t.Helper()
	names := map[Verdict][]string{}
	err := cmp.Or(c.Validate(), Run(t.Context(), c, func(r Result) {
		t.Log(r)
		names[r.Verdict] = append(names[r.Verdict], r.Check)
	}))
	if most, _ := c.Plan(); s.requests.Load() > int64(most) {
		t.Errorf("%d requests were sent, and %d announced", s.requests.Load(), most)
	}
	if err != nil {
		t.Fatal(err)
	}
	return names
}

func protect(t *testing.T, b httpidem.Backend, profile string, h http.Handler) http.Handler {
	once, err := httpidem.New(b, httpidem.Config{
		Profile: httpidem.Profile(profile),
		Scope:   func(r *http.Request) (string, error) { return r.Header.Get("Account"), nil },
	})
	if err != nil {
		t.Fatal(err)
	}
	return once(h)
}

func TestHttpidemPasses(t *testing.T) {
	modes := map[string]func() httpidem.Backend{"strict": httpidem.Memory, "hold": httpidem.MemoryHold, "lease": httpidem.MemoryLease}
	for mode, backend := range modes {
		for profile := range profiles {
			inBubble(t, mode+"/"+profile, func(t *testing.T, s *shop) {
				c := s.serve(t, protect(t, backend(), profile, s), true)
				c.Profile, c.QuoteKey = profile, profile == "ietf"
				got := s.probe(t, c)
				if got[Fails] != nil || got[Unknown] != nil || len(got[Holds]) < len(checks)-1 {
					t.Errorf("verdicts: %v", got)
				}
				if _, want := c.Plan(); s.effects.Load() != int64(want) {
					t.Errorf("%d operations ran, and %d were announced", s.effects.Load(), want)
				}
			})
		}
	}
}

func TestAnotherProfileFails(t *testing.T) {
	inBubble(t, "stripe", func(t *testing.T, s *shop) {
		got := s.probe(t, s.serve(t, protect(t, httpidem.MemoryHold(), "stripe", s), true))[Fails]
		if want := []string{"replay-header", "other-body", "no-key"}; !slices.Equal(got, want) {
			t.Errorf("failed: %v, want %v", got, want)
		}
	})
}

// flawed is a service that is correct but for one flaw.
type flawed struct {
	*shop
	flaw    string
	mu      sync.Mutex
	records map[string]*record

	untilConflict atomic.Int64 // counts repeats down to the one that gets 409
}

type record struct{ request, response string }

func (f *flawed) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	body, _ := io.ReadAll(r.Body)
	key, caller := r.Header.Get("Idempotency-Key"), r.Header.Get("Account")
	switch {
	case f.flaw == "ignores keys", key == "" && f.flaw == "needs no key":
		io.WriteString(w, f.pay())
		return
	case key == "":
		w.WriteHeader(http.StatusBadRequest)
		return
	case f.flaw == "callers share keys":
		caller = ""
	case f.flaw == "takes the body for the key":
		key = string(body)
	}
	id := caller + " " + key
	known, ok := f.claim(id, string(body))
	switch {
	case !ok:
		f.run(w, r, id, string(body))
	case known.request != string(body) && f.flaw != "ignores the body":
		if f.flaw == "forgets after a conflict" {
			f.store(id, nil)
		}
		w.WriteHeader(http.StatusUnprocessableEntity)
	case known.response == "" && f.flaw == "crashes on a running key":
		w.WriteHeader(http.StatusInternalServerError)
	case known.response == "", f.untilConflict.Add(-1) == 0:
		w.WriteHeader(http.StatusConflict)
	default:
		f.replay(w, known)
	}
}

func (f *flawed) claim(id, body string) (record, bool) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if known := f.records[id]; known != nil {
		return *known, true
	}
	if f.flaw != "takes no lock" {
		f.records[id] = &record{request: body}
	}
	return record{}, false
}

func (f *flawed) store(id string, r *record) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.records[id] = r
}

func (f *flawed) run(w http.ResponseWriter, r *http.Request, id, body string) {
	response := f.pay()
	switch left := r.Context().Err() != nil; {
	case left && f.flaw == "releases when the client leaves":
		f.store(id, nil)
	case left && f.flaw == "stays locked when the client leaves":
	case left && f.flaw == "stores the cancellation":
		f.store(id, &record{body, "canceled"})
	case left && f.flaw == "none, but the left request ends after the first replay":
		f.untilConflict.Store(2)
		f.store(id, &record{body, response})
	default:
		f.store(id, &record{body, response})
	}
	w.Header().Set("Location", "/payments/1")
	io.WriteString(w, response)
}

func (f *flawed) replay(w http.ResponseWriter, known record) {
	if f.flaw != "marks no replay" {
		w.Header().Set("Idempotency-Replayed", "true")
	}
	if f.flaw != "loses a header" {
		w.Header().Set("Location", "/payments/1")
	}
	switch {
	case f.flaw == "runs and then replays":
		f.pay()
	case f.flaw == "loses the status":
		w.WriteHeader(http.StatusAccepted)
	case known.response == "canceled":
		w.WriteHeader(http.StatusInternalServerError)
	}
	io.WriteString(w, strings.Replace(known.response, ":", ": ", 1)) // as from a JSON column
}

func TestBrokenServicesFail(t *testing.T) {
	for _, tc := range []struct {
		flaw, check string
		alone       bool // no other check fails
		needsCount  bool
	}{
		{flaw: "none", alone: true},
		{flaw: "none, but the left request ends after the first replay", alone: true},
		{flaw: "ignores keys", check: "repeat"},
		{flaw: "takes the body for the key", check: "new-key"},
		{flaw: "runs and then replays", check: "repeat", needsCount: true},
		{flaw: "loses the status", check: "repeat"},
		{flaw: "loses a header", check: "repeat"},
		{flaw: "marks no replay", check: "replay-header", alone: true},
		{flaw: "takes no lock", check: "concurrent"},
		{flaw: "crashes on a running key", check: "concurrent"},
		{flaw: "ignores the body", check: "other-body", alone: true},
		{flaw: "forgets after a conflict", check: "other-body"},
		{flaw: "callers share keys", check: "other-caller", alone: true},
		{flaw: "needs no key", check: "no-key", alone: true},
		{flaw: "releases when the client leaves", check: "client-leaves", alone: true, needsCount: true},
		{flaw: "stays locked when the client leaves", check: "client-leaves", alone: true},
		{flaw: "stores the cancellation", check: "client-leaves", alone: true},
	} {
		for _, counted := range []bool{true, false} {
			if tc.needsCount && !counted {
				continue
			}
			inBubble(t, fmt.Sprintf("%s/counted=%v", tc.flaw, counted), func(t *testing.T, s *shop) {
				got := s.probe(t, s.serve(t, &flawed{shop: s, flaw: tc.flaw, records: map[string]*record{}}, counted))[Fails]
				if want := strings.Fields(tc.check); tc.alone && !slices.Equal(got, want) || !tc.alone && !slices.Contains(got, tc.check) {
					t.Errorf("failed: %v, want %v", got, want)
				}
			})
		}
	}
}

func TestEqualResponsesProveNothing(t *testing.T) {
	inBubble(t, "without a count", func(t *testing.T, s *shop) {
		s.constant = true
		got := s.probe(t, s.serve(t, s, false))
		if want := []string{"new-key", "repeat", "concurrent", "other-caller", "client-leaves"}; !slices.Equal(got[Unknown], want) {
			t.Errorf("unknown: %v, want %v", got[Unknown], want)
		}
	})
	inBubble(t, "with a count", func(t *testing.T, s *shop) {
		s.constant = true
		if got := s.probe(t, s.serve(t, s, true)); !slices.Contains(got[Fails], "repeat") || got[Unknown] != nil {
			t.Errorf("verdicts: %v", got)
		}
	})
}

func TestInProgressHasTheFormOfTheProfile(t *testing.T) {
	const body = `{"code":"idempotency_in_flight"}`
	later := http.Header{"Retry-After": {"1"}}
	for _, tc := range []struct {
		header http.Header
		body   string
		want   Verdict
	}{{later, body, Holds}, {nil, body, Fails}, {later, `{"code":{}}`, Fails}, {later, "busy", Fails}} {
		p := &prober{profile: profiles["acp"], busy: &response{status: 409, header: tc.header, body: []byte(tc.body)}}
		if got, detail := judge(p.checkInProgress(t.Context())); got != tc.want {
			t.Errorf("%v: %s, %s", tc, got, detail)
		}
	}
}

func TestTheFirstRequestMustSucceed(t *testing.T) {
	for want, h := range map[string]http.HandlerFunc{
		"follows no redirect": func(w http.ResponseWriter, r *http.Request) {
			http.Redirect(w, r, "/new", http.StatusTemporaryRedirect)
		},
		"got 401 who":        func(w http.ResponseWriter, _ *http.Request) { http.Error(w, "who", http.StatusUnauthorized) },
		"no whole response":  func(http.ResponseWriter, *http.Request) { panic(http.ErrAbortHandler) },
		"8 MiB or more":      func(w http.ResponseWriter, _ *http.Request) { w.Write(make([]byte, maxResponseBytes)) },
		"count did not grow": func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusEarlyHints) },
	} {
		s := &shop{}
		err := Run(t.Context(), s.serve(t, h, true), func(r Result) { t.Errorf("%s: %v", want, r) })
		if err == nil || !strings.Contains(err.Error(), want) || s.requests.Load() != 1 {
			t.Errorf("%v after %d requests, want %q after one", err, s.requests.Load(), want)
		}
	}
}

func TestARateLimitIsNoFailure(t *testing.T) {
	s := &shop{}
	got := s.probe(t, s.serve(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if s.requests.Load() > 1 {
			w.WriteHeader(http.StatusTooManyRequests)
			return
		}
		s.ServeHTTP(w, r)
	}), true))
	if got[Fails] != nil || got[Holds] != nil {
		t.Errorf("verdicts: %v", got)
	}
}

func TestCredentialsGoToNoOtherHost(t *testing.T) {
	s, counter := &shop{}, &shop{}
	c := s.serve(t, s, false)
	c.CountURL = counter.serve(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Header.Get("Account") != "" {
			t.Error("the count got the caller's header")
		}
		fmt.Fprint(w, s.effects.Load())
	}), false).URL
	if err := (&prober{Config: c}).begin(t.Context()); err != nil || counter.requests.Load() != 2 {
		t.Errorf("%v after %d requests for the count", err, counter.requests.Load())
	}
}

func TestTheGatewayMayRefuseOtherCredentials(t *testing.T) {
	for name, want := range map[string]Verdict{"and nothing runs": Holds, "but it has run": Fails} {
		inBubble(t, name, func(t *testing.T, s *shop) {
			protected := protect(t, httpidem.MemoryHold(), "ietf", s)
			got := s.probe(t, s.serve(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
				if r.Header.Get("Account") != "bob" {
					protected.ServeHTTP(w, r)
					return
				}
				if want == Fails {
					s.effects.Add(1)
				}
				refusal := httpop.IETF.Render(httpop.OtherCredentials)
				w.WriteHeader(refusal.Status)
				w.Write(refusal.Body)
			}), true))
			if !slices.Contains(got[want], "other-caller") {
				t.Errorf("verdicts: %v", got)
			}
		})
	}
}
