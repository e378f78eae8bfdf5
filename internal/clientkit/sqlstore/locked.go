package sqlstore

import (
	"context"
	"fmt"
	"strings"
	"sync"
	"time"

	"github.com/hapaxkv/hapax/internal/clientkit/operation"
	"github.com/hapaxkv/hapax/internal/sqltable"
)

// A statement that waits for a locked row occupies a connection, so the retries of one request could take the whole pool.
// Therefore a statement gives up soon. Its call then waits in this process, and tries again on one of a few connections (E6).

const (
	firstLockWait = 50 * time.Millisecond
	// laterLockWait is longer, because PostgreSQL logs each timeout. It is still short, so that locked rows take turns.
	laterLockWait = 250 * time.Millisecond
)

// withLockTimeout returns the statements with a limit on their waits for a row.
func (s statements) withLockTimeout(limit time.Duration) statements {
	key := keyWithLockTimeout("$1::text", limit)
	for _, text := range []*string{&s.look, &s.insert, &s.read, &s.extend, &s.take, &s.accept, &s.abandon, &s.renew, &s.holder, &s.end} {
		*text = strings.ReplaceAll(*text, "$1", key)
	}
	return s
}

// keyWithLockTimeout makes the limit a part of the expression for the key, so it is set before the row is found, and
// costs no round trip.
func keyWithLockTimeout(key string, limit time.Duration) string {
	return fmt.Sprintf(`(SELECT %s WHERE set_config('lock_timeout', '%d', true) <> '')`, key, limit.Milliseconds())
}

// lockedRows queues the calls that have found their row locked.
type lockedRows struct {
	first, later statements    // with firstLockWait and laterLockWait
	connections  chan struct{} // a semaphore

	mu      sync.Mutex
	queues  map[rowCall]*lockQueue
	waiting map[string]int // the number of calls for each key
}

// rowCall names the calls that wait in one queue. Each method has its own, so that the owner's result does not wait
// behind the claims of retries.
type rowCall struct{ key, method string }

type lockQueue struct {
	calls int
	head  chan struct{} // a semaphore for the one call that may use a connection
}

func newLockedRows(t *Table) *lockedRows {
	return &lockedRows{
		first: t.text.withLockTimeout(firstLockWait), later: t.text.withLockTimeout(laterLockWait),
		connections: make(chan struct{}, max(1, t.db.Stats().MaxOpenConnections/3)), queues: map[rowCall]*lockQueue{}, waiting: map[string]int{},
	}
}

func isLocked(err error) bool { return sqltable.State(err) == sqltable.LockNotAvailable }

// do repeats call until it gets past the lock of its row, or ctx ends. The call must use the table that it is given.
func (l *lockedRows) do(ctx context.Context, t Table, name rowCall, call func(Requests) error) error {
	if !l.hasQueue(name.key) {
		t.text = l.first
		if err := call(Requests{&t}); !isLocked(err) {
			return err
		}
	}
	queue := l.enter(name)
	defer l.leave(name, queue)
	t.text, t.expectsRow, t.wasLocked = l.later, true, true
	err := holding(ctx, queue.head, func() error {
		for {
			if err := holding(ctx, l.connections, func() error { return call(Requests{&t}) }); !isLocked(err) {
				return err
			}
		}
	})
	if err != nil && operation.KindOf(err) != operation.Stale { // an earlier try may have written the row, even if the last one has sent nothing
		return operation.Marked{Mark: operation.ErrNoReply, Err: fmt.Errorf("another transaction has locked a row that this call needs: %w", err)}
	}
	return err
}

func holding(ctx context.Context, semaphore chan struct{}, do func() error) error {
	select {
	case semaphore <- struct{}{}:
		defer func() { <-semaphore }()
		return do()
	case <-ctx.Done():
		return ctx.Err()
	}
}

// hasQueue looks at all methods, so that a claim cannot overtake the renewal that waits for the same row.
func (l *lockedRows) hasQueue(key string) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.waiting[key] > 0
}

func (l *lockedRows) enter(name rowCall) *lockQueue {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.queues[name] == nil {
		l.queues[name] = &lockQueue{head: make(chan struct{}, 1)}
	}
	l.queues[name].calls++
	l.waiting[name.key]++
	return l.queues[name]
}

func (l *lockedRows) leave(name rowCall, queue *lockQueue) {
	l.mu.Lock()
	defer l.mu.Unlock()
	queue.calls--
	if queue.calls == 0 {
		delete(l.queues, name)
	}
	l.waiting[name.key]--
	if l.waiting[name.key] == 0 {
		delete(l.waiting, name.key)
	}
}
