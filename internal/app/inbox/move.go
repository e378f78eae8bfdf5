package inbox

import (
	"errors"
	"fmt"
)

// No store can change two inboxes at once. So a move has three steps, and each may be repeated:
//
//  1. The event becomes a dead letter that names its copy. No delivery claims its operation from then on.
//  2. The copy is added.
//  3. The event becomes Delivered, and is erased. So a duplicate at the old URL is still recognised.

// ErrMoved is the error for a retry of an event that names a copy.
var ErrMoved = errors.New("the event was moved. If it is a dead letter, run hapax inbox move again to finish that")

// Ref names an event in a store.
type Ref struct{ Route, ID string }

// The format is stored, so it must never change.
const movedFormat = "moved to %q as %s"

// Note returns the Problem of an event whose copy r is.
func (r Ref) Note() string { return fmt.Sprintf(movedFormat, r.Route, r.ID) }

// MovedTo returns the copy of an event whose move has begun.
func (e Entry) MovedTo() (to Ref, moved bool) {
	_, err := fmt.Sscanf(e.Problem, movedFormat, &to.Route, &to.ID)
	return to, err == nil && e.State != Waiting
}

// Mark is the part of an Entry that SetAside compares and changes.
type Mark struct {
	State   State
	Problem string
}

// Mark returns that of e.
func (e Entry) Mark() Mark { return Mark{e.State, e.Problem} }

// ProgressAside returns the progress of e after SetAside.
func (e Entry) ProgressAside(seen, next Mark) (Progress, error) {
	if e.Mark() != seen || e.State == Delivered {
		return e.Progress, ErrChanged
	}
	if e.Problem = next.Problem; next.State == Delivered {
		return e.WithoutAnswers(), nil
	}
	return e.Progress, nil
}
