package harness

import (
	"reflect"
	"strings"
	"testing"
	"time"

	"github.com/hapaxkv/hapax/internal/testkit/pace"
)

func WantEqual(t *testing.T, want, got any) {
	t.Helper()
	if !reflect.DeepEqual(want, got) {
		t.Fatalf("got %v, want %v", got, want)
	}
}

func WantText(t *testing.T, what, got string, parts ...string) {
	t.Helper()
	for _, part := range parts {
		if !strings.Contains(got, part) {
			t.Errorf("%s lacks %q: %s", what, part, got)
		}
	}
}

// WaitFor waits until the server has done something by itself.
func WaitFor(t *testing.T, happened func() bool, complaint string) {
	t.Helper()
	WaitForWork(t, noSteps, happened, complaint)
}

// WaitForWork is WaitFor for an event that takes many steps. The time limit starts again whenever steps grows.
func WaitForWork(t *testing.T, steps func() int64, happened func() bool, complaint string) {
	t.Helper()
	waitOn(t, nil, steps, happened, complaint)
}

// waitOn is WaitForWork with its time limit on this clock.
func waitOn(t *testing.T, clock *pace.Clock, steps func() int64, happened func() bool, complaint string) {
	t.Helper()
	began, most := time.Now(), steps()
	for moved := timeOn(clock); !happened(); time.Sleep(pollPause(began)) {
		if now := steps(); now > most {
			moved, most = timeOn(clock), now
		} else if timeOn(clock).Sub(moved) > WireTimeout {
			t.Fatal(complaint)
		}
	}
}

// timeOn reads a clock. Nil is the machine's.
func timeOn(clock *pace.Clock) time.Time {
	if clock == nil {
		return time.Now()
	}
	return clock.Now()
}

func noSteps() int64 { return 0 }

// pollPause grows from 1 to 20 ms while a test waits, so that a long wait leaves the processors to other tests.
func pollPause(began time.Time) time.Duration {
	return min(time.Millisecond+time.Since(began)/20, 20*time.Millisecond)
}

// WaitForCount waits until a growing count is large enough.
func WaitForCount(t *testing.T, count func() int64, enough int64, complaint string) {
	t.Helper()
	WaitForWork(t, count, func() bool { return count() >= enough }, complaint)
}
