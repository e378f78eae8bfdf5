package broken_test

import (
	"slices"
	"testing"

	"github.com/hapaxkv/hapax/dedup/deduptest"
	"github.com/hapaxkv/hapax/dedup/deduptest/broken"
)

// The store passes every check as long as it has no fault. So each failure in TestFaults is
// caused by the fault.
func TestRightStore(t *testing.T) {
	t.Parallel()
	for _, r := range deduptest.Examine(t.Context(), broken.Fault{}.Harness()) {
		if r.Verdict != deduptest.Passed {
			t.Errorf("%s: %v: %s", r.Check, r.Verdict, r.Detail)
		}
	}
}

// Each fault fails exactly the checks that it names, and each check alone finds some fault.
func TestFaults(t *testing.T) {
	t.Parallel()
	alone := map[string]bool{}
	for _, f := range broken.Faults() {
		if len(f.Trips) == 1 {
			alone[f.Trips[0]] = true
		}
		t.Run(f.Name, func(t *testing.T) {
			t.Parallel()
			failures := deduptest.Conformance(t.Context(), f.Harness())
			var failed []string
			for _, x := range failures {
				failed = append(failed, x.Check)
			}
			if !slices.Equal(failed, f.Trips) {
				t.Errorf("a store that %s fails %q, want %q: %v", f.What, failed, f.Trips, failures)
			}
		})
	}
	for _, c := range deduptest.Checks() {
		if !alone[c.Name] {
			t.Errorf("no fault is found by the check %s alone", c.Name)
		}
	}
}
