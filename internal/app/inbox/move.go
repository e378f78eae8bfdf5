package inbox

import (
	"context"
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

// Trail says where the moves of an event lead.
type Trail struct {
	End        Ref  // the last place that they name, or the first place if the event was not moved
	Found      bool // the event is there, and not only the mark of a move
	Running    bool // it is being delivered there
	Unfinished bool // the move to End has not taken its last step
}

// FollowMoves goes from the mark of each move to its copy.
func FollowMoves(ctx context.Context, s Store, first Ref) (Trail, error) {
	trail, seen := Trail{End: first}, map[Ref]bool{}
	for !seen[trail.End] {
		seen[trail.End] = true
		entry, _, err := s.Get(ctx, trail.End.Route, trail.End.ID)
		if errors.Is(err, ErrNotFound) {
			break
		}
		next, moved := entry.MovedTo()
		if err != nil || !moved {
			trail.Found, trail.Running = err == nil, entry.Running
			return trail, err
		}
		trail.End, trail.Unfinished = next, entry.State == Dead
	}
	return trail, nil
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
