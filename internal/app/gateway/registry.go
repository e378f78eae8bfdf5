package gateway

import (
	"github.com/hapaxkv/hapax/internal/app/gateway/failure"
	"github.com/hapaxkv/hapax/internal/app/gateway/settings"
	"github.com/hapaxkv/hapax/internal/app/routing/registry"
	"github.com/hapaxkv/hapax/internal/clientkit/operation"
)

// Registry is what requests and deliveries need of the gateway's entry in the registry of its store.
type Registry interface {
	// Fault returns why routes must not use the store, although that may answer. placed says that the registry has accepted
	// them. It never waits.
	Fault(placed bool) error
	// View returns what was last read, and Renew reads it again.
	View() *registry.View
	Renew() error
	// Handovers returns those that came with the settings for Place or Reload.
	Handovers() []registry.Handover
	// NoteRequests corrects the result of ReportUse.
	NoteRequests(c *settings.Gateway, used func() []int)
}

func (g *generation) storeFault() error { return g.registry.Fault(g.placed.Load()) }

// checkStore must come before a request makes or reads a record. A request for a status makes none, and cannot say that
// nothing has run.
func (g *generation) checkStore(rt *route, asksStatus bool) error {
	switch fault := g.storeFault(); {
	case fault != nil && asksStatus:
		return failure.Of(operation.Unavailable, fault)
	case fault != nil:
		return failure.Refusal(failure.NoStore, fault)
	case !asksStatus:
		g.noteRequest(rt)
	}
	return nil
}

// ReportUse returns the indexes of the routes that have had a request, for the registry.
func (g *Gateway) ReportUse() []int { return g.current.Load().reportUse() }

func (g *generation) reportUse() (used []int) {
	g.useReported.Store(true) // first, so that a request is either in the result or reports itself
	for i, r := range g.config.Routes {
		if g.routes[r].used.Load() {
			used = append(used, i)
		}
	}
	return used
}

// noteRequest must be called before the route makes a record. Requests still arrive for a moment after a stop or a reload
// has told the registry that the route had none. The first of them corrects that.
func (g *generation) noteRequest(rt *route) {
	if !rt.used.Load() && !rt.used.Swap(true) && g.useReported.Load() {
		g.Go(func() { g.registry.NoteRequests(g.config, g.reportUse) })
	}
}
