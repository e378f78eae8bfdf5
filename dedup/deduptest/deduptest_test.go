package deduptest_test

import (
	"context"
	"errors"
	"math/rand/v2"
	"os"
	"os/exec"
	"runtime"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hapaxkv/hapax/dedup"
	"github.com/hapaxkv/hapax/dedup/deduptest"
	"github.com/hapaxkv/hapax/dedup/deduptest/broken"
)

// memory returns a harness for stores in memory, whose clock advances only when the kit waits.
func memory() deduptest.Harness {
	var passed atomic.Int64
	start := time.Now()
	now := func() time.Time { return start.Add(time.Duration(passed.Load())) }
	return deduptest.Harness{
		Open: func(context.Context) (dedup.Store, error) {
			return dedup.NewMemory(dedup.Options{Now: now}), nil
		},
		Lease:     dedup.DefaultLease,
		Retention: dedup.DefaultRetention,
		Wait:      func(d time.Duration) { passed.Add(int64(d)) },
	}
}

func TestMemory(t *testing.T) {
	t.Parallel()
	deduptest.Run(t, memory())
}

// Only the checks for features that Memory does not have are left out.
func TestMemoryLeavesOut(t *testing.T) {
	t.Parallel()
	var out []string
	for _, r := range deduptest.Examine(t.Context(), memory()) {
		switch {
		case r.Verdict == deduptest.LeftOut && r.Detail != "":
			out = append(out, r.Check)
		case r.Verdict != deduptest.Passed:
			t.Errorf("%s: %v: %s", r.Check, r.Verdict, r.Detail)
		}
	}
	want := []string{"durable-claim", "durable-accept", "durable-abandon", "durable-renew", "durable-fence", "failure-claim", "failure-after-claim"}
	if !slices.Equal(out, want) {
		t.Errorf("left out are %q, want %q", out, want)
	}
}

// plain is a store without renewals, fences and remaining times.
type plain struct{ m *dedup.Memory }

func (p plain) Claim(ctx context.Context, key string) (dedup.Claim, error) {
	c, err := p.m.Claim(ctx, key)
	c.Fence, c.Remaining = 0, 0
	return c, err
}

func (p plain) Accept(ctx context.Context, key, token string) error {
	if err := p.m.Accept(ctx, key, token); errors.Is(err, dedup.ErrSettled) {
		return dedup.ErrStale
	} else {
		return err
	}
}

func (p plain) Abandon(ctx context.Context, key, token string) error {
	if err := p.m.Abandon(ctx, key, token); errors.Is(err, dedup.ErrSettled) {
		return dedup.ErrStale
	} else {
		return err
	}
}

// A store with only the required methods passes every check of them. The checks of optional
// features are left out.
func TestPlainStore(t *testing.T) {
	t.Parallel()
	h := memory()
	open := h.Open
	h.Open = func(ctx context.Context) (dedup.Store, error) {
		s, err := open(ctx)
		return plain{s.(*dedup.Memory)}, err
	}
	h.Retention = 0
	var out []string
	for _, r := range deduptest.Examine(t.Context(), h) {
		if r.Verdict == deduptest.Failed {
			t.Errorf("%s: %s", r.Check, r.Detail)
		}
		if r.Verdict == deduptest.LeftOut && !strings.HasPrefix(r.Check, "durable") && !strings.HasPrefix(r.Check, "failure") {
			out = append(out, r.Check)
		}
	}
	want := []string{"lease", "renew", "late-renew", "stale-renew", "renew-takeover-race", "retention", "retention-race", "fence", "fence-after-retention"}
	if !slices.Equal(out, want) {
		t.Errorf("left out are %q, want %q", out, want)
	}
}

// slow is a store that pauses before and after each call.
type slow struct {
	*dedup.Memory
	pause func() time.Duration
}

func (s slow) rest() { time.Sleep(s.pause()) }

func (s slow) Claim(ctx context.Context, key string) (dedup.Claim, error) {
	s.rest()
	defer s.rest()
	return s.Memory.Claim(ctx, key)
}

func (s slow) Accept(ctx context.Context, key, token string) error {
	s.rest()
	defer s.rest()
	return s.Memory.Accept(ctx, key, token)
}

func (s slow) Abandon(ctx context.Context, key, token string) error {
	s.rest()
	defer s.rest()
	return s.Memory.Abandon(ctx, key, token)
}

func (s slow) Renew(ctx context.Context, key, token string) error {
	s.rest()
	defer s.rest()
	return s.Memory.Renew(ctx, key, token)
}

func slowHarness(parallel bool, pause func() time.Duration) deduptest.Harness {
	return deduptest.Harness{
		Open: func(context.Context) (dedup.Store, error) {
			return slow{dedup.NewMemory(dedup.Options{Lease: time.Second, Retention: 4 * time.Second}), pause}, nil
		},
		Lease: time.Second, Retention: 4 * time.Second, Parallel: parallel,
	}
}

// The kit also works with a real clock, one check after the other and all in parallel. In the
// synctest bubble this takes no time.
func TestRealClock(t *testing.T) {
	t.Parallel()
	for _, parallel := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			for _, f := range deduptest.Conformance(t.Context(), slowHarness(parallel, func() time.Duration { return time.Millisecond })) {
				t.Errorf("parallel %v: %v", parallel, f)
			}
		})
	}
}

// Calls of a correct store take a random time, some longer than a lease. A check may then pass
// or be inconclusive, but it must never report a broken rule.
func TestSlowStoreIsNeverWrong(t *testing.T) {
	t.Parallel()
	undecided, decided := 0, 0
	for seed := range uint64(20) {
		synctest.Test(t, func(t *testing.T) {
			r := rand.New(rand.NewPCG(seed, 0))
			draws := make(chan time.Duration)
			ended := make(chan struct{})
			go func() { // a random source that all goroutines can use
				for {
					d := time.Duration(0)
					switch n := r.IntN(1000); {
					case n < 20:
						d = time.Duration(r.Int64N(int64(2 * time.Second)))
					case n < 200:
						d = time.Duration(r.Int64N(int64(20 * time.Millisecond)))
					}
					select {
					case draws <- d:
					case <-ended:
						return
					}
				}
			}()
			defer close(ended)
			for _, r := range deduptest.Examine(t.Context(), slowHarness(false, func() time.Duration { return <-draws })) {
				switch {
				case r.Verdict == deduptest.Failed && strings.HasPrefix(r.Detail, "inconclusive"):
					undecided++
				case r.Verdict == deduptest.Failed:
					t.Errorf("seed %d: %s: %s", seed, r.Check, r.Detail)
				case r.Verdict == deduptest.Passed:
					decided++
				}
			}
		})
	}
	t.Logf("%d checks decided, %d not", decided, undecided)
	if decided == 0 || undecided == 0 {
		t.Errorf("%d checks were decided and %d were not, want some of both", decided, undecided)
	}
}

// If the store is too slow for a check, the check must not pass.
func TestTooSlowIsNoPass(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		h := slowHarness(true, func() time.Duration { return 600 * time.Millisecond })
		for _, r := range deduptest.Examine(t.Context(), h) {
			if r.Check == "in-flight" && (r.Verdict != deduptest.Failed || !strings.HasPrefix(r.Detail, "inconclusive in ")) {
				t.Errorf("in-flight with answers after more than a lease: %v, %q", r.Verdict, r.Detail)
			}
		}
	})
}

func TestHarnessThatCannotBeUsed(t *testing.T) {
	t.Parallel()
	spoil := map[string]func(*deduptest.Harness){
		"no function Open":         func(h *deduptest.Harness) { h.Open = nil },
		"no Lease":                 func(h *deduptest.Harness) { h.Lease = 0 },
		"is shorter than 4 leases": func(h *deduptest.Harness) { h.Retention = 2 * h.Lease },
		"move each other's clock":  func(h *deduptest.Harness) { h.Parallel = true },
	}
	for want, f := range spoil {
		h := memory()
		f(&h)
		got := deduptest.Conformance(t.Context(), h)
		if len(got) != 1 || got[0].Check != "harness" || !strings.Contains(got[0].Detail, want) {
			t.Errorf("got %v, want one failure of the harness: %s", got, want)
		}
	}
}

// If the harness cannot provide a store, the checks fail. They must not pass without checking
// anything.
func TestFailuresOfTheHarness(t *testing.T) {
	t.Parallel()
	refuse := errors.New("no such table")
	all := deduptest.Checks()

	h := broken.Fault{}.Harness()
	h.Open = func(context.Context) (dedup.Store, error) { return nil, refuse }
	if got := deduptest.Conformance(t.Context(), h); len(got) != len(all) || !strings.Contains(got[0].Detail, refuse.Error()) {
		t.Errorf("Open fails: %d of %d checks fail, the first with %v", len(got), len(all), got)
	}
	h.Open = func(context.Context) (dedup.Store, error) { return nil, nil }
	if got := deduptest.Conformance(t.Context(), h); len(got) != len(all) {
		t.Errorf("Open returns nothing: %d of %d checks fail", len(got), len(all))
	}

	h = broken.Fault{}.Harness()
	h.Reopen = func(context.Context, dedup.Store) (dedup.Store, error) { return nil, refuse }
	h.Broken = func(context.Context) (dedup.Store, error) { return nil, refuse }
	for _, f := range deduptest.Conformance(t.Context(), h) {
		if !strings.HasPrefix(f.Check, "durable-") && !strings.HasPrefix(f.Check, "failure-") {
			t.Errorf("Reopen and Broken fail: %v", f)
		}
	}

	ended, cancel := context.WithCancel(t.Context())
	cancel()
	if got := deduptest.Conformance(ended, broken.Fault{}.Harness()); len(got) != len(all) {
		t.Errorf("with an ended context %d of %d checks fail", len(got), len(all))
	}
}

// The functions of a harness may call t.FailNow, on any goroutine.
func TestHarnessThatGivesUp(t *testing.T) {
	t.Parallel()
	h := slowHarness(true, func() time.Duration { return 0 })
	h.Open = func(context.Context) (dedup.Store, error) { runtime.Goexit(); return nil, nil }
	for _, r := range deduptest.Examine(t.Context(), h) {
		if r.Verdict == deduptest.Passed || r.Verdict == deduptest.Failed && !strings.Contains(r.Detail, "FailNow") {
			t.Errorf("%s: %v: %s", r.Check, r.Verdict, r.Detail)
		}
	}
}

// closing calls closed when the store is closed.
type closing struct {
	*dedup.Memory
	closed func() error
}

func (c closing) Close() error { return c.closed() }

func TestStoresAreClosed(t *testing.T) {
	t.Parallel()
	h := memory()
	open := h.Open
	var opened, closed int
	h.Open = func(ctx context.Context) (dedup.Store, error) {
		opened++
		s, err := open(ctx)
		return closing{s.(*dedup.Memory), func() error { closed++; return nil }}, err
	}
	if got := deduptest.Conformance(t.Context(), h); len(got) > 0 || opened != closed || opened == 0 {
		t.Errorf("%d stores opened, %d closed, failures %v", opened, closed, got)
	}
	h.Open = func(ctx context.Context) (dedup.Store, error) {
		s, err := open(ctx)
		return closing{s.(*dedup.Memory), func() error { return errors.New("lost its last page") }}, err
	}
	got := deduptest.Conformance(t.Context(), h)
	if len(got) == 0 || !strings.Contains(got[0].Detail, "lost its last page") {
		t.Errorf("stores that fail to close: %v", got)
	}
}

// inner is the environment variable that makes TestRunBroken run a broken store.
const inner = "HAPAX_DEDUPTEST_INNER"

// If a store is broken, Run fails the subtest of the check that finds it, and no other.
func TestRunFails(t *testing.T) {
	t.Parallel()
	cmd := exec.CommandContext(t.Context(), os.Args[0], "-test.run=^TestRunBroken$", "-test.v")
	cmd.Env = append(os.Environ(), inner+"=1")
	out, err := cmd.CombinedOutput()
	if exit := new(exec.ExitError); !errors.As(err, &exit) {
		t.Fatalf("the broken store's test ended with %v:\n%s", err, out)
	}
	text := string(out)
	if n := strings.Count(text, "    --- FAIL: TestRunBroken/"); n != 1 || !strings.Contains(text, "--- FAIL: TestRunBroken/late-accept") {
		t.Errorf("%d subtests fail, want late-accept alone:\n%s", n, text)
	}
	if !strings.Contains(text, "--- SKIP: TestRunBroken/durable-claim") || !strings.Contains(text, "not durable") {
		t.Errorf("a check that is left out is not skipped with a reason:\n%s", text)
	}
}

func TestRunBroken(t *testing.T) {
	if os.Getenv(inner) == "" {
		t.Skip("it is there to fail; TestRunFails runs it")
	}
	faults := broken.Faults()
	h := faults[slices.IndexFunc(faults, func(f broken.Fault) bool { return f.Name == "refuses a late accept" })].Harness()
	h.Reopen = nil
	deduptest.Run(t, h)
}

// The kit works with the longest retention that a store accepts.
func TestLongRetention(t *testing.T) {
	t.Parallel()
	const years = 100 * 365 * 24 * time.Hour
	var passed atomic.Int64
	start := time.Now()
	now := func() time.Time { return start.Add(time.Duration(passed.Load())) }
	got := deduptest.Conformance(t.Context(), deduptest.Harness{
		Open: func(context.Context) (dedup.Store, error) {
			passed.Store(0)
			return dedup.NewMemory(dedup.Options{Retention: years, Now: now}), nil
		},
		Lease:     dedup.DefaultLease,
		Retention: years,
		Wait:      func(d time.Duration) { passed.Add(int64(d)) },
	})
	for _, f := range got {
		t.Error(f)
	}
}
