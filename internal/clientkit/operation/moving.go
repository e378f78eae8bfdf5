package operation

import (
	"cmp"
	"context"
	"errors"

	"github.com/hapaxkv/hapax/internal/clientkit/stored"
)

// Side is the old or the new store of a move, with its mode.
type Side struct {
	Store Store
	Mode  Mode
}

// Moving returns a store for a move between two stores. An operation that the old store knows stays there. A new one
// leaves stored.MovedMark in the old store, and then uses the new store.
func Moving(from, to Side) Store { return &moving{from: from, to: to} }

// moving only claims and looks. Its answers say which store takes the other calls.
type moving struct {
	Store
	from, to Side
}

// Read is Store.Claim or Store.Look.
type Read = func(Store, context.Context, *Request, Attempt) (Record, error)

func (s Side) ask(ctx context.Context, do Read, q *Request, a Attempt) (Record, error) {
	via := *q
	via.Mode, via.Store = s.Mode, s.Store
	got, err := do(via.Store, ctx, &via, a)
	got.Via, got.Mode = cmp.Or(got.Via, &via), cmp.Or(got.Mode, s.Mode)
	return got, err
}

func (m *moving) Claim(ctx context.Context, q *Request, a Attempt) (Record, error) {
	old, err := m.from.ask(ctx, Store.Claim, q, a)
	switch {
	case err != nil:
		return old, err
	case old.Kind == Granted:
		// Store the mark first. Once the new store has answered, no request may get the operation from the old one.
		if err := old.Complete(ctx, old.Via, []byte(stored.MovedMark)); err != nil {
			return old, errors.Join(ErrNoReply, err) // the claim has taken effect
		}
	case string(old.Result) != stored.MovedMark:
		return old, nil
	}
	got, err := m.to.ask(ctx, Store.Claim, q, a)
	if old.Kind == Done { // an earlier request has left the mark, and may have run the operation
		err = Reached(err)
	}
	return got, err
}

// Look asks the new store also if the old one has nothing: an unknown outcome outlasts its mark, and an instance
// that has finished the move leaves no mark.
func (m *moving) Look(ctx context.Context, q *Request, a Attempt) (Record, error) {
	old, err := m.from.ask(ctx, Store.Look, q, a)
	marked := string(old.Result) == stored.MovedMark
	if err != nil || !marked && old.Kind != Absent {
		return old, err
	}
	got, err := m.to.ask(ctx, Store.Look, q, a)
	switch {
	case marked:
		err = Reached(err)
	case err == nil && got.Kind == Absent: // the next write belongs into the old store
		got = old
	}
	return got, err
}
