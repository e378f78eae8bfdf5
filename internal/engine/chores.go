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
	if c.busy.CompareAndSwap(false, true) {
		e.Snapshots.Go(func() {
			defer c.busy.Store(false)
			step()
		})
	}
}

// Cron continues the mover, the purge, and the check and repair of result files, and starts a snapshot if one is due. The server calls it about
// every 100 ms. While the directory is gone, it only looks for its return.
func (e *Engine) Cron(nowMilli int64) {
	if e.Loading() || e.Err() != nil {
		return
	}
	if e.watchDir(); e.DirGone() {
		return
	}
	e.Snapshots.Saved.Yield(e.Mover.Status().LacksSpace)
	if e.Mover.Moves() {
		e.do(&e.moving, func() { e.Mover.Work(e.Snapshots.Closed) })
	}
	e.do(&e.purging, func() { e.Purge.Step(nowMilli) })
	if e.Store.UsesDisk() {
		e.do(&e.checking, func() {
			e.results.Reopen(nowMilli)
			e.results.CheckSome(nowMilli, e.Snapshots.Rules().CheckEveryMilli)
		})
		e.do(&e.repairing, func() { e.Repair.Step(nowMilli) })
	}
	e.Snapshots.Cron(nowMilli)
}

// notifyEnd lets a waiting PURGE get its reply.
func (e *Engine) notifyEnd() {
	if !e.opts.Inline { // otherwise the caller of Cron may hold a lock that the listeners need
		e.Snapshots.Notify()
	}
}
