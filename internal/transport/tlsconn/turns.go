package tlsconn

import (
	"container/list"
	"sync"
)

// turns is a semaphore that serves its newest and its oldest waiter alternately. Either order alone fails under overload:
//   - The client of the oldest is about to give up. Of 400 clients that retried after 2 s, that order served 97 in 30 s.
//   - The newest is often a client that was just served. Of 40 that connected for each request, up to 37 timed out.
type turns struct {
	mu           sync.Mutex
	free         int
	waiting      list.List // of *waiter, the newest last
	oldestIsNext bool
}

// waiter is a handshake that waits for a turn.
type waiter struct {
	place   *list.Element
	wake    func()
	hasTurn bool
}

// join takes a free turn and returns nil. If none is free, it returns a waiter, which must leave later. wake is called
// when that waiter gets a turn, and never after it has left.
func (t *turns) join(wake func()) *waiter {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.free > 0 {
		t.free--
		return nil
	}
	w := &waiter{wake: wake}
	w.place = t.waiting.PushBack(w)
	return w
}

// leave ends the wait of w, and tells whether w has got a turn.
func (t *turns) leave(w *waiter) (hasTurn bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.waiting.Remove(w.place) // does nothing if end has removed it
	return w.hasTurn
}

// end passes a turn on.
func (t *turns) end() {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.waiting.Len() == 0 {
		t.free++
		return
	}
	next := t.waiting.Back()
	if t.oldestIsNext {
		next = t.waiting.Front()
	}
	t.oldestIsNext = !t.oldestIsNext
	w := t.waiting.Remove(next).(*waiter)
	w.hasTurn = true
	w.wake()
}
