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

	"github.com/prometheus/client_golang/prometheus"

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
	return nil
}

func (g *generation) attend(d *deliverer) error {
	ctx, cancel := context.WithTimeout(g.retired, d.rt.service.Timeout)
	defer cancel()
	return g.inboxes.Attend(ctx, d.name)
}

// inboxWatch looks after all inboxes of the store, also those that the configuration no longer has.
type inboxWatch struct {
	*generation
	tidied  map[string]time.Time
	evicted map[string]int // by the last look
	tidying sync.Mutex     // one at a time, and apart from the watch, because it can take minutes
	running sync.WaitGroup
}

// watchInboxes starts the deliverers, and runs until a stop begins. It ends at once if neither the configuration nor the store has an inbox.
func (g *generation) watchInboxes() {
	w, configured := &inboxWatch{generation: g, tidied: map[string]time.Time{}, evicted: map[string]int{}}, false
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
		if !configured && len(w.tidied) == 0 && (err == nil || leader.HasCode(err, "NOPERM")) {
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
	all, failed := w.inboxes.Routes(ctx)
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
		if before, known := w.evicted[s.Route]; known && s.Evicted > before {
			w.log.Warn("Forgot delivered events early, because the store's memory or disk is nearly full. They cannot be replayed. Raise maxmemory or max-store-memory, or enlarge the disk",
				"route", s.Route, "events", s.Evicted-before)
		}
		w.evicted[s.Route] = s.Evicted
		w.tidyIfDue(s, d)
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

// tidyIfDue also repeats the warnings about a route. d is nil if this gateway does not have the route.
func (w *inboxWatch) tidyIfDue(s inbox.Status, d *deliverer) {
	retention := operation.MaxRetention
	if d != nil {
		retention = d.rt.Retention
	}
	last, known := w.tidied[s.Route]
	if known && time.Since(last) < min(tidyPause, retention/4) {
		return
	}
	w.tidied[s.Route] = time.Now()
	log := w.log.With("route", s.Route, "waiting", s.Waiting, "dead", s.Dead)
	if d != nil && !known && s.Waiting+s.Dead > 0 {
		w.running.Go(func() { d.rt.warnOfGoneSecrets(w.retired) })
	}
	switch earlier := w.inboxRoutes[s.Route] != nil && w.inboxRoutes[s.Route].rt.IsEarlier(); {
	case s.Waiting+s.Dead == 0:
		// The registry lacks a route that only a release without it has had.
		if d == nil && !earlier && !known && s.Delivered > 0 && (s.Unattended || w.config.OwnsStore()) {
			log.Warn("The store has delivered events of a route that this gateway lacks. If another route now gets their duplicates, these run again")
		}
	case earlier && (d == nil || s.Dead == 0):
		log.Info("Other routes have the URLs of this inbox now. They deliver its events when no gateway has the old route")
	case d == nil && (!known || s.Unattended): // at a start, the gateway that attended last may be the one that we replace
		log.Warn("The store has undelivered events of a route that this gateway lacks. Unless another gateway has the route, add it again, or move or drop them with hapax inbox")
	case d != nil && s.Dead > 0:
		log.Warn("The inbox has dead letters. Retry or drop them with hapax inbox")
	case d != nil && !d.rt.Inbox.On:
		log.Info("The inbox is off. The events that it still has are being delivered")
	}
	if d != nil || s.Unattended {
		w.running.Go(func() { w.tidy(s.Route, retention) })
	}
}

func (w *inboxWatch) tidy(route string, retention time.Duration) {
	w.tidying.Lock()
	defer w.tidying.Unlock()
	lost, err := w.inboxes.Tidy(w.retired, route, retention)
	if err == nil {
		w.metrics.lostEvents.WithLabelValues(route).Set(float64(lost))
	} else if w.retired.Err() == nil {
		w.log.Warn("Cannot tidy the inbox. On a Hapax server, undelivered events expire if this fails for 14 days", "route", route, "reason", err)
	}
	if lost > 0 {
		w.log.Error("Undelivered events have lost their bodies: they have expired while no gateway ran, or are damaged. Let the sender send them again, or drop them",
			"route", route, "events", lost)
	}
}

// inboxMetrics asks the store at each scrape. So all gateways on one store show the same numbers.
type inboxMetrics struct{ g *Gateway }

func inboxDesc(name, help string, labels ...string) *prometheus.Desc {
	return prometheus.NewDesc(metricPrefix+"inbox_"+name, help, append([]string{"route"}, labels...), nil)
}

var (
	inboxEvents     = inboxDesc("events", "Events in the inbox.", "state")
	inboxOldest     = inboxDesc("oldest_seconds", "Age of the oldest event that waits.")
	inboxRunning    = inboxDesc("running", "Deliveries that run, on all gateways.")
	inboxLongestRun = inboxDesc("longest_run_seconds", "Time for which the oldest running delivery has waited for the service.")
	inboxDropped    = inboxDesc("dropped_total", "Undelivered events that operators have dropped.")
	inboxEvicted    = inboxDesc("evicted_total", "Delivered events that were forgotten early, because the store's memory or disk was nearly full.")
	inboxOldStore   = inboxDesc("old_store_events", "Waiting and dead events that the old store still has, during a move.")
	inboxPaused     = inboxDesc("paused", "1 while an operator has paused the deliveries.")
	inboxDown       = inboxDesc("service_down", "1 while the service counts as down.")
	inboxUnattended = inboxDesc("unattended", "1 if no gateway has this route.")
)

// Describe sends nothing, because a store may have no inbox.
func (inboxMetrics) Describe(chan<- *prometheus.Desc) {}

// Collect implements prometheus.Collector.
func (m inboxMetrics) Collect(to chan<- prometheus.Metric) {
	ctx, cancel := context.WithTimeout(context.Background(), probeTimeout)
	defer cancel()
	all, _ := m.g.inboxes.Routes(ctx) // store_up shows a failure
	for _, s := range all {
		gauge := func(d *prometheus.Desc, value float64, labels ...string) {
			to <- prometheus.MustNewConstMetric(d, prometheus.GaugeValue, value, append([]string{s.Route}, labels...)...)
		}
		for state, events := range map[inbox.State]int{inbox.Waiting: s.Waiting, inbox.Delivered: s.Delivered, inbox.Dead: s.Dead} {
			gauge(inboxEvents, float64(events), string(state))
		}
		for d, is := range map[*prometheus.Desc]bool{inboxPaused: s.Paused, inboxDown: s.Down, inboxUnattended: s.Unattended} {
			gauge(d, map[bool]float64{true: 1}[is])
		}
		if s.Moving {
			gauge(inboxOldStore, float64(s.InOldStore))
		}
		gauge(inboxRunning, float64(s.Running))
		gauge(inboxLongestRun, s.LongestRun.Seconds())
		gauge(inboxOldest, s.OldestAge.Seconds())
		to <- prometheus.MustNewConstMetric(inboxDropped, prometheus.CounterValue, float64(s.Dropped), s.Route)
		to <- prometheus.MustNewConstMetric(inboxEvicted, prometheus.CounterValue, float64(s.Evicted), s.Route)
	}
}
