package intake

import (
	"context"
	"errors"
	"log/slog"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/hapaxkv/hapax/internal/app/gateway/failure"
	"github.com/hapaxkv/hapax/internal/app/gateway/settings"
	"github.com/hapaxkv/hapax/internal/app/gateway/upstream"
	"github.com/hapaxkv/hapax/internal/app/inbox"
	"github.com/hapaxkv/hapax/internal/app/inbox/intakelog"
	"github.com/hapaxkv/hapax/internal/app/store"
	"github.com/hapaxkv/hapax/internal/app/webhook"
)

// logPause bounds the writes that strangers can cause to one in this time, for each route.
const logPause = time.Second

const logTimeout = inbox.UnattendedAfter / 4

// Logs tells operators what the inboxes of a gateway have refused, and which settings match no event. It survives a reload.
type Logs struct {
	Store     store.Store
	Log       *slog.Logger
	Refused   *prometheus.CounterVec // by inbox and problem
	Unmatched *prometheus.GaugeVec   // by inbox and setting

	writers sync.Map // an *intakelog.Writer for the name of each inbox
}

// writer returns the writer of the route's inbox.
func (l *Logs) writer(rt *settings.Route) *intakelog.Writer {
	w, known := l.writers.Load(rt.InboxName())
	if !known {
		w, _ = l.writers.LoadOrStore(rt.InboxName(), intakelog.NewWriter(l.Store.Values(), rt.InboxName()))
	}
	return w.(*intakelog.Writer)
}

// NoteRefusal counts a request that an inbox has not taken. Errors of the service are no refusals. rt may be nil.
func (l *Logs) NoteRefusal(rt *settings.Route, path string, e *webhook.Event, f *failure.Error) {
	if rt == nil || !rt.Inbox.On || f.Outcome != "refused" && (e.Key == "" || e.Synchronous) {
		return
	}
	reason := f.Problem.Title
	if f.Reason != nil && !errors.Is(f.Reason, &f.Problem) {
		reason = upstream.WithoutQuotes(f.Reason.Error())
	}
	l.Refused.WithLabelValues(rt.InboxName(), f.Problem.Name).Inc()
	l.writer(rt).Refuse(f.Problem.Status, f.Problem.Name, reason, path)
}

func orderBySetting(place webhook.Source) string   { return "order-by: " + place.String() }
func eventTypeSetting(place webhook.Source) string { return "event-type: " + place.String() }

// noteLookups tells the log which settings have found a value in an event.
func (l *Logs) noteLookups(rt *settings.Route, order, eventType string) {
	if place := rt.Inbox.OrderBy; place != nil {
		l.writer(rt).Looked(orderBySetting(place), order != "")
	}
	if place := rt.EventType(); place != nil {
		l.writer(rt).Looked(eventTypeSetting(place), eventType != "")
	}
}

// lookupSettings returns the settings that read a value from each event, as the intake log names them.
func lookupSettings(rt *settings.Route) (all []string) {
	if place := rt.Inbox.OrderBy; place != nil {
		all = append(all, orderBySetting(place))
	}
	if place := rt.EventType(); place != nil {
		all = append(all, eventTypeSetting(place))
	}
	return all
}

// flusher writes the logs of one configuration's inboxes to the store.
type flusher struct {
	*Logs
	withInbox []*settings.Route
	warned    map[[2]string]bool // by inbox and setting
}

// Run writes the logs of these routes until retired ends, and then once more, unless aborted has ended too.
func (l *Logs) Run(retired, aborted context.Context, routes []*settings.Route) {
	f := &flusher{Logs: l, warned: map[[2]string]bool{}}
	l.Unmatched.Reset() // a reload may have corrected a setting
	for _, rt := range routes {
		if rt.Inbox.On {
			f.withInbox = append(f.withInbox, rt)
			l.writer(rt).SetSettings(lookupSettings(rt)...)
			for _, setting := range lookupSettings(rt) {
				l.Unmatched.WithLabelValues(rt.InboxName(), setting)
			}
		}
	}
	for len(f.withInbox) > 0 && f.flush(retired) {
		select {
		case <-time.After(logPause):
		case <-retired.Done():
			ctx, cancel := context.WithTimeout(aborted, logPause)
			defer cancel()
			f.flush(ctx)
			return
		}
	}
}

// flush returns false if the store's user may not write the logs. After any other error, the next call writes what is missing.
func (l *flusher) flush(ctx context.Context) bool {
	ctx, cancel := context.WithTimeout(ctx, logTimeout)
	defer cancel()
	for _, rt := range l.withInbox {
		switch whole, err := l.writer(rt).Flush(ctx); {
		case store.IsDenied(err):
			l.Log.Warn("hapax inbox and the console cannot show refused webhooks. The store's user needs "+store.ValuePermissions, "reason", err)
			return false
		case whole != nil:
			l.warnOfSettings(rt.InboxName(), whole)
		}
	}
	return true
}

func (l *flusher) warnOfSettings(route string, whole *intakelog.Log) {
	for setting, lookup := range whole.Settings {
		l.Unmatched.WithLabelValues(route, setting).Set(map[bool]float64{false: 1}[lookup.Found])
		if !lookup.Found && !l.warned[[2]string{route, setting}] {
			l.warned[[2]string{route, setting}] = true
			l.Log.Warn("A setting has found no value in any event so far, so it has no effect. Compare it with an event in hapax inbox show",
				"route", route, "setting", setting, "events", lookup.Missed)
		}
	}
}
