package inboxops

import (
	"context"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/hapaxkv/hapax/internal/app/inbox"
	"github.com/hapaxkv/hapax/internal/app/inbox/intakelog"
	"github.com/hapaxkv/hapax/internal/app/routing"
	"github.com/hapaxkv/hapax/internal/app/routing/registry"
	"github.com/hapaxkv/hapax/internal/app/webhook"
)

// refusalsCountFor lets a quiet route become green again after a stranger's request.
const refusalsCountFor = time.Hour

// openRefusal returns the newest refusal that no later event has settled, or nil.
// It ignores wrong methods, which come from browsers and crawlers.
func (s *Surveyor) openRefusal(ctx context.Context, r Route) *intakelog.Refusal {
	for _, refusal := range r.Intake.Refusals {
		if refusal.Status != http.StatusMethodNotAllowed && time.Since(refusal.Last) <= refusalsCountFor && !s.isSettled(ctx, r.Route, refusal) {
			return &refusal
		}
	}
	return nil
}

// isSettled demands an event with the same path, because one tenant's events say nothing about the secret of another.
// But scanners send unsigned requests to any path, so any event settles those.
//
// It reads one page, because an open console asks again and again. On a busy route, a refusal can so count for all its time.
func (s *Surveyor) isSettled(ctx context.Context, route string, refusal intakelog.Refusal) bool {
	if strings.HasSuffix(refusal.Reason, webhook.ErrUnsigned.Error()) {
		later, _, _ := s.inboxes.List(ctx, route, inbox.Filter{Since: refusal.Last}, "", 1)
		return len(later) > 0
	}
	later, _, _ := s.inboxes.List(ctx, route, inbox.Filter{Since: refusal.Last, URLs: []string{refusal.Path}}, "", sampleEvents)
	return slices.ContainsFunc(later, func(e inbox.Entry) bool { // the filter also takes the paths below
		path, _, _ := strings.Cut(e.URL, "?")
		return depthOf(path) == depthOf(refusal.Path)
	})
}

func depthOf(path string) int { return strings.Count(strings.TrimSuffix(path, "/"), "/") }

// forgetOldSettings drops the settings of an inbox whose route was changed or removed. No gateway writes
// that inbox's log any more, so the warning about a setting would outlive the setting.
func (s *Surveyor) forgetOldSettings(ctx context.Context, r *Route) {
	if len(r.Intake.Unmatched()) == 0 {
		return
	}
	if layouts, err := registry.Layouts(ctx, s.values); err == nil && isReplaced(layouts, r.Route) {
		r.Intake.Settings = nil
	}
}

// isReplaced reports whether gateways run, and none of them puts new events into this inbox.
func isReplaced(layouts []routing.Layout, route string) bool {
	return len(layouts) > 0 && !slices.ContainsFunc(slices.Concat(layouts...), func(p routing.Place) bool {
		return p.Stores && p.InboxName(p.Name()) == route
	})
}
