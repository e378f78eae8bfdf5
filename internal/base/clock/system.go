package clock

import (
	"sync/atomic"
	"time"
)

// If the difference between wall clock and Go's monotonic clock has changed by more than
// suspicionNano since the last reading, the machine may have been suspended.
const suspicionNano = int64(time.Millisecond)

// system reads both clocks with one time.Now, which needs no system call. Go's monotonic
// clock does not count suspended time. A slower clock does, and is only read if the
// machine may have been suspended.
type system struct {
	start     time.Time
	startSlow int64
	lastDrift atomic.Int64
	suspended atomic.Int64
}

// System returns the machine's clocks.
func System() Source {
	if substitute != nil {
		return substitute
	}
	s := &system{start: time.Now(), startSlow: suspendedClockNano()}
	s.lastDrift.Store(s.start.UnixNano())
	return s
}

// Read implements Source.
func (s *system) Read() (wallNano, monoNano int64) {
	now := time.Now()
	wall, mono := now.UnixNano(), int64(now.Sub(s.start))
	drift := wall - mono
	if last := s.lastDrift.Load(); drift-last > suspicionNano || last-drift > suspicionNano {
		s.lookForSuspend()
		s.lastDrift.Store(drift)
	}
	return wall, mono + s.suspended.Load()
}

// lookForSuspend updates suspended with the slower clock.
func (s *system) lookForSuspend() {
	// Read the slower clock first. If this goroutine pauses between the two readings, the
	// suspended time is too short, and T is late instead of early.
	slow := suspendedClockNano() - s.startSlow
	suspended := slow - int64(time.Since(s.start))
	for {
		old := s.suspended.Load()
		if suspended <= old+suspicionNano || s.suspended.CompareAndSwap(old, suspended) {
			return
		}
	}
}

// NewTicker returns a channel that gets a tick about every period, until stop is called.
// A slow receiver misses ticks; they do not pile up.
func NewTicker(period time.Duration) (ticks <-chan time.Time, stop func()) {
	if substitute != nil {
		return tickerOn(substitute, period)
	}
	t := time.NewTicker(period)
	return t.C, t.Stop
}

// Sleep waits for d, which is more than 0. It returns false if stop is closed before.
func Sleep(d time.Duration, stop <-chan struct{}) bool {
	ticks, stopTicks := NewTicker(d)
	defer stopTicks()
	select {
	case <-ticks:
		return true
	case <-stop:
		return false
	}
}

// In returns the moment after d, for deadlines of sockets.
func In(d time.Duration) time.Time { return time.Now().Add(d) }

// AfterFunc calls f in a goroutine after d, unless the timer is stopped before.
func AfterFunc(d time.Duration, f func()) *time.Timer { return time.AfterFunc(d, f) }
