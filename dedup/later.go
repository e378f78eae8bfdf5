package dedup

import (
	"context"
	"errors"
	"fmt"
	"time"
)

// acceptPatience is for how long a handled message waits for the store.
const acceptPatience = 24 * time.Hour

// acceptLater goes on trying to accept a handled message after Handle has returned. Otherwise the
// message would run again when the store is back. The key stays busy meanwhile.
func (e *exchange) acceptLater() {
	c := e.consumer
	e.later = true
	c.busy.countUnaccepted(1)
	giveUp := time.Now().Add(acceptPatience)
	var try func()
	try = func() {
		err := errors.New("the sink or the store panicked, or ended the goroutine")
		final := true
		defer func() {
			if p := recover(); p != nil { // no caller could recover it
				c.count(&c.stats.Panics)
				err = fmt.Errorf("panic: %v", p)
			}
			if !final && time.Now().Before(giveUp) {
				time.AfterFunc(e.lease.retryPause(), try)
				return
			}
			if err == nil {
				c.count(&c.stats.AcceptedLater)
			} else {
				c.log().ErrorContext(e.parent, "dedup: a handled message was not accepted, and may run again", "key", e.key, "error", err)
			}
			c.busy.leave(e.key)
			c.busy.countUnaccepted(-1)
		}()
		final, err = e.tryAccept()
	}
	time.AfterFunc(e.lease.retryPause(), try)
}

// tryAccept writes the audit record if it is missing, and accepts the key. final means that
// another attempt is of no use.
func (e *exchange) tryAccept() (final bool, err error) {
	if e.unaudited {
		if err := e.renewNow(); unanswered(err) {
			return false, err
		}
		if err := e.audit(); err != nil {
			if unanswered(e.renewNow()) {
				return false, err
			}
			_, err = e.abandon(err)
			return true, err
		}
		e.unaudited = false
	}
	ctx, cancel := e.attemptContext(context.WithoutCancel(e.parent))
	defer cancel()
	if err = e.consumer.Store.Accept(ctx, e.key, e.claim.Token); errors.Is(err, ErrSettled) {
		return true, nil
	}
	return !unanswered(err), err
}
