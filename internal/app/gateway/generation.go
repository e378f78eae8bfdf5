package gateway

import (
	"context"
	"sync/atomic"

	"github.com/hapaxkv/hapax/internal/app/gateway/reconcile"
	"github.com/hapaxkv/hapax/internal/app/gateway/settings"
)

// generation is the gateway under one configuration. It never changes: a reload makes a new one. A request or a
// delivery keeps the generation in which it began. State that must survive a reload belongs into the Gateway.
type generation struct {
	*Gateway
	config       *settings.Gateway
	routes       map[*settings.Route]*route
	inboxRoutes  map[string]*deliverer // of all routes with webhooks, by the name of the inbox
	earlierLines map[string]*lines     // of the inboxes of all earlier routes
	reconcilers  []*reconcile.Reconciler

	unplaced    atomic.Bool // the registry has not said yet which prefixes its webhooks must use
	useReported atomic.Bool // the registry has been told which routes have had a request

	retired context.Context // a reload has replaced it, or a stop has begun. Its work in the background ends
	retire  context.CancelFunc
}

// newGeneration has no effect on the running gateway.
func (g *Gateway) newGeneration(c *settings.Gateway) (*generation, error) {
	next := &generation{Gateway: g, config: c, routes: map[*settings.Route]*route{}, inboxRoutes: map[string]*deliverer{}, earlierLines: map[string]*lines{}}
	for _, r := range c.Routes {
		var err error
		if next.routes[r], err = next.newRoute(r); err != nil {
			return nil, err
		}
	}
	if err := next.addEarlierRoutes(); err != nil {
		return nil, err
	}
	next.retired, next.retire = context.WithCancel(g.stopping)
	return next, nil
}

// takeOver gives all new requests to g, and applies its limits to the counters that all generations share.
func (g *generation) takeOver() {
	g.requests.max.Store(int64(g.config.MaxRequests))
	g.budgets.resize(g.config)
	g.connections.max.Store(int64(g.config.MaxConnections))
	for _, rt := range g.routes {
		g.metrics.begin(rt)
	}
	if previous := g.current.Swap(g); previous != nil {
		previous.retire()
	}
}

// inherit lets each route go on with what its predecessor has counted and learned.
func (g *generation) inherit(previous *generation) {
	for _, rt := range g.routes {
		for _, old := range previous.routes {
			if rt.Mode != "" && old.Mode != "" && rt.name == old.name {
				rt.inherit(old)
			}
		}
	}
}

func (rt *route) inherit(old *route) {
	if rt.quota != nil && old.quota != nil && rt.NewKeys == old.NewKeys { // otherwise the store's counter alone decides
		rt.quota.allowances = old.quota.allowances
	}
	if rt.reconciler != nil && old.reconciler != nil {
		rt.reconciler.Succeed(old.reconciler)
	}
	if rt.Upstream.URL.String() != old.Upstream.URL.String() || rt.Upstream.Socket != old.Upstream.Socket {
		return
	}
	if rt.Proxy == old.Proxy {
		rt.attempts.Once.LearnFrom(old.attempts.Once)
	}
	if rt.deliverer != nil && old.deliverer != nil {
		rt.deliverer.LearnFrom(old.deliverer.Deliverer)
	}
}

// startBackground starts the deliverers and reconcilers. Those of the previous generation may still be finishing
// their work. The store keeps the two apart, as it does with two gateways.
func (g *generation) startBackground() {
	g.inBackground(g.watchInboxes)
	g.inBackground(g.writeIntakeLogs)
	g.sweeper.Use(g.reconcilers)
}

// inBackground runs work that needs the store, so a stop waits for it.
func (g *Gateway) inBackground(work func()) {
	g.storeUsers.take()
	go func() {
		defer g.storeUsers.free()
		work()
	}()
}
