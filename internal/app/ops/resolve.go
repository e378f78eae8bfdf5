package ops

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/hapaxkv/hapax"
)

const (
	leaderPatience = 3 * time.Second  // for a change of the leader
	lostPatience   = 10 * time.Second // to learn what became of a transaction
	resolvePause   = 100 * time.Millisecond
)

// Resolve ends or reopens the operation with this key, if it still has the Version that the person has seen
// and d passes Check. A Missing operation has the version "". The server's audit file names the user of c.
//
// If a reply is lost, Resolve looks at the record again and goes on from there. If the server stays
// unreachable, the error is hapax.ErrUncertain. After any other error, nothing was changed.
func Resolve(ctx context.Context, c Store, key, version string, d Decision) error {
	if err := checkKey(key); err != nil {
		return err
	}
	if err := checkCreator(c); d.Create && err != nil {
		return err
	}
	return c.Resolve(ctx, &Resolution{Decision: d, Key: key, version: version})
}

// Retry calls try until it has a final answer, or the store has been unreachable for too long.
func (r *Resolution) Retry(ctx context.Context, c Store, try func() error) error {
	var firstFailure time.Time
	for patience := leaderPatience; ; {
		err := try()
		if err == nil || refusal(err) {
			return err
		}
		if firstFailure.IsZero() {
			firstFailure = time.Now()
		}
		if r.sent != nil {
			patience = lostPatience
		}
		if !c.IsTransient(err) || time.Since(firstFailure) > patience || ctx.Err() != nil {
			return r.failed(err)
		}
		time.Sleep(resolvePause)
	}
}

// Resolution is one call of Resolve.
type Resolution struct {
	Decision
	Key string

	version string
	sent    *Operation // the record for which a transaction was sent whose reply was lost
}

// ReplyLost notes that the decision about o was sent, and that it may have been written.
func (r *Resolution) ReplyLost(o Operation) { r.sent = &o }

// Examine takes the result of a look at the record. The decision may be written if it returns false and no error.
func (r *Resolution) Examine(o Operation, err error) (reached bool, _ error) {
	gone := errors.Is(err, ErrNotFound)
	switch {
	case err != nil && !gone:
		return false, err
	case r.sent != nil && r.reached(o):
		return true, nil
	case gone && r.Create && r.version == "":
		o = Operation{Key: r.Key, State: Missing}
	case gone:
		return false, fmt.Errorf("%w: it is gone", ErrChanged)
	case o.Version != r.version:
		return false, fmt.Errorf("%w: it is %s now", ErrChanged, o.State)
	}
	r.Result = r.resultFor(o)
	return false, r.Check(o)
}

// reached reports whether the record now, which is zero if there is none, is what the lost
// transaction would have left. A released operation may already have a new owner.
func (r *Resolution) reached(now Operation) bool {
	same := now.owner == r.sent.owner
	if r.Creates(*r.sent) { // the server has chosen the token. The record of a retry that got there first has a label
		same = now.Label == ""
	}
	if r.Happened {
		return same && now.State == Done && bytes.Equal(now.Result, r.Result)
	}
	return !same || now.State == Released
}

// refusal reports whether err is a final answer about the record.
func refusal(err error) bool {
	return errors.As(err, new(unerasable)) || slices.ContainsFunc([]error{ErrNoOperation, ErrNotFound, ErrChanged, ErrAlive, ErrEnded, ErrNotDone, ErrDecision}, func(e error) bool { return errors.Is(err, e) })
}

// failed turns the error of the last try into the error of Resolve. The result is ErrUncertain only if the reply
// to a write was lost, in this try or an earlier one: then the record may have changed.
func (r *Resolution) failed(err error) error {
	switch uncertain := errors.Is(err, hapax.ErrUncertain); {
	case r.sent != nil && !uncertain:
		return fmt.Errorf("%w: %w", hapax.ErrUncertain, err)
	case r.sent == nil && uncertain: // only a read was lost
		return fmt.Errorf("the record could not be read, and was not changed: %v", err)
	}
	return err
}
