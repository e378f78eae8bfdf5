// Package memory shares memory, disk space and places among the requests of the gateway, and keeps in files what has to wait.
//
// A budget only counts: callers ask before they allocate. It never waits without a limit, so holders that
// wait for each other cannot deadlock. The caller decides whether to give up or to overdraw.
//
// No owner gets all of a budget (E6). A caller gets at most three quarters of what the other callers leave, and a route
// seven eighths of what the other routes leave. Of the shares that wait, those whose owners hold least grow first.
package memory

import (
	"context"
	"slices"
	"sync"
	"sync/atomic"
	"time"
)

// Class says who goes first.
type Class int

const (
	// New is for work that may still be refused.
	New Class = iota
	// Begun is for work that must end. It goes first, and one share always fits.
	Begun
)

// Owner says for whom a share is held. A name is empty if there can be no other route, or no other caller.
type Owner struct{ Route, Caller string }

// Budget is safe from any goroutine. Call SetMax before it is used.
type Budget struct {
	// Outside, if set, returns what is in use without a share. It takes at most three quarters of the budget, and only
	// from the class Begun. That class is never refused, so an owner cannot use Outside to keep others out.
	Outside func() int

	mu                  sync.Mutex
	maxBytes, usedBytes int
	routes, callers     holdings
	begun               int       // shares that have grown in the class Begun
	waiters             []*waiter // the oldest is first
}

// holdings has the bytes of each name that holds some.
type holdings map[string]int

func (h holdings) add(name string, bytes int) {
	if h[name] += bytes; h[name] == 0 {
		delete(h, name)
	}
}

// Share is the part of a budget that one request holds. Set Budget and Owner, and call ShrinkTo(0) at the end.
// The owner must not change while the share holds something.
type Share struct {
	Budget *Budget
	Owner  *Owner
	bytes  atomic.Int64 // it changes under the budget's lock. A request that holds nothing ends without that lock
	begun  bool
}

type waiter struct {
	*Share
	class   Class
	toBytes int
	granted chan struct{}
}

// SetMax takes nothing away from a share.
func (b *Budget) SetMax(bytes int) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.maxBytes = bytes; b.routes == nil {
		b.routes, b.callers = holdings{}, holdings{}
	}
	b.wake()
}

// UsedBytes returns the sum of all shares.
func (b *Budget) UsedBytes() int {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.usedBytes
}

// Overdrawn reports whether the shares have more than the maximum.
func (b *Budget) Overdrawn() bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.usedBytes > b.maxBytes
}

// FreeBytes returns what further shares of this owner could get now.
func (b *Budget) FreeBytes(o Owner) int {
	b.mu.Lock()
	defer b.mu.Unlock()
	return max(b.room(o, b.free(New), -1), 0)
}

// largest is what one share counts at most. So a request of any size fits, one at a time and beside smaller ones.
func (b *Budget) largest() int { return b.maxBytes - b.maxBytes/4 }

func (b *Budget) free(c Class) int {
	if b.Outside == nil || c != Begun {
		return b.maxBytes - b.usedBytes
	}
	return b.maxBytes - b.usedBytes - min(b.Outside(), b.largest())
}

// room returns how much of the free bytes a share may take. An owner's only share may take them all.
func (b *Budget) room(o Owner, free, shareBytes int) int {
	room := free
	if held := b.callers[o.Caller]; o.Caller != "" && held > shareBytes {
		room = free - (free+held)/4
	}
	if held := b.routes[o.Route]; o.Route != "" && held > shareBytes {
		room = min(room, free-(free+held)/8)
	}
	return room
}

func (b *Budget) missing(s *Share, toBytes int) int {
	return max(min(toBytes, b.largest())-s.size(), 0)
}

func (b *Budget) fits(s *Share, c Class, toBytes int) bool {
	more, free := b.missing(s, toBytes), b.free(c)
	return more == 0 || b.usedBytes == s.size() || c == Begun && b.begun == 0 || more <= free && more <= b.room(*s.Owner, free, s.size())
}

func (b *Budget) tryToGrow(s *Share, c Class, toBytes int) bool {
	ok := b.fits(s, c, toBytes)
	if ok {
		b.grow(s, c, toBytes)
	}
	return ok
}

func (b *Budget) grow(s *Share, c Class, toBytes int) {
	if b.add(s, b.missing(s, toBytes)); c == Begun && !s.begun && s.size() > 0 {
		s.begun, b.begun = true, b.begun+1
	}
}

func (b *Budget) add(s *Share, bytes int) {
	s.bytes.Add(int64(bytes))
	b.usedBytes += bytes
	b.routes.add(s.Owner.Route, bytes)
	b.callers.add(s.Owner.Caller, bytes)
}

// wake lets waiting shares grow, as long as one fits.
func (b *Budget) wake() {
	held := func(w *waiter) int { return b.routes[w.Owner.Route] + b.callers[w.Owner.Caller] }
	for {
		var next *waiter
		for _, w := range b.waiters {
			if b.fits(w.Share, w.class, w.toBytes) && (next == nil || w.class > next.class || w.class == next.class && held(w) < held(next)) {
				next = w
			}
		}
		if next == nil {
			return
		}
		b.grow(next.Share, next.class, next.toBytes)
		b.forget(next)
		close(next.granted)
	}
}

func (b *Budget) forget(w *waiter) {
	b.waiters = slices.DeleteFunc(b.waiters, func(other *waiter) bool { return other == w })
}

func (s *Share) size() int { return int(s.bytes.Load()) }

// GrowTo reports whether the share has at least this size. It waits at most for patience, or until ctx ends.
func (s *Share) GrowTo(ctx context.Context, c Class, bytes int, patience time.Duration) bool {
	b := s.Budget
	b.mu.Lock()
	defer b.mu.Unlock()
	if ok := b.tryToGrow(s, c, bytes); ok || patience <= 0 {
		return ok
	}
	w := &waiter{s, c, bytes, make(chan struct{})}
	b.waiters = append(b.waiters, w)
	b.mu.Unlock()
	select {
	case <-w.granted:
	case <-ctx.Done():
	case <-time.After(patience):
	}
	b.mu.Lock()
	select {
	case <-w.granted:
		return true
	default:
		b.forget(w)
		return b.tryToGrow(s, c, bytes) // nothing tells the budget when Outside shrinks
	}
}

// Force lets the share grow even if that overdraws the budget.
func (s *Share) Force(bytes int) {
	b := s.Budget
	b.mu.Lock()
	defer b.mu.Unlock()
	b.grow(s, New, bytes)
}

// ShrinkTo gives back what the share has beyond this size.
func (s *Share) ShrinkTo(bytes int) {
	if bytes >= s.size() {
		return
	}
	b := s.Budget
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.add(s, min(bytes-s.size(), 0)); bytes == 0 && s.begun {
		s.begun, b.begun = false, b.begun-1
	}
	b.wake()
}
