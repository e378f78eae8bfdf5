package dedup

import (
	"errors"
	"fmt"
	"time"
)

// Outcome is the result of [Consumer.Handle] for a message.
type Outcome int

const (
	// OutcomeUnclaimed: the message was not claimed, because an argument was invalid, or the
	// store returned an error or an invalid answer. The handler did not run.
	OutcomeUnclaimed Outcome = iota
	// OutcomeAccepted: the handler ran, and the key is accepted.
	OutcomeAccepted
	// OutcomeDuplicate: the message was accepted before. The handler did not run.
	OutcomeDuplicate
	// OutcomeInFlight: another holder's lease has not ended. The handler did not run.
	OutcomeInFlight
	// OutcomeAbandoned: the handler or the audit failed, or the handler's context had ended
	// before the handler could run. The next delivery can claim the key at once.
	OutcomeAbandoned
	// OutcomeLost: the handler ran, but another claim took over in the meantime. The message
	// may be handled twice.
	OutcomeLost
	// OutcomeUncertain: the handler ran, but it is unknown whether the accept or abandon took
	// effect. If the handler succeeded, the Consumer goes on trying to accept the key. Otherwise
	// the key is free when the lease ends, at the latest.
	OutcomeUncertain
)

var outcomeNames = [...]string{
	"unclaimed", "accepted", "duplicate", "inflight", "abandoned", "lost", "uncertain",
}

func (o Outcome) String() string {
	if o < 0 || int(o) >= len(outcomeNames) {
		return fmt.Sprintf("Outcome(%d)", int(o))
	}
	return outcomeNames[o]
}

// Done reports whether the message is accepted, so that it may be acknowledged.
func (o Outcome) Done() bool { return o == OutcomeAccepted || o == OutcomeDuplicate }

var (
	// ErrInFlight: another holder's lease has not ended. Handle returns it as an
	// *InFlightError.
	ErrInFlight = errors.New("dedup: another holder is handling the message")
	// ErrLeaseEnded: the lease ended before it could be renewed. This is the cause when a
	// handler's context is cancelled for this reason.
	ErrLeaseEnded = errors.New("dedup: the lease ended before it was renewed")
)

// InFlightError says how long another holder's lease will last.
type InFlightError struct {
	Remaining time.Duration // 0 if the store does not know
}

func (e *InFlightError) Error() string {
	if e.Remaining == 0 {
		return ErrInFlight.Error()
	}
	return fmt.Sprintf("%v, its lease ends in %v", ErrInFlight, e.Remaining)
}

// Is makes errors.Is(err, ErrInFlight) return true.
func (e *InFlightError) Is(target error) bool { return target == ErrInFlight }
