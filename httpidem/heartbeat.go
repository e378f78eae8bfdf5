package httpidem

import (
	"context"
	"errors"
	"time"
)

// heartbeat renews a lease whenever a third of it has passed, until stop is called. The
// returned context ends with the cause ErrOwnershipLost when a renewal reports the loss, or
// when no renewal has succeeded for a whole lease. That time is counted from when the last
// successful renewal was sent. After it, another request may run the operation. A renewal that
// hangs does not delay this, and stop does not wait for it.
//
// Renewals go on after the end of the lease. The handler may still be running, and after an outage
// its owner must be the first to ask.
func heartbeat(ctx context.Context, lease time.Duration, since time.Time, renew func(context.Context) error) (context.Context, func()) {
	held, lose := context.WithCancelCause(ctx)
	renewing, stop := context.WithCancel(context.WithoutCancel(ctx))
	leaseEnds := time.AfterFunc(time.Until(since.Add(lease)), func() { lose(ErrOwnershipLost) })
	go func() {
		for pause := lease / 3; sleep(renewing, pause); {
			sent := time.Now()
			try, cancel := context.WithTimeout(renewing, min(lease/3, oneTry))
			err := renew(try)
			cancel()
			switch {
			case renewing.Err() != nil:
				return
			case err == nil:
				leaseEnds.Reset(time.Until(sent.Add(lease)))
				pause = lease / 3
			case errors.Is(err, ErrOwnershipLost):
				lose(ErrOwnershipLost)
				return
			default:
				pause = min(max(lease/12, time.Millisecond), maxPause) // try again soon after a failed renewal
			}
		}
	}()
	return held, func() {
		stop()
		leaseEnds.Stop()
		lose(nil)
	}
}
