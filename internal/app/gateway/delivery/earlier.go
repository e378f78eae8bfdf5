package delivery

import (
	"cmp"
	"context"
	"errors"
	"net/url"
	"slices"
	"sync"
	"time"

	"github.com/hapaxkv/hapax/internal/app/gateway/upstream"
	"github.com/hapaxkv/hapax/internal/app/inbox"
	"github.com/hapaxkv/hapax/internal/app/routing"
	"github.com/hapaxkv/hapax/internal/app/routing/registry"
)

// This file lets stored events follow their URL when the routes change. They stay in their inbox, with their ids and their
// history, so nothing is copied, and a gateway may die at any time. The route that has the URL now delivers them.

// awaitsHandover reports whether the inbox must deliver nothing yet, because it may have to take over a pause.
func (in *Inbox) awaitsHandover() bool {
	_, pending := in.set.handovers.Load(in.name)
	return pending
}

// endHandovers lets each of these inboxes take over a pause, if it has just got its URLs from another one.
func (set *Set) endHandovers(ctx context.Context, batch []*Inbox) (err error) {
	statuses := sync.OnceValues(func() ([]inbox.Status, error) { return set.host.Store.Routes(ctx) })
	var ended []string
	for _, in := range batch {
		pending, ok := set.handovers.Load(in.name)
		if !ok {
			continue
		}
		failed := set.takeOverPause(ctx, pending.(registry.Handover), statuses)
		if failed == nil {
			ended = append(ended, in.name)
		}
		err = cmp.Or(err, failed)
	}
	if ended != nil {
		registry.EndHandovers(ctx, set.host.Values, ended...)
	}
	for _, name := range ended {
		set.handovers.Delete(name)
	}
	return err
}

// takeOverPause pauses an inbox that has just got its URLs from a paused one. That happens only once, so that the operator
// can resume each inbox. An inbox that was in use before goes on: one tenant's pause must not stop all others (E6).
func (set *Set) takeOverPause(ctx context.Context, h registry.Handover, statuses func() ([]inbox.Status, error)) error {
	name := h.To
	all, err := statuses()
	sources := slices.DeleteFunc(slices.Clone(all), func(s inbox.Status) bool { return !slices.Contains(h.From, s.Route) })
	switch paused := slices.IndexFunc(sources, func(s inbox.Status) bool { return s.Paused }); {
	case err != nil && len(sources) < len(h.From):
		return err
	case paused < 0:
	case h.Merged:
		set.host.Log.Warn("The URLs of a paused inbox now belong to a route that was in use before, so that pause does not hold their new events. "+
			"To hold them, pause this route with hapax inbox pause", "route", name, "from", sources[paused].Route)
	default:
		if err := set.host.Store.SetPaused(ctx, name, true); err != nil {
			return err
		}
		set.host.Log.Warn("The inbox is paused, because it has the URLs of a paused inbox now. Resume both with hapax inbox resume", "route", name, "from", sources[paused].Route)
	}
	return nil
}

// heirOf returns the route that delivers an event of this inbox, or nil if there is none.
func (in *Inbox) heirOf(e *inbox.Event) *Inbox {
	if len(in.set.backlogs) == 0 {
		return in
	}
	if target, err := url.ParseRequestURI(e.URI); err == nil {
		found, _ := in.set.config.Find(routing.HostOf(e.Host), upstream.PathOf(target), e.Method)
		if found != nil && slices.Contains(found.EarlierInboxes(), in.name) {
			return in.set.inboxes[found.InboxName()]
		}
	}
	if in.route.IsEarlier() {
		return nil
	}
	return in
}

// routeFor returns the route that makes this delivery. If that is nil, the result says why the event waits.
func (in *Inbox) routeFor(d inbox.Delivery) (*Inbox, inbox.Result) {
	if d.Event == nil {
		return in, inbox.Result{}
	}
	heir := in.heirOf(d.Event)
	switch err := cmp.Or(heir, in).checkSecret(in.name, d.Event); {
	case errors.Is(err, errForeignSecret):
		return nil, inbox.Result{Outcome: inbox.Blocked, Foreign: true, Problem: err.Error()}
	case err != nil:
		return nil, inbox.Result{Outcome: inbox.Stalled, Isolated: in.set.retired.Err() == nil, Problem: err.Error()}
	case heir == nil:
		return nil, inbox.Result{Outcome: inbox.Blocked, Problem: "no route of this sender has the event's URL now. Add one, or use hapax inbox move"}
	case d.Event.Order == "":
		return heir, inbox.Result{}
	}
	for _, name := range heir.route.EarlierInboxes() {
		if name == in.name {
			continue
		}
		if waits, err := heir.waitsFor(name, d); err != nil {
			return nil, inbox.Result{Outcome: inbox.Stalled, Isolated: in.set.retired.Err() == nil, Problem: err.Error()}
		} else if waits {
			return nil, inbox.Result{Outcome: inbox.InProgress, Problem: "an earlier event of its order is in the inbox " + name}
		}
	}
	return heir, inbox.Result{}
}

// backlog has the waiting events of an earlier inbox, by their value of order-by.
type backlog struct {
	sync.Mutex
	events map[string][]listed // the oldest first
	until  time.Time           // then the list is read again, because gateways with the old configuration may add events
}

type listed struct {
	id       string
	received time.Time
}

// waitsFor reports whether the earlier inbox with this name has an event that this route must deliver before d.
func (in *Inbox) waitsFor(name string, d inbox.Delivery) (bool, error) {
	ctx, cancel := context.WithTimeout(in.set.retired, time.Minute)
	defer cancel()
	line, err := in.set.backlogs[name].of(ctx, in.host.Store, name, d.Event.Order)
	if err != nil {
		return false, err
	}
	for _, before := range slices.Backward(line) { // the last one waits for all others
		if !before.received.Before(d.Received) {
			continue
		}
		switch entry, e, err := in.host.Store.Get(ctx, name, before.id); {
		case errors.Is(err, inbox.ErrNotFound), errors.Is(err, inbox.ErrMalformed):
		case err != nil:
			return false, err
		case entry.State == inbox.Waiting && e != nil && in.set.inboxes[name].heirOf(e) == in:
			return true, nil
		}
	}
	return false, nil
}

func (l *backlog) of(ctx context.Context, store inbox.Store, name, order string) ([]listed, error) {
	l.Lock()
	defer l.Unlock()
	began := time.Now()
	if began.Before(l.until) {
		return l.events[order], nil
	}
	const pageEvents = 500
	events := map[string][]listed{}
	for cursor, more := "", true; more; more = cursor != "" {
		page, next, err := store.List(ctx, name, inbox.Filter{State: inbox.Waiting}, cursor, pageEvents)
		if err != nil {
			return nil, err
		}
		for _, e := range page {
			if e.Order != "" {
				events[e.Order] = append(events[e.Order], listed{e.ID, e.Received})
			}
		}
		cursor = next
	}
	l.events, l.until = events, time.Now().Add(max(time.Second, 10*time.Since(began))) // a long backlog is read less often
	return events[order], nil
}
