package harness

import (
	"strings"
	"sync"
	"testing"
)

// No correct set-up may make a gateway report a missed retry, or warn of one. So each test fails if a program that it has
// started logs such a line. A count in the metrics needs no check of its own, because a process logs its first ones.

// watchRunbook is in each line of the gateway's watch.
const watchRunbook = "/docs/operating/missed-retries.md"

var expectingWatchWarnings sync.Map // has the names of tests

// ExpectWatchWarnings says that t or its subtests cause a missed retry on purpose, or use a set-up that leads to one.
func ExpectWatchWarnings(t *testing.T) { expectingWatchWarnings.Store(t.Name(), true) }

// WantNoWatchWarning checks the log of a gateway. Server.Cleanup calls it.
func WantNoWatchWarning(t *testing.T, log string) {
	t.Helper()
	for name := t.Name(); name != ""; name = name[:max(0, strings.LastIndexByte(name, '/'))] {
		if _, expected := expectingWatchWarnings.Load(name); expected {
			return
		}
	}
	for line := range strings.Lines(log) {
		if strings.Contains(line, watchRunbook) {
			t.Errorf("the gateway suspects a missed retry. If the test causes that on purpose, call harness.ExpectWatchWarnings:\n%s", line)
			return
		}
	}
}
