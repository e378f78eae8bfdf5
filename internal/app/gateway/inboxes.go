package gateway

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/hapaxkv/hapax/internal/app/gateway/registry"
	"github.com/hapaxkv/hapax/internal/app/gateway/settings"
	"github.com/hapaxkv/hapax/internal/app/inbox"
	"github.com/hapaxkv/hapax/internal/clientkit/leader"
	"github.com/hapaxkv/hapax/internal/clientkit/operation"
)

const (
	watchPause = inbox.UnattendedAfter / 4
	tidyPause  = time.Hour
)

// openInboxes returns an error if the store is unfit for them. Any other error may pass, and the watch tries again.
func (g *generation) openInboxes() error {
	for name, d := range g.inboxRoutes {
		if d.rt.Inbox.On {
			if err := g.attend(d); errors.Is(err, inbox.ErrUnfit) {
				return fmt.Errorf("route %s: %w", name, err)
			} else if errors.Is(err, context.DeadlineExceeded) { // each further route would wait as long
				return nil
			}
		}
	}
	// The first request to a route whose inbox is off must know whether that inbox has events: see confirmRequest.
	if slices.ContainsFunc(g.config.Routes, func(r *settings.Route) bool { return r.Webhook != nil && !r.Inbox.On }) {
		ctx, cancel := context.WithTimeout(g.retired, registryTimeout)
		defer cancel()
		_, _ = g.surveyInboxes(ctx)
	}
	return nil
}

// surveyInboxes returns the status of all inboxes, and notes which have events.
func (g *Gateway) surveyInboxes(ctx context.Context) ([]inbox.Status, error) {
	all, err := g.inboxes.Routes(ctx)
	for _, s := range all {
		g.upkeep.occupied.Store(s.Route, s.Waiting+s.Dead+s.Delivered > 0)
	}
	return all, err
}

func (g *generation) attend(d *deliverer) error {
	ctx, cancel := context.WithTimeout(g.retired, d.rt.service.Timeout)
	defer cancel()
	if err := g.inboxes.Attend(ctx, d.name); err != nil {
		return err
	}
	return errors.Join(g.takeOverPause(ctx, d.name), d.rt.rememberSecrets(ctx))
}

// inboxUpkeep is the state of the watch that survives a reload. Otherwise frequent reloads would repeat the hourly
// warnings, and no long Tidy would ever end.
type inboxUpkeep struct {
	occupied sync.Map   // for the name of each inbox: whether it had events at the last look
	tidying  sync.Mutex // one at a time, and apart from the watch, because it can take minutes

	mu   sync.Mutex
	seen map[string]seenInbox
}

// seenInbox is what the last look at an inbox has left.
type seenInbox struct {
	tidied  time.Time
	evicted int
	role    inboxRole
}

// inboxRole says what an inbox is to this gateway.
type inboxRole int

const (
	ownInbox      inboxRole = iota + 1 // this gateway delivers its events
	othersInbox                        // other gateways do, or it is another service's
	orphanedInbox                      // it may be this service's, and no gateway has its route
)

func (u *inboxUpkeep) isEmpty(name string) bool {
	occupied, _ := u.occupied.Load(name)
	return occupied != true
}

// note remembers a look at an inbox. Tidy and the warnings are due after the interval, or when the role has changed.
func (u *inboxUpkeep) note(s inbox.Status, role inboxRole, interval time.Duration) (before seenInbox, due bool) {
	u.mu.Lock()
	defer u.mu.Unlock()
	if u.seen == nil {
		u.seen = map[string]seenInbox{}
	}
	before, known := u.seen[s.Route]
	if !known {
		before.evicted = s.Evicted
	}
	now := seenInbox{before.tidied, s.Evicted, role}
	due = role != before.role || time.Since(before.tidied) >= interval
	if due {
		now.tidied = time.Now()
	}
	u.seen[s.Route] = now
	return before, due
}

// inboxWatch looks after all inboxes of the store, also those that the configuration no longer has.
type inboxWatch struct {
	*generation
	roles   map[string]inboxRole // at the last look of this generation
	running sync.WaitGroup
}

func (g *generation) newInboxWatch() *inboxWatch {
	return &inboxWatch{generation: g, roles: map[string]inboxRole{}}
}

// watchInboxes starts the deliverers, and runs until a stop begins. It ends at once if neither the configuration nor the store has an inbox.
func (g *generation) watchInboxes() {
	w, configured := g.newInboxWatch(), false
	defer w.running.Wait()
	for _, d := range g.inboxRoutes {
		if d.rt.Inbox.On {
			configured = true
			g.log.Info("The inbox is on", "route", d.name, "secrets", strings.Join(d.rt.Webhook.ListedNames(), ","))
			d.Start(d.rt.g.retired)
		}
	}
	for failing := false; ; {
		err := w.look()
		if !configured && len(w.roles) == 0 && (err == nil || leader.HasCode(err, "NOPERM")) {
			return
		}
		if err != nil && !failing && g.retired.Err() == nil {
			g.log.Warn("Cannot look after the inboxes", "reason", err)
		}
		failing = err != nil
		select {
		case <-g.retired.Done():
			return
		case <-time.After(watchPause):
		}
	}
}

func (w *inboxWatch) look() (err error) {
	err = w.attendAll()
	ctx, cancel := context.WithTimeout(w.retired, watchPause)
	defer cancel()
	all, failed := w.surveyInboxes(ctx)
	for _, s := range all {
		d := w.inboxRoutes[s.Route]
		if d != nil && !d.rt.Inbox.On && s.Waiting+s.Dead+s.Delivered > 0 {
			// The inbox can be that of a service which has joined only just now.
			if w.renewRegistration() == nil && !d.isForeign() {
				err = errors.Join(err, w.attend(d))
				d.Start(d.rt.g.retired)
			} else {
				d = nil
			}
		}
		w.lookAfter(s, d)
	}
	return errors.Join(err, failed)
}

// attendAll attends the routes side by side, because each one of a group that is down may take its whole timeout (E6).
func (w *inboxWatch) attendAll() error {
	names := slices.Sorted(maps.Keys(w.inboxRoutes))
	errs := make([]error, len(names))
	var attending sync.WaitGroup
	for i, name := range names {
		if d := w.inboxRoutes[name]; d.rt.Inbox.On {
			attending.Go(func() { errs[i] = w.attend(d) })
		}
	}
	attending.Wait()
	return errors.Join(errs...)
}

// roleOf returns the role of an inbox. d is nil if this gateway does not deliver from it.
func (w *inboxWatch) roleOf(s inbox.Status, d *deliverer) inboxRole {
	owner := w.member.view.Load().Owners[s.Route]
	switch {
	case d != nil:
		return ownInbox
	case owner == registry.OtherService:
		return othersInbox
	case s.Unattended, w.config.OwnsStore():
		return orphanedInbox
	// At a start or a reload, the gateway that attended last may be the one that we replace. Later, the view may be
	// too old to know a new gateway.
	case owner == registry.StoppedGateway && w.roles[s.Route] != othersInbox:
		return orphanedInbox
	}
	return othersInbox
}

// lookAfter tidies an inbox and repeats the warnings about it, when that is due. d is as in roleOf.
func (w *inboxWatch) lookAfter(s inbox.Status, d *deliverer) {
	role, retention := w.roleOf(s, d), operation.MaxRetention
	if role == ownInbox {
		retention = d.rt.Retention
		if w.roles[s.Route] != ownInbox && s.Waiting+s.Dead > 0 {
			w.running.Go(func() { d.rt.warnOfGoneSecrets(w.retired) })
		}
	}
	w.roles[s.Route] = role
	before, due := w.upkeep.note(s, role, min(tidyPause, retention/4))
	if s.Evicted > before.evicted {
		w.log.Warn("Forgot delivered events early, because the store's memory or disk is nearly full. They cannot be replayed. Raise maxmemory or max-store-memory, or enlarge the disk",
			"route", s.Route, "events", s.Evicted-before.evicted)
	}
	if !due {
		return
	}
	if s.Waiting+s.Dead > 0 {
		w.logBacklog(s, role)
	} else if role == orphanedInbox && before.role != role {
		w.warnOfUnknownRoute(s.Route)
	}
	if role == ownInbox || s.Unattended {
		w.running.Go(func() { w.tidy(s.Route, retention) })
	}
}

// logBacklog says nothing about the events that other gateways deliver (E9).
func (w *inboxWatch) logBacklog(s inbox.Status, role inboxRole) {
	log := w.log.With("route", s.Route, "waiting", s.Waiting, "dead", s.Dead)
	switch d := w.inboxRoutes[s.Route]; {
	case role == ownInbox && s.Dead > 0:
		log.Warn("The inbox has dead letters. Retry or drop them with hapax inbox")
	case d != nil && d.rt.IsEarlier():
		log.Info("Other routes have the URLs of this inbox now. They deliver its events when no gateway has the old route")
	case role == orphanedInbox:
		log.Warn("The store has undelivered events of a route that this gateway lacks, and no other gateway delivers them. Add the route again, or move or drop them with hapax inbox")
	case role == ownInbox && !d.rt.Inbox.On:
		log.Info("The inbox is off. The events that it still has are being delivered")
	}
}

// warnOfUnknownRoute is for a route that only gateways outside the registry have had, such as those of v0.4. Nothing has
// compared it with the running routes.
func (w *inboxWatch) warnOfUnknownRoute(name string) {
	if w.member.view.Load().Owners[name] != registry.Unknown {
		return
	}
	ctx, cancel := context.WithTimeout(w.retired, watchPause)
	defer cancel()
	recent := inbox.Filter{State: inbox.Delivered, Since: time.Now().Add(-operation.MaxRetention), NewestFirst: true}
	if page, _, _ := w.inboxes.List(ctx, name, recent, "", 1); len(page) > 0 {
		w.log.Warn("The store has delivered events of a route that this gateway lacks. If another route now gets their duplicates, these run again", "route", name)
	}
}

func (w *inboxWatch) tidy(route string, retention time.Duration) {
	w.upkeep.tidying.Lock()
	defer w.upkeep.tidying.Unlock()
	lost, err := w.inboxes.Tidy(w.stopping, route, retention)
	if err == nil {
		w.metrics.lostEvents.WithLabelValues(route).Set(float64(lost))
	} else if w.stopping.Err() == nil {
		w.log.Warn("Cannot tidy the inbox. On a Hapax server, undelivered events expire if this fails for 14 days", "route", route, "reason", err)
	}
	if lost > 0 {
		w.log.Error("Undelivered events have lost their bodies: they have expired while no gateway ran, or are damaged. Let the sender send them again, or drop them",
			"route", route, "events", lost)
	}
}
