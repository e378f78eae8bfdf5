// Package testsize says how large the random and exhaustive tests are, and gives them their seed.
// They run short, except with the build tag release.
package testsize

// Long reports whether the tests run at their full size.
func Long() bool { return long }

// Of returns the size for this run.
func Of[T any](short, full T) T {
	if Long() {
		return full
	}
	return short
}
