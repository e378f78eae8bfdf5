package console

import (
	"context"
	"errors"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/hapaxkv/hapax/internal/app/ops"
	"github.com/hapaxkv/hapax/internal/app/store"
)

const (
	maxRows       = 200
	progressEvery = 500 * time.Millisecond
	abandonAfter  = 10 * time.Second // without a browser that asks for the progress
)

var errAbandoned = errors.New("the search was stopped")

// row is an operation in the list.
type row struct {
	ops.Operation
	since time.Time // by our clock
}

func (r row) Open() time.Duration { return time.Since(r.since) }

// question is what a person searches for.
type question struct {
	Label string // a text in the labels of open operations
	Key   string // or the key that a client sent, in any state
}

// listing is the state of a search.
type listing struct {
	question
	Caveat         string // about the records that could not be checked
	Rows           []row  // the oldest
	Total, Percent int
	Running        bool
	Began          time.Time
	Problem        *notice

	id  int
	err error
}

// searches runs one search at a time, for all browsers. Only a person starts one, never the script.
type searches struct {
	store store.Store

	mu   sync.Mutex
	now  listing
	stop context.CancelCauseFunc
	idle *time.Timer
	done chan struct{}
}

// start begins a search unless the same one is running. It returns its id when it has ended, or after pageWait.
func (s *searches) start(q question) int {
	s.mu.Lock()
	l := s.now
	if l.question != q || !l.Running {
		if l.Running {
			s.stop(errAbandoned)
		}
		ctx, stop := context.WithCancelCause(context.Background())
		s.now = listing{question: q, Running: true, Began: time.Now(), id: l.id + 1}
		s.stop, s.done, s.idle = stop, make(chan struct{}), time.AfterFunc(abandonAfter, func() { stop(errAbandoned) })
		go s.run(ctx, s.now, s.done)
	}
	id, done := s.now.id, s.done
	s.mu.Unlock()
	select {
	case <-done:
	case <-time.After(pageWait):
	}
	return id
}

func (s *searches) run(ctx context.Context, fresh listing, done chan struct{}) {
	defer close(done)
	update := func(change func(*listing)) {
		s.mu.Lock()
		defer s.mu.Unlock()
		if s.now.id == fresh.id {
			change(&s.now)
		}
	}
	err := patiently(ctx, s.store, func() error {
		update(func(l *listing) { *l = fresh })
		if fresh.Key != "" {
			return s.findKey(ctx, fresh.Key, update)
		}
		_, err := ops.List(ctx, s.store.Operations(), ops.Filter{Label: fresh.Label}, func(p ops.Progress) {
			update(func(l *listing) { l.add(p) })
		})
		return err
	})
	update(func(l *listing) { l.Running, l.err = false, err })
}

// findKey adds its rows at the end, because only then are their states and results known.
func (s *searches) findKey(ctx context.Context, key string, update func(func(*listing))) error {
	found, err := ops.FindKey(ctx, s.store.Operations(), key, "", func(p ops.Progress) {
		update(func(l *listing) { l.Total, l.Percent = p.Total, p.Percent })
	})
	update(func(l *listing) {
		l.Total, l.Caveat = 0, found.Caveat()
		l.add(ops.Progress{New: found.Operations})
	})
	return err
}

func (*listing) NoProof() string { return ops.NoProof }

func (l *listing) add(p ops.Progress) {
	l.Total, l.Percent = l.Total+len(p.New), p.Percent
	now := time.Now()
	for _, o := range p.New {
		l.Rows = append(l.Rows, row{o, now.Add(-o.Age)})
	}
	slices.SortStableFunc(l.Rows, func(a, b row) int { return a.Began.Compare(b.Began) })
	l.Rows = l.Rows[:min(len(l.Rows), maxRows)]
}

// state returns the search with this id, and keeps it running.
func (s *searches) state(id int, q question) listing {
	s.mu.Lock()
	defer s.mu.Unlock()
	if id == 0 || id != s.now.id {
		return listing{question: q, err: errAbandoned}
	}
	s.idle.Reset(abandonAfter)
	l := s.now
	l.Rows = slices.Clone(l.Rows)
	return l
}

func (c *Console) list(w http.ResponseWriter, r *http.Request) {
	query := r.URL.Query()
	q := question{Label: strings.TrimSpace(query.Get("label")), Key: strings.TrimSpace(query.Get("find"))}
	id, err := strconv.Atoi(query.Get("search"))
	if err != nil {
		id = c.searches.start(q)
	}
	l := c.searches.state(id, q)
	f := frame{Title: "Operations", Tab: "operations", Body: &l}
	switch {
	case l.Running:
		f.Poll, f.PollMilli = "/operations?"+url.Values{"search": {strconv.Itoa(id)}, "label": {q.Label}, "find": {q.Key}}.Encode(), progressEvery.Milliseconds()
	case errors.Is(l.err, errAbandoned):
		l.Problem = &notice{neutral, "The search was stopped.", "Its page was not in view, or another search has begun. Search again.", ""}
	case l.err != nil:
		l.Problem = new(trouble(c.target.Explain(l.err)))
	}
	c.page(w, http.StatusOK, "operations", f)
}
