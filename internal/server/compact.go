package server

import (
	"sync/atomic"
	"time"

	"github.com/hapaxkv/hapax/internal/command"
	"github.com/hapaxkv/hapax/internal/engine"
	"github.com/hapaxkv/hapax/internal/session"
	"github.com/hapaxkv/hapax/internal/shard"
)

// compactor compacts memory between ticks, in short slices with pauses. A request waits
// for a slice no longer than for a few other requests. Only the goroutine that runs the
// tick uses the fields that are not atomic.
type compactor struct {
	eng *engine.Engine

	running   bool
	purging   bool  // after MEMORY PURGE, or near the limit of the process: this round compacts whatever it can
	share     int64 // present share, in percent of one processor
	restMilli int64 // T before which no round begins
	tickMilli int64 // T of the next complete tick
	beganNano int64

	cooling    atomic.Bool                      // a goroutine returns pages to the system
	purge      atomic.Bool                      // MEMORY PURGE was requested
	shown      atomic.Int64                     // share while running, for INFO
	totalNano  atomic.Int64                     // total time of the finished rounds
	roundStart atomic.Int64                     // beganNano of the present round, 0 for none
	counted    atomic.Pointer[shard.Compaction] // the counters at the last CONFIG RESETSTAT
}

const (
	compactCost      = 2500 // of one step under a shard's lock: about 25 µs
	compactSliceNano = 100 * int64(time.Microsecond)
	compactMaxSteps  = 64   // per slice, in case the clock stands still
	compactRestMilli = 1000 // pause after a round that found nothing to move
)

// startDue begins a compaction round if enough memory is wasted. Each complete tick
// calls it.
func (c *compactor) startDue(ex *session.Executor) {
	r := &ex.Tunables().Compaction
	waste, live := c.eng.Store.Waste()
	urgent := r.UrgentBytes > 0 && waste+live > r.UrgentBytes && waste >= r.IgnoreBytes
	// New records will soon reuse the pages that the mover frees. But an import fills one shard after the other.
	o := c.eng.Store.Ownership()
	c.eng.Store.KeepPages(!urgent && c.eng.Mover.Status().Hurries && (o == nil || o.State.Import == nil))
	c.coolMemory(false)
	if urgent && r.Enabled && ex.NowMilli() >= c.restMilli {
		c.purging = true // also a round that is running
	}
	if c.running {
		return
	}
	if c.purge.CompareAndSwap(true, false) || c.purging {
		c.purging = true
	} else if !r.Enabled && !c.eng.Store.Compacting() || ex.NowMilli() < c.restMilli ||
		waste < max(r.IgnoreBytes, 1) || waste*100 < live*int64(r.LowerPercent) {
		return
	}
	c.running = true
	c.beganNano = c.eng.Clock.MonoNano()
	c.roundStart.Store(max(c.beganNano, 1))
}

// coolMemory returns unused pages to the system. It does so in a goroutine, because the
// system call can take a millisecond.
func (c *compactor) coolMemory(all bool) {
	store := c.eng.Store
	if !all && !store.CanReleasePages() || !c.cooling.CompareAndSwap(false, true) {
		return
	}
	go func() {
		defer c.cooling.Store(false)
		for store.ReleasePages(all) {
		}
	}()
}

// shareFor returns the percentage of a processor for this much waste: between MinShare
// and MaxShare.
func shareFor(r *session.CompactionRules, waste, live int64) int64 {
	lowest, most := int64(max(r.MinShare, 1)), int64(max(r.MaxShare, r.MinShare, 1))
	above := waste*100/max(live, 1) - int64(r.LowerPercent)
	span := int64(max(r.UpperPercent-r.LowerPercent, 1))
	return lowest + (most-lowest)*min(max(above, 0), span)/span
}

// run runs one slice of a compaction round. It returns the milliseconds until the
// next slice, 0 if there is none.
func (c *compactor) run(ex *session.Executor) int {
	r := &ex.Tunables().Compaction
	if !c.running {
		return 0
	}
	store := c.eng.Store
	waste, live := store.Waste()
	c.share = min(shareFor(r, waste, live), 99)
	if c.purging {
		c.share = int64(max(r.MaxShare, 1))
	}
	c.shown.Store(c.share)
	o := shard.CompactOptions{MinWastePercent: (r.LowerPercent + 1) / 2, Purge: c.purging}
	if c.purging {
		o.MinWastePercent = 0
	}
	// A pause takes at least a millisecond, so a larger share needs longer slices.
	slice := max(compactSliceNano, int64(time.Millisecond)*c.share/(100-c.share))
	began := c.eng.Clock.MonoNano()
	for range compactMaxSteps {
		if !r.Enabled && !c.purging && !store.Compacting() {
			c.end(ex, false)
			return 0
		}
		wrapped, found := store.CompactStep(compactCost, o)
		if wrapped {
			c.end(ex, found)
			return 0
		}
		if c.eng.Clock.MonoNano()-began >= slice {
			break
		}
	}
	pause := slice * (100 - c.share) / c.share
	return max(int((pause+int64(time.Millisecond)-1)/int64(time.Millisecond)), 1)
}

func (c *compactor) end(ex *session.Executor, found bool) {
	c.coolMemory(c.purging)
	c.running, c.purging = false, false
	c.shown.Store(0)
	c.roundStart.Store(0)
	c.totalNano.Add(c.eng.Clock.MonoNano() - c.beganNano)
	if !found {
		c.restMilli = ex.NowMilli() + compactRestMilli
	}
}

// reset makes INFO count from now on.
func (c *compactor) reset() {
	so := c.eng.Store.Compaction()
	c.counted.Store(&so)
	c.totalNano.Store(0)
}

func (c *compactor) addStats(st *command.CompactionStats) {
	n := c.eng.Store.Compaction()
	var before shard.Compaction
	if p := c.counted.Load(); p != nil {
		before = *p
	}
	st.Share = c.shown.Load()
	st.Moved, st.Stayed = n.Moved-before.Moved, n.Stayed-before.Stayed
	st.KeysMoved, st.KeysPassed = n.KeysMoved-before.KeysMoved, n.KeysPassed-before.KeysPassed
	st.TotalMilli = c.totalNano.Load() / int64(time.Millisecond)
	if began := c.roundStart.Load(); began != 0 {
		st.RoundMilli = (c.eng.Clock.MonoNano() - began) / int64(time.Millisecond)
	}
}
