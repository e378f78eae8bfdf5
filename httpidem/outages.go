package httpidem

import (
	"errors"
	"sync"
	"time"
)

// outages notes when the server does not answer. The server gives owners a grace period after its own
// outages, but it cannot see a broken network. So an instance that has seen one takes nothing over
// until the owners have had their turn.
type outages struct {
	mu       sync.Mutex
	failed   bool      // a call has failed since answered
	answered time.Time // the last answer
	graceEnd time.Time
}

// note takes the result of a call.
func (o *outages) note(err error, lease time.Duration) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if err != nil && !errors.Is(err, ErrOwnershipLost) && !foreignRecord(err) {
		o.failed = true
		return
	}
	// A living owner has two thirds of its lease left, so shorter outages need no grace. Otherwise
	// a network that fails now and then would keep the operations of dead owners for ever.
	now := time.Now()
	if silence := now.Sub(o.answered); o.failed && silence > lease/2 {
		if end := now.Add(min(2*silence, 2*oneTry)); end.After(o.graceEnd) {
			o.graceEnd = end
		}
	}
	o.failed, o.answered = false, now
}

// inGrace reports whether owners may still be waiting for their turn.
func (o *outages) inGrace() bool {
	o.mu.Lock()
	defer o.mu.Unlock()
	return time.Now().Before(o.graceEnd)
}
