package operation

import (
	"context"
	"crypto/subtle"
	"fmt"
	"sync"
	"time"
)

// Memory is a Store in the memory of this process. Its zero value is empty. It has no limit, and starts
// no goroutine: each claim deletes a few expired entries. It gives no grace period, because no network can cut an owner off.
type Memory struct {
	Now        func() time.Time      // default: time.Now
	FenceFloor func(time.Time) int64 // if set, it returns the smallest fence of a claim

	mu      sync.Mutex
	entries map[string]*entry
	queue   []*entry // of reclaim. It also has entries that were replaced or deleted
	fence   int64
}

// entry is a record, whose token is the id of its attempt.
type entry struct {
	Record
	key               string
	forgotten         bool // it is released, and any fingerprint may claim
	leaseEnd, expires time.Time
}

// seenBy returns the record as it is now.
func (e *entry) seenBy(a Attempt, now time.Time) Record {
	got := e.Record
	got.Mine, got.LeaseLeft, got.UnknownFor = e.Token == a.ID, max(e.leaseEnd.Sub(now), 0), now.Sub(e.leaseEnd)
	if got.Kind == Running && got.Mode == Hold && got.LeaseLeft == 0 {
		got.Kind = Unknown
	}
	return got
}

func (e *entry) setLease(q *Request, end time.Time) {
	e.leaseEnd, e.expires = end, end.Add(q.ClaimRetention())
}

// with calls do with the entry of the request, or with nil.
func (m *Memory) with(ctx context.Context, q *Request, do func(e *entry, now time.Time) error) error {
	if err := ctx.Err(); err != nil {
		return fmt.Errorf("%w: %w", ErrRefused, err)
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	now := time.Now()
	if m.Now != nil {
		now = m.Now() // under the lock, so that calls are decided in the order of their times
	}
	if e := m.entries[q.Key]; e != nil && now.Before(e.expires) {
		return do(e, now)
	}
	return do(nil, now)
}

// Claim implements Store.
func (m *Memory) Claim(ctx context.Context, q *Request, a Attempt) (got Record, err error) {
	err = m.with(ctx, q, func(e *entry, now time.Time) error {
		if m.reclaim(now); e != nil {
			switch got = e.seenBy(a, now); {
			case e.Fingerprint != q.Fingerprint && !e.forgotten:
				got = Record{Kind: Conflict}
				return nil
			case got.Kind == Released && got.Mine:
				return ErrOwnershipLost
			case got.Kind == Done, !got.Mine && (got.Kind == Unknown || got.Kind == Running && got.LeaseLeft > 0):
				return nil
			}
		}
		if !got.Mine {
			e = m.add(q, a, now)
		}
		if q.Mode != Strict {
			e.setLease(q, now.Add(q.Lease))
		}
		got = e.Record
		got.Kind = Granted
		return nil
	})
	return got, err
}

func (m *Memory) add(q *Request, a Attempt, now time.Time) *entry {
	e := &entry{key: q.Key, leaseEnd: now.Add(q.Retention), expires: now.Add(q.Retention)}
	e.Record = Record{Kind: Running, Mode: q.Mode, Token: a.ID, Label: q.Label, Fingerprint: q.Fingerprint, Started: now}
	if m.fence++; m.FenceFloor != nil {
		m.fence = max(m.fence, m.FenceFloor(now))
	}
	if q.Mode != Strict {
		e.Fence = m.fence
	}
	if m.entries == nil {
		m.entries = map[string]*entry{}
	}
	m.entries[q.Key], m.queue = e, append(m.queue, e)
	return e
}

// reclaim checks the next few entries, and deletes the expired ones. A claim adds at most one entry, so
// they become fewer.
func (m *Memory) reclaim(now time.Time) {
	const perClaim = 4
	for range min(perClaim, len(m.queue)) {
		e := m.queue[0]
		m.queue[0], m.queue = nil, m.queue[1:]
		switch {
		case m.entries[e.key] != e:
		case now.Before(e.expires):
			m.queue = append(m.queue, e)
		default:
			delete(m.entries, e.key)
		}
	}
}

// Len returns the number of entries, with the expired ones that are not deleted yet.
func (m *Memory) Len() int {
	m.mu.Lock()
	defer m.mu.Unlock()
	return len(m.entries)
}

// Look implements Store.
func (m *Memory) Look(ctx context.Context, q *Request, a Attempt) (got Record, err error) {
	err = m.with(ctx, q, func(e *entry, now time.Time) error {
		got.Kind = Absent
		if e != nil {
			got = e.seenBy(a, now)
		}
		return nil
	})
	return got, err
}

// asOwner calls change if the token holds the key.
func (m *Memory) asOwner(ctx context.Context, q *Request, own Record, change func(*entry, time.Time) error) error {
	return m.with(ctx, q, func(e *entry, now time.Time) error {
		switch {
		case e == nil, subtle.ConstantTimeCompare([]byte(e.Token), []byte(own.Token)) == 0, e.Kind == Released:
			return ErrOwnershipLost
		case e.Kind == Done:
			return ErrSettled
		}
		return change(e, now)
	})
}

// Renew implements Store.
func (m *Memory) Renew(ctx context.Context, q *Request, own Record, lease time.Duration) error {
	return m.asOwner(ctx, q, own, func(e *entry, now time.Time) error {
		e.setLease(q, now.Add(lease))
		return nil
	})
}

// Complete implements Store.
func (m *Memory) Complete(ctx context.Context, q *Request, own Record, result []byte) error {
	return m.end(ctx, q, own, Verdict{Kind: Done, Result: result}, false)
}

// Release implements Store.
func (m *Memory) Release(ctx context.Context, q *Request, own Record) error {
	return m.end(ctx, q, own, Verdict{Kind: NotDone}, false)
}

// Resolve implements Store.
func (m *Memory) Resolve(ctx context.Context, q *Request, seen Record, v Verdict) error {
	seen.Forget = q.Forgets
	return m.end(ctx, q, seen, v, true)
}

func (m *Memory) end(ctx context.Context, q *Request, own Record, v Verdict, onlyUnknown bool) error {
	return m.asOwner(ctx, q, own, func(e *entry, now time.Time) error {
		switch {
		case onlyUnknown && e.seenBy(Attempt{}, now).Kind != Unknown:
			return ErrOwnershipLost
		case v.Kind == Unknown:
			return nil
		case v.Kind == Done:
			e.Kind, e.Result = Done, v.Result
		case q.Mode == Strict, e.Fingerprint == "": // later claims need not be compared with this one
			delete(m.entries, e.key)
		default:
			e.Kind, e.forgotten = Released, own.Forget
		}
		if q.Mode != Strict {
			e.expires = now.Add(q.Retention)
		}
		return nil
	})
}

// SetNote implements Store. No operator could read the note.
func (*Memory) SetNote(context.Context, string, []byte, time.Duration) {}
