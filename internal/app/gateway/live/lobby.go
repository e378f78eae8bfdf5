package live

import (
	"net/http"
	"sync"
)

// Name says which requests may get the same bytes: those to which the store would replay the same response. ID includes the caller.
type Name struct{ Prefix, ID, Fingerprint string }

// Lobby lets a retry find the stream of its operation. It is safe from any goroutine, and its zero value is ready.
type Lobby struct {
	mu      sync.Mutex
	feeds   map[Name]*Feed
	waiters map[Name]map[chan struct{}]bool // Publish closes them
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
	for published := range l.waiters[name] {
		close(published)
	}
	delete(l.waiters, name)
	return func() {
		l.mu.Lock()
		defer l.mu.Unlock()
		if l.feeds[name] == f { // otherwise the next attempt has begun
			delete(l.feeds, name)
		}
	}
}

// JoinOr returns a reader of the running stream. If there is none, it calls wait instead and returns nil. published is
// closed when a stream with this name is published, so none is missed between the two.
func (l *Lobby) JoinOr(name Name, wait func(published <-chan struct{})) *Reader {
	published := make(chan struct{})
	running := l.enter(name, published)
	defer l.leave(name, published)
	if running != nil {
		if r := running.join(); r != nil {
			return r
		}
	}
	wait(published)
	return nil
}

func (l *Lobby) enter(name Name, published chan struct{}) (running *Feed) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.waiters == nil {
		l.waiters = map[Name]map[chan struct{}]bool{}
	}
	if l.waiters[name] == nil {
		l.waiters[name] = map[chan struct{}]bool{}
	}
	l.waiters[name][published] = true
	return l.feeds[name]
}

func (l *Lobby) leave(name Name, published chan struct{}) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if delete(l.waiters[name], published); len(l.waiters[name]) == 0 {
		delete(l.waiters, name)
	}
}
