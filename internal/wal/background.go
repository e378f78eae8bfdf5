package wal

import "github.com/hapaxkv/hapax/internal/wal/journal"

// start starts the background goroutines: one commits when Kick asks for it, one syncs at
// each tick, one prepares segments. They are separate because a slow sync of the ticker
// must not delay a Kick that only needs a write.
func (l *Log) start() {
	l.wantSegment()
	if l.o.Inline {
		return
	}
	l.done.Go(l.commitWhenKicked)
	l.done.Go(l.prepareSegments)
	if l.o.Tick != nil {
		l.done.Go(l.syncEveryTick)
	}
}

// Kick asks the background goroutine to commit everything appended so far, and returns at
// once. The functions of OnDurable are called after that commit. Kicks that arrive during
// a commit share the next one.
func (l *Log) Kick() {
	if l.o.Inline {
		l.commitAndNotify()
		l.prepareOne()
		return
	}
	l.wakeNotifier()
}

// OnDurable registers f. The background goroutine calls it after each of its commits, and
// after the log failed, even if Durable and Synced did not change. f must not block.
func (l *Log) OnDurable(f func()) {
	for {
		old := l.notify.Load()
		var all []func()
		if old != nil {
			all = append(all, *old...)
		}
		all = append(all, f)
		if l.notify.CompareAndSwap(old, &all) {
			return
		}
	}
}

func (l *Log) wakeNotifier() {
	select {
	case l.kick <- struct{}{}:
	default: // a commit is already requested and has not begun
	}
}

func (l *Log) commitWhenKicked() {
	for {
		select {
		case <-l.stop:
			return
		case <-l.kick:
			l.commitAndNotify()
		}
	}
}

func (l *Log) commitAndNotify() {
	// Errors are in Err, which the notified functions check.
	_ = l.Commit(l.Last())
	l.notifyAll()
}

func (l *Log) notifyAll() {
	if all := l.notify.Load(); all != nil {
		for _, f := range *all {
			f()
		}
	}
}

func (l *Log) syncEveryTick() {
	for {
		select {
		case <-l.stop:
			return
		case <-l.o.Tick:
			l.onTick()
		}
	}
}

// onTick syncs for EverySec. Under every policy it also commits records whose appender
// does not wait for them, and tries again to prepare a segment after a failure.
func (l *Log) onTick() {
	before := l.Synced()
	// Errors are in Err; the failure itself has woken all waiting callers.
	_ = l.Commit(l.Last())
	if l.Policy() != journal.Never {
		_ = l.syncWritten()
	}
	if l.Synced() != before {
		l.wakeNotifier()
	}
	if l.o.Inline {
		l.prepareOne()
		return
	}
	l.wantSegment()
}

// Close commits and syncs all appended records, then closes the files. The caller must
// have stopped appending. If the log has failed, Close returns the reason.
func (l *Log) Close() error {
	l.prep.mu.Lock()
	l.prep.stopping = true
	l.prep.idle.Broadcast()
	l.prep.mu.Unlock()
	if !l.becomeLast() {
		return ErrClosed
	}
	close(l.stop)
	l.done.Wait()
	err := l.finish()
	if closed := l.closeFiles(); err == nil {
		err = closed
	}
	return err
}

// becomeLast makes the caller the last leader, so that no commit can follow. It returns
// false if the log was closed before.
func (l *Log) becomeLast() bool {
	l.commitMu.Lock()
	defer l.commitMu.Unlock()
	if l.closed {
		return false
	}
	l.closed = true
	for l.leading {
		l.covered.Wait()
	}
	l.leading = true
	l.covered.Broadcast()
	l.waiting.Broadcast()
	return true
}

// finish writes the remaining records, syncs, and seals the log. With the seal, the next
// start can tell damage from a torn tail in everything written before an orderly stop.
func (l *Log) finish() error {
	b := l.take()
	if err := l.writeBatch(&b); err != nil {
		return err
	}
	if err := l.syncWritten(); err != nil {
		return err
	}
	return l.seal()
}

// seal writes and syncs a control frame that proves that everything before it was synced.
// If the log already ends with a seal, it does nothing.
func (l *Log) seal() error {
	if l.w.sealed {
		return nil
	}
	l.busy.write.Store(max(l.now(), 1))
	err := l.writeControl(controlSeal)
	l.busy.write.Store(0)
	if err != nil {
		return err
	}
	if err := l.syncWritten(); err != nil {
		return err
	}
	l.w.sealed = true
	return nil
}

func (l *Log) closeFiles() error {
	l.CheckPlace() // the last answer, because a closed file cannot be compared
	open := l.place.segments()
	l.closeEnded(open[:len(open)-1])
	err := l.w.live.close()
	if next := l.prep.next; next != nil {
		_ = next.file.Close() // nothing was written to it through this handle
	}
	return err
}
