package inboxops

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/hapaxkv/hapax/internal/app/inbox"
	"github.com/hapaxkv/hapax/internal/app/inbox/intakelog"
	"github.com/hapaxkv/hapax/internal/app/store"
	"github.com/hapaxkv/hapax/internal/app/termtext"
)

const (
	// sampleEvents is how many of the oldest and of the newest events of a state a survey reads.
	sampleEvents = 500
	maxFailures  = 10
)

// Route is what the person on call must know about an inbox.
type Route struct {
	inbox.Status
	troubles
	Intake  intakelog.Log
	Refusal *intakelog.Refusal // the newest one that needs a person, or nil

	intakeErr error
}

type troubles struct {
	Failures   []Failures // the largest first
	Incomplete string     // says what Failures leaves out, or is ""

	failing, blocked, behind int // waiting events
}

// Failures are the undelivered events of one URL and type that have failed, hang or are blocked.
type Failures struct {
	URL, ShortURL, Type string
	Waiting, Dead       int
	Oldest              time.Time // arrival
	Result, Detail      string    // of the last attempt, such as a status and the start of the answer

	last time.Time // see trouble
}

// Surveyor looks at the inboxes of a store. It is safe from any goroutine.
type Surveyor struct {
	inboxes inbox.Store
	values  store.Values

	mu     sync.Mutex
	kept   map[string]keptTroubles // by route
	denied error                   // asking again would fill the ACL log
}

type keptTroubles struct {
	troubles
	until time.Time
}

// NewSurveyor does not use the network.
func NewSurveyor(inboxes inbox.Store, values store.Values) *Surveyor {
	return &Surveyor{inboxes: inboxes, values: values, kept: map[string]keptTroubles{}}
}

// Survey returns this route, or all routes for "".
func (s *Surveyor) Survey(ctx context.Context, route string) (all []Route, err error) {
	statuses, err := Routes(ctx, s.inboxes, route)
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, status := range statuses {
		r := Route{Status: status, troubles: s.troublesOf(ctx, status), intakeErr: s.denied}
		if s.denied == nil {
			r.Intake, r.intakeErr = intakelog.Read(ctx, s.values, r.Route)
		}
		if store.IsDenied(r.intakeErr) {
			s.denied = fmt.Errorf("the store's user needs %s", store.ValuePermissions)
			r.intakeErr = s.denied
		}
		r.Refusal = s.openRefusal(ctx, r)
		s.forgetOldSettings(ctx, &r)
		all = append(all, r)
	}
	return all, err
}

// troublesOf keeps the result for a large backlog for some seconds, because an open console asks again and again.
func (s *Surveyor) troublesOf(ctx context.Context, status inbox.Status) troubles {
	const smallBacklog, keepFor = 200, 5 * time.Second
	if kept := s.kept[status.Route]; status.Waiting+status.Dead > smallBacklog && time.Now().Before(kept.until) {
		return kept.troubles
	}
	sample, err := s.sample(ctx, status)
	t := troublesIn(sample)
	if err != nil {
		t.Incomplete = "Not all events could be read: " + err.Error()
	} else if max(status.Waiting, status.Dead) > 2*sampleEvents {
		t.Incomplete = strings.TrimSpace(fmt.Sprintf("Failures are counted among the %d oldest and newest undelivered events. %s", len(sample), t.Incomplete))
	}
	s.kept[status.Route] = keptTroubles{t, time.Now().Add(keepFor)}
	return t
}

// sample returns the events that run, and both ends of the backlog and of the dead letters.
func (s *Surveyor) sample(ctx context.Context, status inbox.Status) (all []Event, err error) {
	seen := map[string]bool{}
	for state, events := range map[inbox.State]int{inbox.Running: status.Running, inbox.Waiting: status.Waiting, inbox.Dead: status.Dead} {
		for newestFirst, needed := range map[bool]bool{false: events > 0, true: events > sampleEvents} {
			if !needed {
				continue
			}
			search := search{store: s.inboxes, State: state, NewestFirst: newestFirst, pageEvents: sampleEvents}
			err := search.scan(ctx, &status, func(e Event) bool {
				if !seen[e.ID] {
					seen[e.ID], all = true, append(all, e)
				}
				return search.found < sampleEvents
			})
			if err != nil {
				return all, err
			}
		}
	}
	return all, nil
}

// trouble returns why an undelivered event is among the Failures, and since when. Otherwise result is "".
//
// An event that crashes the service makes it unreachable for all. So an attempt that has reached the service says more
// than a later one that has not, and at is zero for the second kind.
func (e Event) trouble() (result, detail string, at time.Time) {
	var last inbox.Attempt
	if len(e.Attempts) > 0 {
		last = e.Attempts[len(e.Attempts)-1]
	}
	switch {
	case e.Running && !e.Started.IsZero() && time.Since(e.Started) > hangsAfter:
		return Hanging, "no answer for " + termtext.Span(time.Since(e.Started)), time.Now()
	case e.Erased:
		return Blocked, "the body has expired", time.Now()
	case e.Problem != "":
		return Blocked, e.Problem, time.Now()
	case len(e.Attempts) == 0 || last.Status/100 == 2: // the second is a replay
		return "", "", at
	}
	for _, a := range slices.Backward(e.Attempts) {
		if a.Status/100 == 2 {
			break
		} else if reachedService(a) {
			return Result(a), Detail(a), a.At
		}
	}
	return Result(last), Detail(last), at
}

func troublesIn(events []Event) (t troubles) {
	index, urls := map[[2]string]int{}, ShortURLs(events)
	for n, e := range events {
		if e.Behind != "" {
			t.behind++
		}
		result, detail, at := e.trouble()
		if result == "" {
			continue
		}
		i, known := index[[2]string{e.URL, e.Type}]
		if !known {
			i, index[[2]string{e.URL, e.Type}] = len(t.Failures), len(t.Failures)
			t.Failures = append(t.Failures, Failures{URL: e.URL, ShortURL: urls[n], Type: e.Type, Oldest: e.Received})
		}
		f := &t.Failures[i]
		if !at.Before(f.last) {
			f.Result, f.Detail, f.last = result, detail, at
		}
		if e.Received.Before(f.Oldest) {
			f.Oldest = e.Received
		}
		switch {
		case e.State == inbox.Dead:
			f.Dead++
		case result == Blocked:
			f.Waiting, t.blocked = f.Waiting+1, t.blocked+1
		default:
			f.Waiting, t.failing = f.Waiting+1, t.failing+1
		}
	}
	slices.SortFunc(t.Failures, func(a, b Failures) int {
		return cmp.Or(b.Waiting+b.Dead-a.Waiting-a.Dead, cmp.Compare(a.URL, b.URL), cmp.Compare(a.Type, b.Type))
	})
	if len(t.Failures) > maxFailures {
		t.Incomplete, t.Failures = fmt.Sprintf("These are the %d largest of %d groups.", maxFailures, len(t.Failures)), t.Failures[:maxFailures]
	}
	return t
}
