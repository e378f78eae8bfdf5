package gateway

import (
	"cmp"
	"context"
	"errors"
	"net/url"
	"slices"
	"sync"
	"time"

	"github.com/hapaxkv/hapax/internal/app/gateway/registry"
	"github.com/hapaxkv/hapax/internal/app/gateway/settings"
	"github.com/hapaxkv/hapax/internal/app/inbox"
)

// This file lets stored events follow their URL when the routes change. They stay in their inbox, with their ids and their
// history, so nothing is copied, and a gateway may die at any time. The route that has the URL now delivers them.

// addEarlierRoutes gives a deliverer to each inbox that has lost its route to others.
func (g *generation) addEarlierRoutes() error {
	for _, heir := range g.config.Routes {
		for _, earlier := range heir.EarlierRoutes() {
			name := earlier.InboxName()
			g.earlierLines[name] = &lines{}
			if g.inboxRoutes[name] == nil {
				if _, err := g.newRoute(earlier); err != nil {
					return err
				}
			}
		}
	}
	return nil
}

// awaitsHandover reports whether the inbox must deliver nothing yet, because it may have to take over a pause.
func (d *deliverer) awaitsHandover() bool {
	_, pending := d.rt.g.member.handovers.Load(d.name)
	return pending
}

// takeOverPause pauses an inbox that has just got its URLs from a paused one. It does so only once, so that the operator
// can resume each inbox. An inbox that was in use before goes on: one tenant's pause must not stop all others (E6).
func (g *generation) takeOverPause(ctx context.Context, name string) error {
	pending, ok := g.member.handovers.Load(name)
	if !ok {
		return nil
	}
	h := pending.(registry.Handover)
	all, err := g.inboxes.Routes(ctx)
	sources := slices.DeleteFunc(all, func(s inbox.Status) bool { return !slices.Contains(h.From, s.Route) })
	switch paused := slices.IndexFunc(sources, func(s inbox.Status) bool { return s.Paused }); {
	case err != nil && len(sources) < len(h.From):
		return err
	case paused < 0:
	case h.Merged:
		g.log.Warn("The URLs of a paused inbox now belong to a route that was in use before, so that pause does not hold their new events. "+
			"To hold them, pause this route with hapax inbox pause", "route", name, "from", sources[paused].Route)
	default:
		if err := g.inboxes.SetPaused(ctx, name, true); err != nil {
			return err
		}
		g.log.Warn("The inbox is paused, because it has the URLs of a paused inbox now. Resume both with hapax inbox resume", "route", name, "from", sources[paused].Route)
	}
	registry.EndHandover(ctx, g.store.Values(), name)
	g.member.handovers.Delete(name)
	return nil
}

// heirOf returns the route that delivers an event of rt's inbox, or nil if there is none.
func (rt *route) heirOf(e *inbox.Event) *route {
	if len(rt.g.earlierLines) == 0 {
		return rt
	}
	if target, err := url.ParseRequestURI(e.URI); err == nil {
		found, _ := rt.g.config.Find(settings.HostOf(e.Host), pathOf(target), e.Method)
		if found != nil && slices.Contains(found.EarlierInboxes(), rt.InboxName()) {
			return rt.g.routes[found]
		}
	}
	if rt.IsEarlier() {
		return nil
	}
	return rt
}

// routeFor returns the route that makes this delivery. If that is nil, the result says why the event waits.
func (rt *route) routeFor(d inbox.Delivery) (*route, inbox.Result) {
	if d.Event == nil {
		return rt, inbox.Result{}
	}
	heir := rt.heirOf(d.Event)
	switch err := cmp.Or(heir, rt).checkSecret(rt.InboxName(), d.Event); {
	case errors.Is(err, errForeignSecret):
		return nil, inbox.Result{Outcome: inbox.Blocked, Foreign: true, Problem: err.Error()}
	case err != nil:
		return nil, inbox.Result{Outcome: inbox.Stalled, Problem: err.Error()}
	case heir == nil:
		return nil, inbox.Result{Outcome: inbox.Blocked, Problem: "no route of this sender has the event's URL now. Add one, or use hapax inbox move"}
	case d.Event.Order == "":
		return heir, inbox.Result{}
	}
	for _, name := range heir.EarlierInboxes() {
		if name == rt.InboxName() {
			continue
		}
		if waits, err := heir.waitsFor(name, d); err != nil {
			return nil, inbox.Result{Outcome: inbox.Stalled, Problem: err.Error()}
		} else if waits {
			return nil, inbox.Result{Outcome: inbox.InProgress, Problem: "an earlier event of its order is in the inbox " + name}
		}
	}
	return heir, inbox.Result{}
}

// lines has the waiting events of an earlier inbox, by their order.
type lines struct {
	sync.Mutex
	events map[string][]listed // the oldest first
	until  time.Time           // gateways with the old configuration may add more
}

type listed struct {
	id       string
	received time.Time
}

// waitsFor reports whether the earlier inbox with this name has an event that rt must deliver before d.
func (rt *route) waitsFor(name string, d inbox.Delivery) (bool, error) {
	ctx, cancel := context.WithTimeout(rt.g.retired, time.Minute)
	defer cancel()
	line, err := rt.g.earlierLines[name].of(ctx, rt.g.inboxes, name, d.Event.Order)
	if err != nil {
		return false, err
	}
	for _, before := range slices.Backward(line) { // the last one waits for all others
		if !before.received.Before(d.Received) {
			continue
		}
		switch entry, e, err := rt.g.inboxes.Get(ctx, name, before.id); {
		case errors.Is(err, inbox.ErrNotFound), errors.Is(err, inbox.ErrMalformed):
		case err != nil:
			return false, err
		case entry.State == inbox.Waiting && e != nil && rt.g.inboxRoutes[name].rt.heirOf(e) == rt:
			return true, nil
		}
	}
	return false, nil
}

func (l *lines) of(ctx context.Context, store inbox.Store, name, order string) ([]listed, error) {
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
