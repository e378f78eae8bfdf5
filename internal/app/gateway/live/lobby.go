package live

import (
	"context"
	"net/http"
	"sync"
)

// Name says which requests may get the same bytes: those to which the store would replay the same response. ID includes the caller.
type Name struct{ Prefix, ID, Fingerprint string }

// Lobby lets a retry find the stream of its operation. It is safe from any goroutine, and its zero value is ready.
type Lobby struct {
	mu      sync.Mutex
	feeds   map[Name]*Feed
	waiters map[Name]map[context.Context]context.CancelFunc
}

// Publish lets retries join f, and wakes those that wait. Call it before Fill, and withdraw at the end. lapsed reports whether
// the key may have had another owner. A feed without a file stays unpublished, because its followers could only break.
func (l *Lobby) Publish(name Name, f *Feed, status int, header http.Header, lapsed func() bool) (withdraw func()) {
	if f.file.Create() != nil {
		return func() {}
	}
	f.status, f.header, f.lapsed = status, header, lapsed
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.feeds == nil {
		l.feeds = map[Name]*Feed{}
	}
	l.feeds[name] = f
	for _, wake := range l.waiters[name] {
		wake()
	}
	return func() {
		l.mu.Lock()
		defer l.mu.Unlock()
		if l.feeds[name] == f { // otherwise the next attempt has begun
			delete(l.feeds, name)
		}
	}
}

// JoinOr returns a reader of the running stream. If there is none, it calls wait instead, with a context that also ends
// when a stream is published. woken reports whether that has happened.
func (l *Lobby) JoinOr(ctx context.Context, name Name, wait func(context.Context)) (r *Reader, woken bool) {
	waiting, wake := context.WithCancel(ctx)
	defer wake()
	running := l.enter(name, waiting, wake)
	defer l.leave(name, waiting)
	if running != nil {
		if r = running.join(); r != nil {
			return r, false
		}
	}
	wait(waiting)
	return nil, waiting.Err() != nil && ctx.Err() == nil
}

func (l *Lobby) enter(name Name, waiting context.Context, wake context.CancelFunc) (running *Feed) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.waiters == nil {
		l.waiters = map[Name]map[context.Context]context.CancelFunc{}
	}
	if l.waiters[name] == nil {
		l.waiters[name] = map[context.Context]context.CancelFunc{}
	}
	l.waiters[name][waiting] = wake
	return l.feeds[name]
}

func (l *Lobby) leave(name Name, waiting context.Context) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if delete(l.waiters[name], waiting); len(l.waiters[name]) == 0 {
		delete(l.waiters, name)
	}
}
