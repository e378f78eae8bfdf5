package operation

import (
	"cmp"
	"context"
	"time"
)

// Keep renews the lease until End. It calls lost when another attempt may run the work: with the
// store's error, or with nil if the time has run out. lost may be called more than once. Another Keep replaces it.
func (o *Operation) Keep(lost func(error)) {
	o.mu.Lock()
	defer o.mu.Unlock()
	renewing := o.lost != nil
	o.lost = lost
	if renewing {
		o.watch()
	} else {
		o.schedule()
	}
}

func (o *Operation) schedule() {
	if at, ok := o.machine.Due(); ok {
		o.renewal = time.AfterFunc(time.Until(at), o.renew)
	}
	o.watch()
}

// watch calls lost, now or when its time comes.
func (o *Operation) watch() {
	if o.lapse != nil {
		o.lapse.Stop()
	}
	switch at, ok := o.machine.SafeUntil(); {
	case o.machine.stale:
		o.lost(o.lastErr)
	case ok && !time.Now().Before(at):
		o.lost(nil)
	case ok:
		lost := o.lost
		o.lapse = time.AfterFunc(time.Until(at), func() { lost(nil) })
	}
}

// renew renews the lease once. It releases the lock during the call, so that End does not wait for a call that hangs.
func (o *Operation) renew() {
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.lost == nil {
		return
	}
	if o.runner.hold() != nil { // work that outlives Close still needs its lease
		defer o.runner.goroutines.Done()
	}
	ctx, cancel := o.contextOf(o.machine.Send(time.Now()))
	defer cancel()
	q, own := cmp.Or(o.record.Via, o.request), o.record
	o.mu.Unlock()
	err := q.Store.Renew(ctx, q, own, q.Lease)
	o.mu.Lock()
	if o.lost != nil {
		now := time.Now()
		o.lastErr, o.hasLapsed = err, o.hasLapsed || o.machine.leaseOver(now)
		o.machine.Receive(now, Reply{Kind: KindOf(err)})
		o.schedule()
		o.wakeLeaseWaiters()
	}
}

// stopRenewing undoes Keep.
func (o *Operation) stopRenewing() {
	o.mu.Lock()
	defer o.mu.Unlock()
	for _, timer := range [...]*time.Timer{o.renewal, o.lapse} {
		if timer != nil {
			timer.Stop()
		}
	}
	o.lost = nil
	o.wakeLeaseWaiters()
}

// Lapsed reports whether the lease is lost, or has been over at any time. A late renewal does not undo that, because a
// reconciler may have fenced this attempt off meanwhile. It makes no call, and is true only between Keep and End.
func (o *Operation) Lapsed() bool {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.lost != nil && (o.hasLapsed || o.machine.leaseOver(time.Now()))
}

// AwaitLease returns at once while the lease is live, and after End. Otherwise it waits until a renewal succeeds. It
// fails if the token is stale, or if ctx or the work ends first.
func (o *Operation) AwaitLease(ctx context.Context) error {
	o.mu.Lock()
	defer o.mu.Unlock()
	for o.lost != nil && o.machine.leaseOver(time.Now()) {
		if o.machine.stale {
			return ErrOwnershipLost
		}
		// The timer does not know that the machine has slept. After a failed renewal, it keeps its pause.
		if o.lastErr == nil && o.renewal.Stop() {
			o.renewal.Reset(0)
		}
		if o.renewed == nil {
			o.renewed = make(chan struct{})
		}
		renewed := o.renewed
		o.mu.Unlock()
		select {
		case <-renewed:
		case <-ctx.Done():
		}
		o.mu.Lock()
		if ctx.Err() != nil || o.lost == nil {
			return cmp.Or(context.Cause(ctx), ErrOwnershipLost)
		}
	}
	return nil
}

func (o *Operation) wakeLeaseWaiters() {
	if o.renewed != nil {
		close(o.renewed)
		o.renewed = nil
	}
}
