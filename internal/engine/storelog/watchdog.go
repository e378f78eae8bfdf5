package storelog

import (
	"cmp"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hapaxkv/hapax/internal/base/clock"
	"github.com/hapaxkv/hapax/internal/wal"
)

// watchPeriod is how often the watchdog checks. Hanging syncs are noticed with this
// precision.
const watchPeriod = 100 * time.Millisecond

// watchdog reports a write or sync of the log that hangs, and calls fatal if it takes too
// long. It counts only time during which it was itself running. So a machine that was
// suspended during a sync, or a process that was stopped, does not look like a hanging
// disk.
type watchdog struct {
	reportNano, fatalNano atomic.Int64

	logf  func(format string, args ...any)
	fatal func(err error)

	stopping chan struct{} // nil while it does not run
	running  sync.WaitGroup

	sinceNano    int64         // start of the current write or sync, on the log's clock; 0 if there is none
	lookedNano   int64         // time of the last check
	hungNano     int64         // how long it has been hanging, as far as observed
	reportedNano int64         // hungNano at the last report
	extraPause   time.Duration // before the next check, beyond watchPeriod
	gaveUp       bool
}

// SetSyncBounds sets how long one write or sync of the log may take before it is logged, and before Options.Fatal is
// called. 0 switches either off.
func (j *Journal) SetSyncBounds(report, fatal time.Duration) {
	j.watch.reportNano.Store(int64(report))
	j.watch.fatalNano.Store(int64(fatal))
}

func (w *watchdog) start(log *wal.Log, c *clock.Clock) {
	w.stopping = make(chan struct{})
	w.running.Go(func() {
		for clock.Sleep(watchPeriod+w.extraPause, w.stopping) {
			w.look(log.WritingSinceNano(), c.MonoNano())
			w.chooseExtraPause()
		}
	})
}

// chooseExtraPause lets an idle server sleep: a write that has not begun needs some time to reach a bound.
func (w *watchdog) chooseExtraPause() {
	w.extraPause = 0
	if w.sinceNano == 0 {
		const longest = int64(time.Second)
		boundNano := min(cmp.Or(w.reportNano.Load(), longest), cmp.Or(w.fatalNano.Load(), longest), longest)
		w.extraPause = max(time.Duration(boundNano)-3*watchPeriod, 0)
	}
}

func (w *watchdog) stop() {
	if w.stopping != nil {
		close(w.stopping)
		w.running.Wait()
		w.stopping = nil
	}
}

// look checks the write or sync that began at sinceNano; 0 means that there is none.
func (w *watchdog) look(sinceNano, nowNano int64) {
	if sinceNano != w.sinceNano {
		if w.reportedNano > 0 {
			w.logf("The disk answers again, after %d ms", w.hungNano/1e6)
		}
		w.sinceNano, w.hungNano, w.reportedNano = sinceNano, 0, 0
		w.lookedNano = max(sinceNano, w.lookedNano)
	}
	awake := min(nowNano-w.lookedNano, int64(2*watchPeriod+w.extraPause))
	w.lookedNano = nowNano
	if sinceNano == 0 {
		return
	}
	w.hungNano += max(awake, 0)
	if bound := w.fatalNano.Load(); bound > 0 && w.hungNano >= bound && !w.gaveUp {
		w.gaveUp = true
		err := fmt.Errorf("the disk does not answer: a write or sync of the log has been hanging for %d ms, and sync-hang-fatal-ms is %d",
			w.hungNano/1e6, bound/1e6)
		w.logf("%v", err)
		if w.fatal != nil {
			w.fatal(err)
		}
		return
	}
	// Report once, and again each time the duration has doubled.
	if bound := w.reportNano.Load(); bound > 0 && w.hungNano >= max(bound, 2*w.reportedNano) {
		w.reportedNano = w.hungNano
		w.logf("The disk does not answer: a write or sync of the log has been hanging for %d ms, and replies that depend on it wait",
			w.hungNano/1e6)
	}
}
