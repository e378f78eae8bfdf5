package gateway

import (
	"context"
	"sync/atomic"

	"github.com/hapaxkv/hapax/internal/app/gateway/delivery"
	"github.com/hapaxkv/hapax/internal/app/gateway/observe"
	"github.com/hapaxkv/hapax/internal/app/gateway/reconcile"
	"github.com/hapaxkv/hapax/internal/app/gateway/respond"
	"github.com/hapaxkv/hapax/internal/app/gateway/settings"
)

// generation is the gateway under one configuration. It never changes: a reload makes a new one. A request or a
// delivery keeps the generation in which it began. State that must survive a reload belongs into the Gateway.
type generation struct {
	*Gateway
	config      *settings.Gateway
	routes      map[*settings.Route]*route
	responses   respond.Host
	observers   []*observe.Route
	inboxSet    *delivery.Set
	reconcilers []*reconcile.Reconciler

	placed      atomic.Bool // the registry has said which prefixes its webhooks must use
	useReported atomic.Bool // the registry has been told which routes have had a request

	retired context.Context // a reload has replaced it, or a stop has begun. Its work in the background ends
	retire  context.CancelFunc
}

// Config returns the settings that new requests get.
func (g *Gateway) Config() *settings.Gateway { return g.current.Load().config }

// Place opens the inboxes, with the settings c to which the registry has given their prefixes. If the gateway is serving
// already, any route may have had a request. Only one of Place, Start and Reload may run at a time.
func (g *Gateway) Place(c *settings.Gateway, serving bool) (err error) {
	g.deliveries.ExpectHandovers(g.registry.Handovers())
	next := g.current.Load()
	moved := c != next.config
	if moved {
		if next, err = g.newGeneration(c); err != nil {
			return err
		}
	}
	if err := next.inboxSet.Open(); err != nil {
		return err
	}
	if serving {
		for _, rt := range next.routes {
			next.noteRequest(rt)
		}
	}
	next.placed.Store(true)
	if moved {
		next.takeOver()
	}
	return nil
}

// Start starts the work that must not touch the wrong store, or the wrong inbox. Call it once, after Place.
func (g *Gateway) Start() {
	g.current.Load().startBackground()
	g.Go(g.current.Load().checkPermissions)
	g.Go(func() { g.sweeper.Run(g.stopping) })
}

// Reload replaces the generation by one with the settings c. It calls commit as the last step that can fail. After an
// error, the running generation stays.
func (g *Gateway) Reload(c *settings.Gateway, commit func() error) error {
	previous := g.current.Load()
	placed := previous.placed.Load()
	if placed {
		g.deliveries.ExpectHandovers(g.registry.Handovers())
	}
	next, err := g.newGeneration(c)
	if err != nil {
		return err
	}
	next.placed.Store(placed)
	if placed {
		err = next.inboxSet.Open()
	}
	if err == nil {
		err = commit()
	}
	if err != nil {
		next.retire()
		return err
	}
	next.inherit(previous)
	next.takeOver()
	if placed {
		next.startBackground()
	}
	return nil
}

// newGeneration has no effect on the running gateway.
func (g *Gateway) newGeneration(c *settings.Gateway) (*generation, error) {
	next := &generation{Gateway: g, config: c, routes: map[*settings.Route]*route{}}
	next.responses = respond.Host{
		Config: c, Budgets: &g.budgets, Lobby: &g.lobby, Permits: &g.permits, Log: g.log, Leaving: &g.leaving, Preflight: sendPreflight,
	}
	next.retired, next.retire = context.WithCancel(g.stopping)
	next.inboxSet = g.deliveries.NewSet(next.retired, c)
	if err := next.addRoutes(); err != nil {
		next.retire()
		return nil, err
	}
	return next, nil
}

func (g *generation) addRoutes() error {
	for _, r := range g.config.Routes {
		rt, err := g.newRoute(r)
		if err != nil {
			return err
		}
		g.routes[r] = rt
	}
	// An inbox that has lost its URLs to other routes gets no requests, but its events must still be delivered.
	for _, heir := range g.config.Routes {
		for _, earlier := range heir.EarlierRoutes() {
			if g.inboxSet.Has(earlier.InboxName()) {
				continue
			}
			if _, err := g.newRoute(earlier); err != nil {
				return err
			}
		}
	}
	return nil
}

// takeOver gives all new requests to g, and applies its limits to the counters that all generations share.
func (g *generation) takeOver() {
	g.budgets.Requests.SetMax(g.config.MaxRequests)
	g.budgets.Resize(g.config.MaxBufferBytes, g.config.MaxOperations)
	g.budgets.Connections.SetMax(g.config.MaxConnections)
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
	if rt.inbox != nil && old.inbox != nil {
		rt.inbox.LearnFrom(old.inbox)
	}
}

// startBackground starts the deliverers and reconcilers. Those of the previous generation may still be finishing
// their work. The store keeps the two apart, as it does with two gateways.
func (g *generation) startBackground() {
	g.Go(g.inboxSet.Run)
	g.Go(func() { g.intakeLogs.Run(g.retired, g.aborted, g.config.Routes) })
	g.sweeper.Use(g.reconcilers)
}
