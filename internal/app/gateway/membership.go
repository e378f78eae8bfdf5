package gateway

import (
	"context"
	"errors"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hapaxkv/hapax/internal/app/gateway/settings"
	"github.com/hapaxkv/hapax/internal/app/inbox"
	"github.com/hapaxkv/hapax/internal/app/routing/registry"
	"github.com/hapaxkv/hapax/internal/app/store"
)

// registryTimeout is for one exchange with the registry, which may have to create the tables.
const registryTimeout = 10 * time.Second

// membership is the gateway's place in the registry of its store. Whoever replaces the generation holds its lock.
type membership struct {
	sync.Mutex
	registry *registry.Member
	log      *slog.Logger

	// Requests and deliveries read these without the lock.
	view       atomic.Pointer[registry.View]
	otherStore atomic.Pointer[error] // while the store lacks the id in store-id
}

func (m *membership) init(s store.Store, log *slog.Logger) {
	m.registry, m.log = registry.New(s.Values(), store.Evidence{Store: s}), log
	m.view.Store(new(registry.View))
}

// publish logs what is new in the registry's view.
func (m *membership) publish() {
	view := m.registry.View()
	before := m.view.Swap(&view)
	switch {
	case view.StoreID == before.StoreID:
	case view.NewStore:
		m.log.Info("The store had no id, so it is new, or only older gateways have used it. Put its id into the setting store-id, and gateways refuse any other store", "store_id", view.StoreID)
	default:
		m.log.Info("The store is known", "store_id", view.StoreID)
	}
	for _, warning := range view.Warnings {
		if !slices.Contains(before.Warnings, warning) {
			m.log.Warn(warning)
		}
	}
}

// change returns the configuration with which a reload may go on.
func (m *membership) change(running *generation, next *settings.Gateway) (*settings.Gateway, error) {
	if running.unplaced.Load() { // only Join may choose prefixes
		return next, registry.Compare(running.config, next)
	}
	ctx, cancel := context.WithTimeout(running.stopping, registryTimeout)
	defer cancel()
	defer m.publish()
	placed, err := m.registry.Change(ctx, running.config, next, running.reportUse())
	if err != nil {
		return nil, err
	}
	running.deliveries.ExpectHandovers(m.registry.Handovers())
	return next.Placed(placed), nil
}

// reportUse returns the indexes of the routes that have had a request, for the registry.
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
	if rt.used.Load() || rt.used.Swap(true) || !g.useReported.Load() {
		return
	}
	g.inBackground(func() {
		g.member.Lock()
		defer g.member.Unlock()
		ctx, cancel := context.WithTimeout(g.aborted, probeTimeout)
		defer cancel()
		g.member.registry.NoteRequests(ctx, g.config, g.reportUse())
	})
}

var (
	errUnplaced = errors.New("the store has not answered since the start")
	errNoRoutes = errors.New("the gateway could not read the stored routes since its start, and webhooks need them")
)

// storeFault returns why the route must not use the store, although that may answer.
func (g *generation) storeFault(rt *route) error {
	if err := g.member.otherStore.Load(); err != nil {
		return *err
	}
	if rt.Webhook == nil && g.config.StoreID == "" {
		return nil
	}
	return g.startupFault(rt.Webhook != nil)
}

// startupFault returns what the gateway must still read from the store: its id, and for webhooks also the routes.
func (g *generation) startupFault(webhooks bool) error {
	switch {
	case !g.unplaced.Load():
		return nil
	case !g.member.registry.KnowsStore():
		return errUnplaced
	case webhooks:
		return errNoRoutes
	}
	return nil
}

// join enters the registry, gives the routes their prefixes, and opens the inboxes.
func (s *server) join(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, registryTimeout)
	defer cancel()
	next := s.current.Load()
	placed, err := s.member.registry.Join(ctx, next.config)
	if err != nil {
		return err
	}
	s.member.publish()
	s.deliveries.ExpectHandovers(s.member.registry.Handovers())
	c := next.config.Placed(placed)
	moved := c != next.config
	if moved {
		if next, err = s.newGeneration(c); err != nil {
			return err
		}
	}
	if err := next.inboxSet.Open(); err != nil {
		return err
	}
	if s.http != nil { // the gateway serves already, and an earlier generation may have had requests
		for _, rt := range next.routes {
			next.noteRequest(rt)
		}
	}
	next.unplaced.Store(false)
	if moved {
		next.takeOver()
	}
	return nil
}

// isFatal reports whether an error of join needs an operator.
func isFatal(err error) bool {
	return errors.Is(err, store.ErrOtherStore) || errors.Is(err, inbox.ErrUnfit)
}

// stayRegistered runs until a stop begins.
func (g *Gateway) stayRegistered() {
	for {
		select {
		case <-time.After(registry.RenewEvery):
			_ = g.renewRegistration() // the requests and /readyz show a store that is down
		case <-g.stopping.Done():
			g.member.Lock()
			defer g.member.Unlock()
			ctx, cancel := context.WithTimeout(g.aborted, probeTimeout)
			defer cancel()
			last := g.current.Load()
			g.member.registry.Leave(ctx, last.config, last.reportUse())
			return
		}
	}
}

func (g *Gateway) renewRegistration() error {
	m := &g.member
	m.Lock()
	defer m.Unlock()
	if err := g.stopping.Err(); err != nil { // the gateway may have left
		return err
	}
	ctx, cancel := context.WithTimeout(g.stopping, registryTimeout)
	defer cancel()
	err := m.registry.Renew(ctx, g.current.Load().config)
	m.publish()
	switch {
	case errors.Is(err, store.ErrOtherStore) && m.otherStore.Swap(&err) == nil:
		g.log.Error("Protected requests get 503, and deliveries wait", "reason", err)
	case err == nil && m.otherStore.Swap(nil) != nil:
		g.log.Info("The store has the right id again")
	}
	return err
}
