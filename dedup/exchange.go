package dedup

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/hapaxkv/hapax/audit"
)

// exchange handles one claimed message, until the claim is accepted, abandoned or lost.
type exchange struct {
	consumer *Consumer
	key      string
	claim    Claim
	record   *audit.Record
	parent   context.Context // the caller's context
	lease    *heldLease      // nil unless the claim was granted

	unaudited bool // the audit failed while the store was away too
	later     bool // acceptLater has the message
}

// begin claims the key and holds its lease. Otherwise it returns the result of Handle, and the
// key is no longer busy.
func (e *exchange) begin(busy *busyKey) (outcome Outcome, err error) {
	c := e.consumer
	defer func() {
		if busy.lease = e.lease; e.lease == nil {
			c.busy.leave(e.key)
		}
		close(busy.answered)
	}()
	asked := time.Now() // the lease may have begun at any time after this
	claim, err := c.Store.Claim(e.parent, e.key)
	switch {
	case err != nil:
		c.count(&c.stats.ClaimErrors)
		return OutcomeUnclaimed, fmt.Errorf("dedup: the handler did not run, because the claim failed: %w", err)
	case claim.State == Duplicate:
		c.count(&c.stats.Duplicates)
		return OutcomeDuplicate, nil
	case claim.State == InFlight:
		c.count(&c.stats.InFlight)
		return OutcomeInFlight, &InFlightError{Remaining: claim.Remaining}
	case claim.State != Claimed || claim.Token == "":
		c.count(&c.stats.ClaimErrors)
		return OutcomeUnclaimed, fmt.Errorf("dedup: the handler did not run, because the store answered %v with a token of %d bytes", claim.State, len(claim.Token))
	}
	c.count(&c.stats.Claimed)
	e.claim, e.record.Fence = claim, claim.Fence
	e.hold(asked)
	return outcome, nil
}

// run runs the handler, writes the audit record, and accepts or abandons the claim.
func (e *exchange) run(fn Handler) (outcome Outcome, err error) {
	finishing := false
	defer func() {
		// The handler or the sink panicked or called runtime.Goexit. There is no recover, so
		// that the panic keeps its stack.
		if !finishing {
			e.lease.release()
			e.consumer.count(&e.consumer.stats.Panics)
			outcome, _ := e.abandon(nil)
			e.consumer.countOutcome(outcome)
		}
	}()
	failed := context.Cause(e.lease.ctx) // if the context has ended, the handler does not run
	if failed == nil {
		failed = fn(context.WithValue(e.lease.ctx, recordKey{}, e.record), e.claim)
	}
	if failed == nil {
		failed = e.audit()
		// Sink and store are often in one database. Its outage is no reason to run the handler again.
		e.unaudited = failed != nil && unanswered(e.renewNow())
	}
	finishing = true
	e.lease.release()
	switch {
	case e.unaudited:
		e.acceptLater()
		outcome, err = OutcomeUncertain, fmt.Errorf("dedup: the message is not accepted yet, because the store is away too: %w", failed)
	case failed != nil:
		outcome, err = e.abandon(failed)
	default:
		outcome, err = e.accept()
	}
	e.consumer.countOutcome(outcome)
	return outcome, err
}

// audit writes the record. It writes nothing if another claim has taken over: then the new
// holder writes the record.
func (e *exchange) audit() error {
	sink := e.consumer.Audit
	if sink == nil {
		return nil
	}
	if e.lease.ended.Load() && e.lease.taken() == nil {
		_ = e.renewNow() // to learn whether another claim has taken over
	}
	if e.lease.taken() != nil {
		return nil
	}
	complete(e.record, e.key, e.claim.Fence) // again, because the handler may have replaced the record's fields
	ctx, cancel := e.finishContext()
	defer cancel()
	err := sink.Record(ctx, e.record)
	if err == nil {
		return nil
	}
	e.consumer.count(&e.consumer.stats.AuditErrors)
	if sink.Durability() == audit.BestEffort {
		e.consumer.log().ErrorContext(ctx, "dedup: the audit record of a message is lost",
			"key", e.key, "record_id", e.record.ID, "error", err)
		return nil
	}
	return fmt.Errorf("dedup: audit: %w", err)
}

// accept accepts the key after the handler and the audit have succeeded.
func (e *exchange) accept() (Outcome, error) {
	if err := e.lease.taken(); err != nil {
		return OutcomeLost, fmt.Errorf("dedup: the claim was lost while its handler ran: %w", err)
	}
	_, err := e.retry(e.consumer.Store.Accept)
	switch {
	case err == nil, errors.Is(err, ErrSettled):
		// Only this exchange knows the token. So either the reply to an earlier attempt was
		// lost, or the handler accepted the key in its own transaction.
		return OutcomeAccepted, nil
	case errors.Is(err, ErrStale):
		return OutcomeLost, fmt.Errorf("dedup: the claim was lost before it was accepted: %w", err)
	}
	e.acceptLater()
	return OutcomeUncertain, fmt.Errorf("dedup: it is unknown whether the message was accepted: %w", err)
}

// abandon releases the key after a failure. failed is the reason, which it returns.
func (e *exchange) abandon(failed error) (Outcome, error) {
	if err := e.lease.taken(); err != nil {
		return OutcomeLost, errors.Join(failed, err)
	}
	uncertain, err := e.retry(e.consumer.Store.Abandon)
	switch {
	case err == nil:
		return OutcomeAbandoned, failed
	case errors.Is(err, ErrSettled):
		return OutcomeAccepted, failed // the handler accepted the key in its own transaction
	case errors.Is(err, ErrStale) && uncertain:
		return OutcomeAbandoned, failed // an earlier attempt abandoned it and its reply was lost, or another claim has taken over
	case errors.Is(err, ErrStale):
		return OutcomeLost, errors.Join(failed, err)
	}
	return OutcomeUncertain, errors.Join(failed, fmt.Errorf("dedup: abandon: %w", err))
}

// The pauses between attempts to reach the store.
const (
	firstPause = 50 * time.Millisecond
	lastPause  = time.Second
)

// retry calls do until the store gives a definite answer. This is safe because a repeat with
// the same token has the same effect. uncertain means that an earlier attempt got no definite
// answer.
func (e *exchange) retry(do func(ctx context.Context, key, token string) error) (uncertain bool, err error) {
	ctx, cancel := e.finishContext()
	defer cancel()
	for pause := firstPause; ; pause = min(2*pause, e.lease.retryPause()) {
		attempt, cancel := e.attemptContext(ctx)
		err := do(attempt, e.key, e.claim.Token)
		cancel()
		if !unanswered(err) {
			return uncertain, err
		}
		uncertain = true
		select {
		case <-ctx.Done():
			return uncertain, err
		case <-time.After(pause):
		}
	}
}

// unanswered reports whether err is no definite answer of a store.
func unanswered(err error) bool {
	return err != nil && !errors.Is(err, ErrSettled) && !errors.Is(err, ErrStale)
}

// attemptContext limits one call to a third of the SettleTimeout, so that there is time for another
// one if it hangs.
func (e *exchange) attemptContext(ctx context.Context) (context.Context, context.CancelFunc) {
	return context.WithTimeout(ctx, e.consumer.settleTimeout()/3)
}

// finishContext returns a context that does not end with the caller's. A consumer that is told
// to stop still accepts or abandons its current message.
func (e *exchange) finishContext() (context.Context, context.CancelFunc) {
	return context.WithTimeout(context.WithoutCancel(e.parent), e.consumer.settleTimeout())
}
