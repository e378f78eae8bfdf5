package dedup

import (
	"context"
	"errors"
	"sync/atomic"
	"time"
)

// heldLease is the lease of a claim while its handler runs.
type heldLease struct {
	// ctx is the handler's context. It is the caller's context, but is also cancelled when the
	// lease is lost.
	ctx    context.Context
	cancel context.CancelCauseFunc
	// stop ends the renewals. They continue until the handler returns, even after its context is
	// cancelled or the lease has ended: nobody should take over while the handler runs.
	stop     context.CancelFunc
	length   time.Duration // 0 if it is unknown
	ends     atomic.Pointer[time.Time]
	watchdog *time.Timer // fires when the lease ends; nil if the length of the lease is unknown
	ended    atomic.Bool // the watchdog has fired
	stale    atomic.Pointer[error]
}

// hold starts to watch and renew the lease. The lease began at the time asked or later.
func (e *exchange) hold(asked time.Time) {
	h := new(heldLease)
	e.lease = h
	h.ctx, h.cancel = context.WithCancelCause(e.parent)
	renewing, stop := context.WithCancel(context.WithoutCancel(e.parent))
	h.stop = stop
	lease := e.consumer.Lease
	if l, ok := e.consumer.Store.(Leaser); ok {
		lease = l.Lease()
	}
	if lease <= 0 {
		return
	}
	end := func() {
		h.ended.Store(true)
		h.cancel(ErrLeaseEnded)
	}
	ends := asked.Add(lease)
	h.length = lease
	h.ends.Store(&ends)
	left := time.Until(ends)
	if left <= 0 { // the reply to the claim took too long, so the handler must not run
		end()
		return
	}
	h.watchdog = time.AfterFunc(left, end)
	if r, ok := e.consumer.Store.(Renewer); ok {
		go e.renew(renewing, r, lease, asked)
	}
}

// renew renews the lease whenever a third of it has passed, until the context renewing ends.
// After a failure it tries again sooner.
func (e *exchange) renew(renewing context.Context, r Renewer, lease time.Duration, began time.Time) {
	c := e.consumer
	next := began.Add(lease / 3)
	for {
		select {
		case <-renewing.Done():
			return
		case <-time.After(time.Until(next)):
		}
		sent := time.Now()
		// Near and after the end of the lease, a call that hangs must not use up the owner's turn.
		patience := max(time.Until(*e.lease.ends.Load()), c.settleTimeout()/3)
		attempt, cancel := context.WithTimeout(renewing, min(lease/3, patience))
		err := r.Renew(attempt, e.key, e.claim.Token)
		cancel()
		switch {
		case renewing.Err() != nil:
			return // the handler has returned, so the result no longer matters
		case err == nil:
			c.count(&c.stats.Renewed)
			// Counted from before the call was sent, so that the lease ends here before it ends
			// in the store.
			ends := sent.Add(lease)
			e.lease.ends.Store(&ends)
			e.lease.watchdog.Reset(time.Until(ends))
			next = sent.Add(lease / 3)
		case errors.Is(err, ErrSettled):
			e.lease.watchdog.Stop() // the handler accepted the key in its own transaction
			return
		case errors.Is(err, ErrStale):
			e.lease.stale.Store(&err)
			e.lease.cancel(err)
			return
		default:
			c.count(&c.stats.RenewErrors)
			next = time.Now().Add(e.lease.retryPause())
		}
	}
}

// retryPause is the longest pause after a call that got no answer. After an outage, a store gives
// owners only a short time before others may take over.
func (h *heldLease) retryPause() time.Duration {
	if h.length == 0 {
		return lastPause
	}
	return min(max(h.length/12, time.Millisecond), lastPause)
}

// renewNow renews the lease once, to find out whether the store answers, and whether another claim
// has taken over. If the store cannot renew, it returns nil.
func (e *exchange) renewNow() error {
	r, ok := e.consumer.Store.(Renewer)
	if !ok {
		return nil
	}
	ctx, cancel := e.attemptContext(context.WithoutCancel(e.parent))
	defer cancel()
	err := r.Renew(ctx, e.key, e.claim.Token)
	if errors.Is(err, ErrStale) {
		e.lease.stale.Store(&err)
	}
	return err
}

// taken returns the store's error if the token no longer holds the key, otherwise nil.
func (h *heldLease) taken() error {
	if err := h.stale.Load(); err != nil {
		return *err
	}
	return nil
}

// release ends the renewals and the handler's context. It does not wait for a renewal in
// progress: after the accept or abandon, a renewal changes nothing.
func (h *heldLease) release() {
	h.stop()
	if h.watchdog != nil {
		h.watchdog.Stop()
	}
	h.cancel(nil)
}
