package delivery

import (
	"context"
	"errors"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/hapaxkv/hapax/internal/app/gateway/settings"
	"github.com/hapaxkv/hapax/internal/app/inbox"
	"github.com/hapaxkv/hapax/internal/app/routing/registry"
	"github.com/hapaxkv/hapax/internal/clientkit/leader"
	"github.com/hapaxkv/hapax/internal/clientkit/operation"
)

const (
	// WatchInterval is the time between two heartbeats, and between two looks at all inboxes of the store.
	WatchInterval = inbox.UnattendedAfter / 4
	tidyPause     = time.Hour
	openTimeout   = 10 * time.Second
)

// Open returns an error if the store is unfit for inboxes. Any other error may pass, and Run tries again.
func (set *Set) Open() error {
	if err := set.heartbeat(set.enabled()); errors.Is(err, inbox.ErrUnfit) {
		return err
	} else if errors.Is(err, context.DeadlineExceeded) { // the next call would wait as long
		return nil
	}
	// The first request to a route whose inbox is off must know whether that inbox has events,
	// because it could be the duplicate of one that was moved.
	if slices.ContainsFunc(set.config.Routes, func(r *settings.Route) bool { return r.Webhook != nil && !r.Inbox.On }) {
		ctx, cancel := context.WithTimeout(set.retired, openTimeout)
		defer cancel()
		_, _ = set.surveyInboxes(ctx)
	}
	return nil
}

// surveyInboxes returns the status of all inboxes, and notes which have events.
func (set *Set) surveyInboxes(ctx context.Context) ([]inbox.Status, error) {
	all, err := set.host.Store.Routes(ctx)
	for _, s := range all {
		set.upkeep.occupied.Store(s.Route, s.Waiting+s.Dead+s.Delivered > 0)
	}
	return all, err
}

// enabled returns the inboxes that are on, sorted by name.
func (set *Set) enabled() (all []*Inbox) {
	for _, name := range slices.Sorted(maps.Keys(set.inboxes)) {
		if in := set.inboxes[name]; in.route.Inbox.On {
			all = append(all, in)
		}
	}
	return all
}

// heartbeat tells the store that a gateway has the routes of these inboxes. It tells all groups concurrently, because
// one that is down may take the whole timeout (E6).
func (set *Set) heartbeat(all []*Inbox) (err error) {
	batches := map[string][]*Inbox{}
	for _, in := range all {
		group := set.host.Store.GroupOfRoute(in.name)
		batches[group] = append(batches[group], in)
	}
	results := make(chan error)
	for _, batch := range batches {
		go func() { results <- set.heartbeatToGroup(batch) }()
	}
	for range batches {
		err = errors.Join(err, <-results)
	}
	return err
}

func (set *Set) heartbeatToGroup(batch []*Inbox) error {
	ctx, cancel := context.WithTimeout(set.retired, batch[0].route.Operations.Timeout)
	defer cancel()
	if err := set.host.Store.Heartbeat(ctx, namesOf(batch)...); err != nil {
		return err
	}
	return set.endHandovers(ctx, batch)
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
	*Set
	roles   map[string]inboxRole // at the last look under this configuration
	running sync.WaitGroup
}

func (set *Set) newInboxWatch() *inboxWatch {
	return &inboxWatch{Set: set, roles: map[string]inboxRole{}}
}

// Run starts the deliverers, and runs until the set is retired. It ends at once if neither the configuration nor the store has an inbox.
func (set *Set) Run() {
	w, enabled := set.newInboxWatch(), set.enabled()
	defer w.running.Wait()
	for _, in := range enabled {
		set.host.Log.Info("The inbox is on", "route", in.name, "secrets", strings.Join(in.route.Webhook.ListedNames(), ","))
		in.deliverer.start(set.retired)
	}
	polling, stopPolling := context.WithCancel(set.retired)
	defer stopPolling()
	p := &poller{store: set.host.Store, queue: slices.Collect(maps.Values(set.inboxes))}
	w.running.Go(func() { p.run(polling) })
	for failing := false; ; {
		err := w.look()
		if enabled == nil && len(w.roles) == 0 && (err == nil || leader.HasCode(err, "NOPERM")) {
			return
		}
		if err != nil && !failing && set.retired.Err() == nil {
			set.host.Log.Warn("Cannot look after the inboxes", "reason", err)
		}
		failing = err != nil
		select {
		case <-set.retired.Done():
			return
		case <-time.After(WatchInterval):
		}
	}
}

func (w *inboxWatch) look() (err error) {
	err = w.heartbeat(w.enabled())
	ctx, cancel := context.WithTimeout(w.retired, WatchInterval)
	defer cancel()
	all, failed := w.surveyInboxes(ctx)
	refreshView := sync.OnceValue(w.host.RefreshView)
	for _, s := range all {
		in := w.inboxes[s.Route]
		if in != nil && !in.route.Inbox.On && s.Waiting+s.Dead+s.Delivered > 0 {
			// The inbox can be that of a service which has joined only just now.
			if refreshView() == nil && !in.isForeign() {
				err = errors.Join(err, w.heartbeat([]*Inbox{in}))
				in.deliverer.start(in.set.retired)
			} else {
				in = nil
			}
		}
		w.lookAfter(s, in)
	}
	return errors.Join(err, failed)
}

// roleOf returns the role of an inbox. in is nil if this gateway does not deliver from it.
func (w *inboxWatch) roleOf(s inbox.Status, in *Inbox) inboxRole {
	owner := w.host.View().Owners[s.Route]
	switch {
	case in != nil:
		return ownInbox
	case owner == registry.OtherService:
		return othersInbox
	case s.Unattended, w.config.OwnsStore():
		return orphanedInbox
	// At a start or a reload, the gateway with the last heartbeat may be the one that we replace. Later, the view may be
	// too old to know a new gateway.
	case owner == registry.StoppedGateway && w.roles[s.Route] != othersInbox:
		return orphanedInbox
	}
	return othersInbox
}

// lookAfter tidies an inbox and repeats the warnings about it, when that is due. in is nil if this gateway
// does not deliver from it.
func (w *inboxWatch) lookAfter(s inbox.Status, in *Inbox) {
	role, retention := w.roleOf(s, in), operation.MaxRetention
	if role == ownInbox {
		retention = in.route.Retention
		if w.roles[s.Route] != ownInbox && s.Waiting+s.Dead > 0 {
			w.running.Go(func() { in.warnOfGoneSecrets(w.retired) })
		}
	}
	w.roles[s.Route] = role
	before, due := w.upkeep.note(s, role, min(tidyPause, retention/4))
	if s.Evicted > before.evicted {
		w.host.Log.Warn("Forgot delivered events early, because the store's memory or disk is nearly full. They cannot be replayed. Raise maxmemory or max-store-memory, or enlarge the disk",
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
	log := w.host.Log.With("route", s.Route, "waiting", s.Waiting, "dead", s.Dead)
	switch in := w.inboxes[s.Route]; {
	case role == ownInbox && s.Dead > 0:
		log.Warn("The inbox has dead letters. Retry or drop them with hapax inbox")
	case in != nil && in.route.IsEarlier():
		log.Info("Other routes have the URLs of this inbox now. They deliver its events when no gateway has the old route")
	case role == orphanedInbox:
		log.Warn("The store has undelivered events of a route that this gateway lacks, and no other gateway delivers them. Add the route again, or move or drop them with hapax inbox")
	case role == ownInbox && !in.route.Inbox.On:
		log.Info("The inbox is off. The events that it still has are being delivered")
	}
}

// warnOfUnknownRoute is for a route that only gateways outside the registry have had. Nothing has
// compared it with the running routes.
func (w *inboxWatch) warnOfUnknownRoute(name string) {
	if w.host.View().Owners[name] != registry.Unknown {
		return
	}
	ctx, cancel := context.WithTimeout(w.retired, WatchInterval)
	defer cancel()
	recent := inbox.Filter{State: inbox.Delivered, Since: time.Now().Add(-operation.MaxRetention), NewestFirst: true}
	if page, _, _ := w.host.Store.List(ctx, name, recent, "", 1); len(page) > 0 {
		w.host.Log.Warn("The store has delivered events of a route that this gateway lacks. If another route now gets their duplicates, these run again", "route", name)
	}
}

func (w *inboxWatch) tidy(route string, retention time.Duration) {
	w.upkeep.tidying.Lock()
	defer w.upkeep.tidying.Unlock()
	lost, err := w.host.Store.Tidy(w.host.Stopping, route, retention)
	if err == nil {
		w.host.SetLostEvents(route, lost)
	} else if w.host.Stopping.Err() == nil {
		w.host.Log.Warn("Cannot tidy the inbox. On a Hapax server, undelivered events expire if this fails for 14 days", "route", route, "reason", err)
	}
	if lost > 0 {
		w.host.Log.Error("Undelivered events have lost their bodies: they have expired while no gateway ran, or are damaged. Let the sender send them again, or drop them",
			"route", route, "events", lost)
	}
}
