// Package throttle makes background work pause.
//
// At full speed, such work takes a whole processor and the full speed of the disk from the event loops. Worse, the kernel is
// then likely to interrupt it while it holds a shard's lock. A goroutine that sleeps often is rarely interrupted. So it works
// briefly and then pauses, for longer if there are few processors.
package throttle

import (
	"time"

	"github.com/hapaxkv/hapax/internal/base/clock"
	"github.com/hapaxkv/hapax/internal/base/cpus"
)

const (
	workNano = int64(250 * time.Microsecond)
	mostRest = 10 * time.Millisecond // after a step that waited for the disk

	stormFactor = 5 // see Yielding
)

// RestFactor returns how much longer a pause is than the work before it.
func RestFactor() int64 {
	if cpus.Count() <= 2 {
		return 3
	}
	return 1
}

// Throttle makes one goroutine pause. The zero value never does.
type Throttle struct {
	clock      *clock.Clock
	restedNano int64
	storm      func() bool
}

// New returns the throttle for work that begins now.
func New(c *clock.Clock) Throttle { return Throttle{clock: c, restedNano: c.MonoNano()} }

// Yielding returns the throttle for work that nobody waits for. Its pauses are longer while storm returns true.
func (t Throttle) Yielding(storm func() bool) Throttle {
	t.storm = storm
	return t
}

// Rest sleeps if it is time for a pause, unless hurries returns true.
func (t *Throttle) Rest(hurries func() bool) {
	if t.clock == nil {
		return
	}
	worked := t.clock.MonoNano() - t.restedNano
	if worked < workNano {
		return
	}
	if !hurries() {
		time.Sleep(t.pause(worked))
	}
	t.restedNano = t.clock.MonoNano()
}

func (t *Throttle) pause(workedNano int64) time.Duration {
	pause := min(time.Duration(workedNano*RestFactor()), mostRest)
	if t.storm != nil && t.storm() {
		return stormFactor * pause
	}
	return pause
}
