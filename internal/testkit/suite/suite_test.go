package main

import (
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// runParts runs targets of testdata/Makefile. The summary has single spaces, and no times.
func runParts(t *testing.T, targets ...string) (before, summary string, ok bool) {
	t.Chdir("testdata")
	var out strings.Builder
	ok = run(&out, "make", targets)
	before, summary, found := strings.Cut(out.String(), "\nSummary")
	require.True(t, found, out.String())
	summary = regexp.MustCompile(` +`).ReplaceAllString(summary, " ")
	return before, regexp.MustCompile(`(?m)( \d\w*s){2}$`).ReplaceAllString(summary, ""), ok
}

func TestSkipsAreExplainedAndFailNothing(t *testing.T) {
	before, summary, ok := runParts(t, "good", "no-node")
	assert.True(t, ok)
	assert.Contains(t, before, "ok  \tgithub.com/hapaxkv/hapax/internal/testkit/suite/testdata/good")
	assert.NotContains(t, before, "noise")
	assert.Equal(t, ` result passed failed skipped time CPU
good ok 2 0 4
no-node skipped 0 0 1

Skipped for other reasons:
 2 only on Linux

Skipped, because this is not installed:
 1 Node 20.12
 2 nginx
To install it all: make test-deps

No test has failed.
`, summary)
}

// More parts fail than run at once, so the last one starts after a failure.
func TestAllPartsRunAfterAFailure(t *testing.T) {
	before, summary, ok := runParts(t, "bad", "dies", "pytest", "half-report", "node")
	assert.False(t, ok)
	for _, cause := range []string{"2 payments", "last words", "undefined: nowhere", "no room"} {
		assert.Contains(t, before, cause)
	}
	assert.Equal(t, ` result passed failed skipped time CPU
bad FAILED 0 3 0
dies FAILED 0 0 0
pytest FAILED 1 2 2
half-report FAILED 0 0 0
node FAILED 2 1 1

Skipped, because this is not installed:
 1 celery
 1 flask
 1 redis-py
To install it all: make test-deps

FAILED:
 bad: internal/testkit/suite/testdata/bad TestCrashes
 bad: internal/testkit/suite/testdata/bad TestFails/inner
 bad: internal/testkit/suite/testdata/broken
 dies: exit status 2
 pytest: test_errs
 pytest: test_fails
 half-report: its report: XML syntax error on line 1: unexpected EOF
 node: inner fails
`, summary)
}

func TestAPartThatFailsWithoutATestFailsTheRun(t *testing.T) {
	_, _, ok := runParts(t, "dies")
	assert.False(t, ok)
}
