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

// row is an open operation in the list.
type row struct {
	ops.Operation
	since time.Time // by our clock
}

func (r row) Open() time.Duration { return time.Since(r.since) }

// listing is the state of a search.
type listing struct {
	Label          string
	Rows           []row // the oldest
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
func (s *searches) start(label string) int {
	s.mu.Lock()
	l := s.now
	if l.Label != label || !l.Running {
		if l.Running {
			s.stop(errAbandoned)
		}
		ctx, stop := context.WithCancelCause(context.Background())
		s.now = listing{Label: label, Running: true, Began: time.Now(), id: l.id + 1}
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
		_, err := ops.List(ctx, s.store.Operations(), ops.Filter{Label: fresh.Label}, func(p ops.Progress) {
			update(func(l *listing) { l.add(p) })
		})
		return err
	})
	update(func(l *listing) { l.Running, l.err = false, err })
}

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
func (s *searches) state(id int, label string) listing {
	s.mu.Lock()
	defer s.mu.Unlock()
	if id == 0 || id != s.now.id {
		return listing{Label: label, err: errAbandoned}
	}
	s.idle.Reset(abandonAfter)
	l := s.now
	l.Rows = slices.Clone(l.Rows)
	return l
}

func (c *Console) list(w http.ResponseWriter, r *http.Request) {
	query := r.URL.Query()
	label := strings.TrimSpace(query.Get("label"))
	id, err := strconv.Atoi(query.Get("search"))
	if err != nil {
		id = c.searches.start(label)
	}
	l := c.searches.state(id, label)
	f := frame{Title: "Operations", Tab: "operations", Body: &l}
	switch {
	case l.Running:
		f.Poll, f.PollMilli = "/operations?"+url.Values{"search": {strconv.Itoa(id)}, "label": {label}}.Encode(), progressEvery.Milliseconds()
	case errors.Is(l.err, errAbandoned):
		l.Problem = &notice{neutral, "The search was stopped.", "Its page was not in view, or another search has begun. Search again.", ""}
	case l.err != nil:
		l.Problem = new(trouble(c.target.Explain(l.err)))
	}
	c.page(w, http.StatusOK, "operations", f)
}
