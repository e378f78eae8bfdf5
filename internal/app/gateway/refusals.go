package gateway

import (
	"context"
	"errors"
	"time"

	"github.com/hapaxkv/hapax/internal/app/gateway/failure"
	"github.com/hapaxkv/hapax/internal/app/inbox"
	"github.com/hapaxkv/hapax/internal/app/inbox/intakelog"
	"github.com/hapaxkv/hapax/internal/app/store"
	"github.com/hapaxkv/hapax/internal/app/webhook"
	"github.com/hapaxkv/hapax/internal/clientkit/httpop"
)

// intakeLogPause bounds the writes that strangers can cause to one in this time, for each route.
const intakeLogPause = time.Second

const intakeLogTimeout = inbox.UnattendedAfter / 4

// beginInbox creates the series that alerts use with 0, so that Prometheus sees their first increase.
func (m *metrics) beginInbox(rt *route) {
	for _, p := range []httpop.Problem{failure.Forged, failure.Foreign, failure.NoAuth, failure.NoID, failure.NoStore, failure.Busy} {
		m.refusedWebhooks.WithLabelValues(rt.InboxName(), p.Name)
	}
	for _, outcome := range []inbox.Outcome{inbox.Accepted, inbox.Failed, inbox.Blocked} {
		m.deliveries.WithLabelValues(rt.InboxName(), string(outcome))
	}
}

// intakeLog returns the writer of the route's inbox. It survives a reload.
func (g *Gateway) intakeLog(rt *route) *intakelog.Writer {
	w, known := g.intakeLogs.Load(rt.InboxName())
	if !known {
		w, _ = g.intakeLogs.LoadOrStore(rt.InboxName(), intakelog.NewWriter(g.store.Values(), rt.InboxName()))
	}
	return w.(*intakelog.Writer)
}

// noteRefusal counts a request that an inbox has not taken. Errors of the service are no refusals. rt may be nil.
func (g *Gateway) noteRefusal(rt *route, path string, e *webhook.Event, f *failure.Error) {
	if rt == nil || !rt.Inbox.On || f.Outcome != "refused" && (e.Key == "" || e.Synchronous) {
		return
	}
	reason := f.Problem.Title
	if f.Reason != nil && !errors.Is(f.Reason, &f.Problem) {
		reason = withoutQuotes(f.Reason.Error())
	}
	g.metrics.refusedWebhooks.WithLabelValues(rt.InboxName(), f.Problem.Name).Inc()
	g.intakeLog(rt).Refuse(f.Problem.Status, f.Problem.Name, reason, path)
}

func orderBySetting(place webhook.Source) string   { return "order-by: " + place.String() }
func eventTypeSetting(place webhook.Source) string { return "event-type: " + place.String() }

// noteLookups tells the log which settings have found a value in an event.
func (g *Gateway) noteLookups(rt *route, order, eventType string) {
	if place := rt.Inbox.OrderBy; place != nil {
		g.intakeLog(rt).Looked(orderBySetting(place), order != "")
	}
	if place := rt.EventType(); place != nil {
		g.intakeLog(rt).Looked(eventTypeSetting(place), eventType != "")
	}
}

// lookupSettings returns the settings that read a value from each event, as the intake log names them.
func (rt *route) lookupSettings() (all []string) {
	if place := rt.Inbox.OrderBy; place != nil {
		all = append(all, orderBySetting(place))
	}
	if place := rt.EventType(); place != nil {
		all = append(all, eventTypeSetting(place))
	}
	return all
}

// intakeLogger writes the logs of one generation's inboxes to the store.
type intakeLogger struct {
	*generation
	withInbox []*route
	warned    map[[2]string]bool // by inbox and setting
}

// writeIntakeLogs runs until the generation is retired.
func (g *generation) writeIntakeLogs() {
	l := &intakeLogger{generation: g, warned: map[[2]string]bool{}}
	g.metrics.unmatchedSettings.Reset() // a reload may have corrected a setting
	for _, rt := range g.routes {
		if rt.Inbox.On {
			l.withInbox = append(l.withInbox, rt)
			g.intakeLog(rt).SetSettings(rt.lookupSettings()...)
			for _, setting := range rt.lookupSettings() {
				g.metrics.unmatchedSettings.WithLabelValues(rt.InboxName(), setting)
			}
		}
	}
	for len(l.withInbox) > 0 && l.flush(g.retired) {
		select {
		case <-time.After(intakeLogPause):
		case <-g.retired.Done():
			ctx, cancel := context.WithTimeout(g.aborted, intakeLogPause)
			defer cancel()
			l.flush(ctx)
			return
		}
	}
}

// flush returns false if the store's user may not write the logs. After any other error, the next call writes what is missing.
func (l *intakeLogger) flush(ctx context.Context) bool {
	ctx, cancel := context.WithTimeout(ctx, intakeLogTimeout)
	defer cancel()
	for _, rt := range l.withInbox {
		switch whole, err := l.intakeLog(rt).Flush(ctx); {
		case store.IsDenied(err):
			l.log.Warn("hapax inbox and the console cannot show refused webhooks. The store's user needs "+store.ValuePermissions, "reason", err)
			return false
		case whole != nil:
			l.warnOfSettings(rt.InboxName(), whole)
		}
	}
	return true
}

func (l *intakeLogger) warnOfSettings(route string, whole *intakelog.Log) {
	for setting, lookup := range whole.Settings {
		l.metrics.unmatchedSettings.WithLabelValues(route, setting).Set(map[bool]float64{false: 1}[lookup.Found])
		if !lookup.Found && !l.warned[[2]string{route, setting}] {
			l.warned[[2]string{route, setting}] = true
			l.log.Warn("A setting has found no value in any event so far, so it has no effect. Compare it with an event in hapax inbox show",
				"route", route, "setting", setting, "events", lookup.Missed)
		}
	}
}
