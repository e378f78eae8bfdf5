// Package memory shares a budget of bytes among the requests of the gateway.
//
// It only counts: callers ask before they allocate. It never waits without a limit, so holders that
// wait for each other cannot deadlock. The caller decides whether to give up or to overdraw.
package memory

import (
	"context"
	"slices"
	"sync"
	"time"
)

// Class says who may use how much of the budget.
type Class int

const (
	// Large may fill only seven eighths, so that the other classes are not starved.
	Large Class = iota
	// Small may fill the budget.
	Small
	// Begun is for work that must end. The other classes wait while it waits, and one share always fits.
	Begun
)

// Budget is safe from any goroutine. Call SetMax before it is used.
type Budget struct {
	mu                  sync.Mutex
	maxBytes, usedBytes int
	begun               int       // shares that have grown in the class Begun
	urgent, others      []*waiter // of the class Begun, and of the other classes. The oldest is first
}

// Share is the part of a budget that one request holds. Set Budget, and call ShrinkTo(0) at the end.
type Share struct {
	Budget *Budget
	bytes  int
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
	b.maxBytes = bytes
	b.wake()
}

// UsedBytes can be above the maximum after Force.
func (b *Budget) UsedBytes() int {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.usedBytes
}

// FreeBytes returns what the class Large could get now.
func (b *Budget) FreeBytes() int {
	b.mu.Lock()
	defer b.mu.Unlock()
	return max(b.limit(Large)-b.usedBytes, 0)
}

func (b *Budget) limit(c Class) int {
	if c == Large {
		return b.maxBytes - b.maxBytes/8
	}
	return b.maxBytes
}

// counted lets a request of any size fit, one at a time and beside small ones.
func (b *Budget) counted(bytes int) int { return min(bytes, b.maxBytes-b.maxBytes/4) }

// grant lets the share grow if the budget allows it.
func (b *Budget) grant(s *Share, c Class, toBytes int) bool {
	more := max(b.counted(toBytes)-s.bytes, 0)
	fits := b.usedBytes+more <= b.limit(c)
	if c == Begun {
		fits = fits || b.begun == 0
	} else {
		fits = fits && len(b.urgent) == 0 || s.bytes > 0 && more == 0
	}
	if fits {
		b.add(s, c, more)
	}
	return fits
}

func (b *Budget) add(s *Share, c Class, bytes int) {
	s.bytes, b.usedBytes = s.bytes+bytes, b.usedBytes+bytes
	if c == Begun && !s.begun {
		s.begun, b.begun = true, b.begun+1
	}
}

func (b *Budget) wake() {
	granted := func(w *waiter) bool {
		ok := b.grant(w.Share, w.class, w.toBytes)
		if ok {
			close(w.granted)
		}
		return ok
	}
	b.urgent = slices.DeleteFunc(b.urgent, granted)
	b.others = slices.DeleteFunc(b.others, granted)
}

// GrowTo reports whether the share has at least this size. It waits at most for patience, or until ctx ends.
func (s *Share) GrowTo(ctx context.Context, c Class, bytes int, patience time.Duration) bool {
	b := s.Budget
	b.mu.Lock()
	defer b.mu.Unlock()
	if ok := b.grant(s, c, bytes); ok || patience <= 0 {
		return ok
	}
	w, queue := &waiter{s, c, bytes, make(chan struct{})}, &b.others
	if c == Begun {
		queue = &b.urgent
	}
	*queue = append(*queue, w)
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
		*queue = slices.DeleteFunc(*queue, func(other *waiter) bool { return other == w })
		b.wake()
		return false
	}
}

// Force lets the share grow even if that overdraws the budget.
func (s *Share) Force(bytes int) {
	b := s.Budget
	b.mu.Lock()
	defer b.mu.Unlock()
	b.add(s, Large, max(b.counted(bytes)-s.bytes, 0))
}

// ShrinkTo gives back what the share has beyond this size.
func (s *Share) ShrinkTo(bytes int) {
	b := s.Budget
	b.mu.Lock()
	defer b.mu.Unlock()
	if bytes >= s.bytes {
		return
	}
	s.bytes, b.usedBytes = bytes, b.usedBytes-s.bytes+bytes
	if bytes == 0 && s.begun {
		s.begun, b.begun = false, b.begun-1
	}
	b.wake()
}
