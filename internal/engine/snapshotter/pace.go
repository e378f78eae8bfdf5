package snapshotter

import (
	"time"

	"github.com/hapaxkv/hapax/internal/base/clock"
	"github.com/hapaxkv/hapax/internal/base/cpus"
	"github.com/hapaxkv/hapax/internal/engine/cause"
)

// At full speed, a snapshot takes a whole processor and the full speed of the disk from
// the event loops. Worse, the kernel is then likely to interrupt it in the middle of a
// piece, while it holds a shard's lock. A goroutine that sleeps often is rarely
// interrupted. So the snapshot works briefly and then pauses, for longer if there are few
// processors.
const (
	paceWorkNano = int64(250 * time.Microsecond)
	paceRestMost = 10 * time.Millisecond // longest pause, after a step that waited for the disk
	paceRecords  = 256                   // records between two readings of the clock
)

// restFactor returns how much longer a pause is than the work before it.
func restFactor() int64 {
	if cpus.Count() <= 2 {
		return 3
	}
	return 1
}

// pacer makes one goroutine pause. The zero value never does.
type pacer struct {
	clock      *clock.Clock
	restedNano int64
}

// newPacer returns the pacer for work that begins now.
func newPacer(o *Options, why cause.Cause) pacer {
	if o.Inline || why == cause.Shutdown {
		return pacer{}
	}
	return pacer{o.Clock, o.Clock.MonoNano()}
}

// rest sleeps if it is time for a pause, unless hurries returns true.
func (p *pacer) rest(hurries func() bool) {
	if p.clock == nil {
		return
	}
	worked := p.clock.MonoNano() - p.restedNano
	if worked < paceWorkNano {
		return
	}
	if !hurries() {
		time.Sleep(min(time.Duration(worked*restFactor()), paceRestMost))
	}
	p.restedNano = p.clock.MonoNano()
}

// pace does not slow a better compression down while nobody writes, because that is what it has waited for.
func (r *run) pace() {
	r.pacer.rest(func() bool {
		return r.cancelled.Load() || r.pass != nil && r.pass.FallsBehind() || r.cause == cause.Hurried && r.o.Journal.Last() <= r.first
	})
}
