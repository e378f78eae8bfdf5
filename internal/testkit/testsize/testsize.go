// Package testsize says which tests run, how large the random and exhaustive ones are, and gives them their seed.
//
// HAPAX_SIZE=full selects the full size. It is a variable of the environment, because go test passes a flag to every
// package, and those without this one would refuse it. A build tag would compile the tests a second time.
package testsize

import (
	"os"
	"testing"
)

// Long reports whether the tests run at their full size.
func Long() bool {
	switch size := os.Getenv("HAPAX_SIZE"); size {
	case "", "full":
		return size == "full"
	default:
		panic("HAPAX_SIZE is " + size + ", but must be full or empty")
	}
}

// Of returns the size for this run.
func Of[T any](short, full T) T {
	if Long() {
		return full
	}
	return short
}

// Slow leaves a test of over two seconds out of `make test`, which passes -short. `make test-slow` finds the test by
// this call, so the call must stand in the test's own function.
func Slow(t *testing.T) {
	t.Helper()
	if testing.Short() {
		t.Skip("make test-slow runs this test")
	}
}

// OnlyLong skips a test that has no short size, or whose result can change without a commit.
func OnlyLong(t *testing.T) {
	t.Helper()
	if !Long() {
		t.Skip("this test runs only with HAPAX_SIZE=full")
	}
}
