// Package warning keeps a warning from filling the log. It writes nothing itself, so a warning that is not due costs
// no allocation.
package warning

import "sync/atomic"

// Once remembers that a problem has been logged. Its zero value is ready, and any goroutine may use it.
type Once struct{ raised atomic.Bool }

// Raise notes the problem, and reports whether it is new. Only the caller that gets true logs it.
func (o *Once) Raise() (isNew bool) {
	return !o.Raised() && !o.raised.Swap(true) // requests that only read do not contend for the cache line
}

// Raised reports whether the problem is known.
func (o *Once) Raised() bool { return o.raised.Load() }

// Clear notes that the problem is over, so that the next one is logged again. It reports whether there was one.
func (o *Once) Clear() (wasRaised bool) { return o.raised.Swap(false) }
