package console

import (
	"cmp"
	"context"
	"errors"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/hapaxkv/hapax/internal/app/inboxops"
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
	named bool      // the search names it. Otherwise the text is only somewhere in its label
}

func (r row) Open() time.Duration { return time.Since(r.since) }

// question is what a person searches for.
type question struct {
	Text  string // of the search box
	Since string // a time, a date or an age, as for --since
	Until string

	IsKept bool   // the caller is that of the last search, so the person may have forgotten it
	caller string // private, so that no template can print it
}

func questionOf(form url.Values) question {
	field := func(name string) string { return strings.TrimSpace(form.Get(name)) }
	return question{Text: field("find"), Since: field("since"), Until: field("until")}
}

// link returns the address of the results of the search with this id. With the id 0, it starts a search without a caller.
func (q question) link(id int) string {
	form := url.Values{"find": {q.Text}, "since": {q.Since}, "until": {q.Until}}
	if id != 0 {
		form.Set("search", strconv.Itoa(id))
	}
	return "/operations?" + form.Encode()
}

func (q question) period() (p ops.Period, err error) {
	now := time.Now()
	if q.Since != "" {
		p.Since, err = ops.ParseSince(q.Since, now)
	}
	if q.Until != "" && err == nil {
		p.Until, err = ops.ParseUntil(q.Until, now)
	}
	return p, cmp.Or(err, p.Validate())
}

// listing is the state of a search.
type listing struct {
	question
	Caveat             string  // about the records that could not be checked, or have no time
	Unlabelled         *notice // about the records that may be anybody's
	LongCaller         *notice
	Rows               []row // the named ones, and then the oldest. For a caller: the newest
	Events             []inboxops.Event
	Total, Percent     int
	Unchecked, Running bool
	More               bool // the caller has older operations too
	ByClaim            bool // the text of the field has matched one claim of a caller, so the rows can have several callers
	Began              time.Time
	Problem            *notice

	id     int
	within ops.Period
	seen   map[string]bool // the keys of all rows, also of those that are not shown
	err    error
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
func (s *searches) start(q question, period ops.Period) int {
	s.mu.Lock()
	l := s.now
	if l.question != q || !l.Running {
		if l.Running {
			s.stop(errAbandoned)
		}
		ctx, stop := context.WithCancelCause(context.Background())
		s.now = listing{question: q, Running: true, Began: time.Now(), id: l.id + 1, within: period}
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
		since := fresh.within.Since.WithLag(ctx, s.store.Operations(), fresh.Text != "" || fresh.ByCaller())
		update(func(l *listing) { l.within.Since = since })
		query := inboxops.Query{Query: ops.Query{Key: fresh.Text, Since: since.InStore(), Until: fresh.within.Until.Time}}
		if fresh.ByCaller() {
			return s.searchCaller(ctx, fresh.caller, query, update)
		}
		return s.search(ctx, fresh.question, query, update)
	})
	update(func(l *listing) { l.Running, l.err = false, err })
}

// search takes the quick steps first, so that their rows are shown while it reads all records.
func (s *searches) search(ctx context.Context, q question, query inboxops.Query, update func(func(*listing))) error {
	named := slices.DeleteFunc(ops.LookByText(ctx, s.store.Operations(), q.Text), query.Excludes)
	update(func(l *listing) { l.add(named, true) })
	_, err := ops.List(ctx, s.store.Operations(), ops.Filter{Label: q.Text, Since: query.Since, Until: query.Until}, func(p ops.Progress) {
		update(func(l *listing) {
			l.add(p.New, false)
			if q.Text == "" {
				l.Percent = p.Percent
			}
		})
	})
	if err != nil || q.Text == "" {
		return err
	}
	query.OnOperation = func(o ops.Operation) { update(func(l *listing) { l.add([]ops.Operation{o}, true) }) }
	query.OnEvent = func(e inboxops.Event) { update(func(l *listing) { l.addEvent(e) }) }
	found, err := inboxops.FindKey(ctx, s.store, query, func(p ops.Progress) {
		update(func(l *listing) { l.Percent = p.Percent })
	})
	update(func(l *listing) {
		l.add(found.Operations, true)
		l.noteGaps(found)
		l.Events = found.Events[:min(len(found.Events), maxRows)]
	})
	return err
}

// noteGaps takes what a search could not check or show.
func (l *listing) noteGaps(found inboxops.Found) {
	l.Caveat, l.Unchecked = strings.TrimSpace(found.TimelessNote()+" "+found.Caveat()), found.Unchecked > 0
	if found.Unlabelled > 0 && (l.ByCaller() || len(l.Rows) == 0) { // for a key that was found, the caveat is enough
		note := ops.UnlabelledNote(found.Unlabelled, "search for its id, without a caller or a period")
		l.Unlabelled = &notice{warn, "This search may miss payments.", note, ""}
	}
	if found.CallerNote != "" {
		l.LongCaller = &notice{warn, "This search may miss payments.", found.CallerNote, ""}
	}
	if found.Unusable != nil {
		l.Problem = new(unusable(found.Unusable))
	}
}

func (*listing) NoProof() string { return ops.NoProof }

// Period says which period was searched, or returns "" if there is none.
func (l *listing) Period() string {
	return strings.TrimSpace(l.within.Covered() + " " + l.within.Note())
}

// addEvent counts an event, and shows it in the order of the search. At its end, the search sorts the events.
func (l *listing) addEvent(e inboxops.Event) {
	if l.Total++; len(l.Events) < maxRows {
		l.Events = append(l.Events, e)
	}
}

// Shown counts the rows of both tables.
func (l *listing) Shown() int { return len(l.Rows) + len(l.Events) }

// add counts each operation once. A named one replaces its earlier row.
func (l *listing) add(found []ops.Operation, named bool) {
	if l.seen == nil {
		l.seen = map[string]bool{}
	}
	now := time.Now()
	for _, o := range found {
		switch {
		case !l.seen[o.Key]:
			l.seen[o.Key] = true
			l.Total++
		case named:
			l.Rows = slices.DeleteFunc(l.Rows, func(r row) bool { return r.Key == o.Key })
		default:
			continue
		}
		l.Rows = append(l.Rows, row{o, now.Add(-o.Age), named})
	}
	slices.SortStableFunc(l.Rows, func(a, b row) int {
		switch {
		case a.named == b.named:
			return a.Began.Compare(b.Began)
		case a.named:
			return -1
		}
		return 1
	})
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
	q := questionOf(query)
	period, err := q.period()
	if err != nil {
		l := listing{question: q, Problem: &notice{warn, "Nothing was searched.", "Correct the period, or leave it empty.", err.Error()}}
		c.page(w, http.StatusBadRequest, "operations", frame{Title: "Operations", Tab: "operations", Body: &l})
		return
	}
	id, err := strconv.Atoi(query.Get("search"))
	if err != nil {
		id = c.searches.start(q, period)
	}
	l := c.searches.state(id, q)
	f := frame{Title: "Operations", Tab: "operations", Body: &l}
	switch {
	case l.Running:
		f.Poll, f.PollMilli = q.link(id), progressEvery.Milliseconds()
	case errors.Is(l.err, errAbandoned):
		l.Problem = &notice{neutral, "The search was stopped.", "Its page was not in view, or another search has begun. Search again.", ""}
	case l.err != nil:
		l.Problem = new(trouble(c.target.Explain(l.err)))
	}
	c.page(w, http.StatusOK, "operations", f)
}
