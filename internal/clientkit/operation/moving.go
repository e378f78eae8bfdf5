package operation

import (
	"cmp"
	"context"
	"errors"
	"time"

	"github.com/hapaxkv/hapax/internal/clientkit/stored"
)

// Side is the old or the new store of a move, with its mode.
type Side struct {
	Store Store
	Mode  Mode
	// AnyRetention is true if the store can keep a record for longer than a server does.
	AnyRetention bool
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

// forMark returns the request with the retention of a mark. The mark must outlast the record in the new store, or an
// instance that has only the old store would run the operation again. That record can be open for a lease, unknown
// for the retention of its claim, and then resolved. Some stores fix the retention at the claim, so all is set there.
func (m *moving) forMark(q *Request) *Request {
	mark := *q
	mark.Mode = m.to.Mode
	keep := q.Lease + mark.ClaimRetention() + q.Retention
	switch {
	case m.from.AnyRetention:
	case m.from.Mode == Strict:
		keep = min(keep, MaxStrictRetention)
	default:
		keep = min(keep, MaxRetention)
	}
	mark.Retention = max(keep, q.Retention)
	return &mark
}

// isAgedMark reports whether the old store has a mark that is older than the retention. The new store may have
// forgotten its operation, so only that store can tell whether the key is free for another request.
func (m *moving) isAgedMark(ctx context.Context, q *Request) bool {
	seen, err := m.from.ask(ctx, Store.Look, q, Attempt{})
	return err == nil && string(seen.Result) == stored.MovedMark && time.Since(seen.Started) >= q.Retention
}

func (m *moving) Claim(ctx context.Context, q *Request, a Attempt) (Record, error) {
	old, err := m.from.ask(ctx, Store.Claim, m.forMark(q), a)
	switch {
	case err != nil:
		return old, err
	case old.Kind == Conflict && m.isAgedMark(ctx, q):
	case old.Kind == Granted:
		// Store the mark first. Once the new store has answered, no request may get the operation from the old one.
		if err := old.Complete(ctx, old.Via, []byte(stored.MovedMark)); err != nil {
			return old, errors.Join(ErrNoReply, err) // the claim has taken effect
		}
	case string(old.Result) != stored.MovedMark:
		return old, nil
	}
	got, err := m.to.ask(ctx, Store.Claim, q, a)
	if old.Kind != Granted { // an earlier request has left the mark, and may have run the operation
		err = Reached(err)
	}
	return got, err
}

// Look asks the new store also if the old one has nothing: a mark can expire first, and an instance that has
// finished the move leaves no mark.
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
