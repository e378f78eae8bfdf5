package engine

import "sync/atomic"

// chore is a long background job, such as a purge. Each call of Cron runs one short step of it. The step runs in its own
// goroutine, because it may wait for the disk. busy is true meanwhile, so two steps never overlap.
type chore struct{ busy atomic.Bool }

// do runs one step of c, unless the step before it still runs.
func (e *Engine) do(c *chore, step func()) {
	if e.opts.Inline {
		step()
		return
	}
	e.snap.mu.Lock()
	defer e.snap.mu.Unlock()
	if !e.snap.closed && c.busy.CompareAndSwap(false, true) {
		e.background.Go(func() {
			defer c.busy.Store(false)
			step()
		})
	}
}

// doChores continues the purge and the check of result files.
func (e *Engine) doChores(nowMilli int64) {
	withinMilli, checkMilli := e.purgeWithinMilli(), e.rules().CheckEveryMilli
	e.do(&e.purger.chore, func() { e.stepPurge(nowMilli, withinMilli) })
	if e.Store.UsesDisk() {
		e.do(&e.checking, func() { e.results.CheckSome(nowMilli, checkMilli) })
	}
}

func (e *Engine) rules() CheckpointRules {
	e.snap.mu.Lock()
	defer e.snap.mu.Unlock()
	return e.snap.planner.rules
}

// purgeWithinMilli is 0 for a store that writes no files by itself. A purge would replace the state that its user has saved.
func (e *Engine) purgeWithinMilli() int64 {
	if rules := e.rules(); e.opts.Log || len(rules.Save) > 0 {
		return rules.PurgeWithinMilli
	}
	return 0
}

// notifyEnd calls the functions of OnSnapshotEnd, so that a waiting PURGE gets its reply.
func (e *Engine) notifyEnd() {
	if e.opts.Inline {
		return // the caller of Cron may hold a lock that they need
	}
	e.snap.mu.Lock()
	ends := e.snap.ends
	e.snap.mu.Unlock()
	for _, f := range ends {
		f()
	}
}
