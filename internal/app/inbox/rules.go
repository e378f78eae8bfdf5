package inbox

import (
	"errors"
	"fmt"
	"strings"
	"time"
)

// This file has the rules that all implementations of Store share.

// ProgressAfter returns the progress of e after an action, or an error if the action does not fit the event.
func (e Entry) ProgressAfter(a Action, seen State, now time.Time) (Progress, error) {
	switch _, moved := e.MovedTo(); {
	case e.State != seen && (seen != Running || e.State != Waiting):
		return e.Progress, ErrChanged
	case a == Retry && moved:
		return e.Progress, ErrMoved
	case a == Retry && e.Erased:
		return e.Progress, ErrNoBody
	case a == Retry:
		return e.AfterRetry(e.State, now), nil
	case a == Erase && e.State != Delivered:
		return e.Progress, ErrUndelivered
	case a == Erase, a == Drop:
		return e.WithoutAnswers(), nil
	}
	return e.Progress, fmt.Errorf("%q is no action", a)
}

// Interrupts reports whether an action may change an event that is being delivered. The operator must have seen that it runs.
func (a Action) Interrupts(seen State) bool { return a == Drop && seen == Running }

// ProgressOrProblem decodes the progress for an Entry. It never fails, because an operator must be able to list and drop a damaged event.
func ProgressOrProblem(data []byte) Progress {
	p, err := DecodeProgress(data)
	if err != nil {
		p.Problem = err.Error()
	}
	return p
}

// AfterCutOff returns the encoded progress of an event whose worker has taken it in this turn, and has lost its lease.
// The attempt uses up none of retry-for, because the service has not failed.
func AfterCutOff(progress []byte, worker string, turn int64) []byte {
	p, err := DecodeProgress(progress)
	if err != nil || !strings.HasPrefix(worker, WorkerMark) {
		return progress
	}
	return p.With(Attempt{At: time.UnixMicro(turn), Answer: CutOff}).Encode()
}

// Erases reports whether the event of r loses its request, and returns the progress to store.
func (t Turn) Erases(r Report) (bool, Progress) {
	if t.EraseDelivered && r.State == Delivered {
		return true, r.Progress.WithoutAnswers()
	}
	return false, r.Progress
}

// ErrBadPage is the error of List for a cursor that it has not returned, or a limit below 1.
var ErrBadPage = errors.New("the cursor or the limit of the list is not valid")

// Step returns how many events one call of List reads. It is at most largest.
func (f Filter) Step(limit, largest int) int {
	if len(f.Types)+len(f.SenderIDs)+len(f.URLs)+len(f.Statuses) == 0 {
		return min(limit+1, largest)
	}
	return largest
}

// Page returns up to limit matching events of those that one call of List has read. The next page begins after last.
// last is nil at the end of the list.
func (f Filter) Page(read []Entry, step, limit int) (page []Entry, last *Entry) {
	for i, e := range read {
		if f.Matches(e) {
			if len(page) == limit {
				return page, last
			}
			page = append(page, e)
		}
		last = &read[i]
	}
	if len(read) < step {
		return page, nil
	}
	return page, last
}
