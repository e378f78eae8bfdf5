package hapaxstore

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"net"
	"slices"
	"strconv"
	"sync"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/hapaxkv/hapax/internal/app/store"
	"github.com/hapaxkv/hapax/internal/clientkit/leader"
	"github.com/hapaxkv/hapax/internal/slotmap"
)

const (
	askLimit  = 2 * time.Second
	nextAfter = 200 * time.Millisecond // a node that is silent for so long is not waited for before the next one is asked
)

// group adds the client of the leader, which is nil after an error, and which retries no command.
type group struct {
	store.Group
	client *redis.Client
}

// finder finds the leader of every group, also of a group without slots, which CLUSTER SLOTS leaves out. It remembers the
// nodes, so it still works when those in the URL have left. It is safe from any goroutine.
type finder struct {
	rdb    redis.UniversalClient
	router *router // that of rdb, or nil

	mu      sync.Mutex
	clients map[string]*redis.Client // by address; nil after Close
	known   []string                 // the nodes that have last answered, then the others
}

// newFinder returns a finder that logs in as rdb does, with its TLS. It does not use the network. The caller must close it.
func newFinder(rdb redis.UniversalClient, r *router) *finder {
	return &finder{rdb: rdb, router: r, clients: map[string]*redis.Client{}}
}

// Close closes the clients of the leaders, but not the one that was passed to newFinder.
func (f *finder) Close() {
	f.mu.Lock()
	defer f.mu.Unlock()
	for _, c := range f.clients {
		_ = c.Close() // nothing is left to do about it
	}
	f.clients = nil
}

// State returns the map of slots of the first node that answers. It waits for no leader.
func (f *finder) State(ctx context.Context) (*slotmap.State, error) {
	seed := f.askSeeds(ctx)
	if seed.err == nil {
		f.remember([]string{seed.client.Options().Addr}, seed.report.State.Groups)
	}
	return seed.report.State, seed.err
}

func (f *finder) askSeeds(ctx context.Context) answer {
	seed := first(ctx, f.seeds(), func(a answer) bool {
		if a.err != nil { // no group joins a cluster that has such a node
			return errors.Is(a.err, store.ErrNoGroups) || leader.HasCode(a.err, "NOPERM")
		}
		return !a.report.Joining && !a.report.State.Group(a.report.State.Self).Gone
	})
	if leader.HasCode(seed.err, "NOPERM") && showsSeveral(ctx, seed.client) {
		seed.err = errDenied
	}
	return seed
}

// Each returns all groups that were not forgotten, ascending by id. It calls do as soon as a leader is found, for several
// groups at a time, and keeps its error in the group. Each fails only if no node answers, or if there can be no groups.
// If only a group that is joining or was forgotten answers, the result is what that one knows.
func (f *finder) Each(ctx context.Context, do func(group) error) ([]group, error) {
	seed := f.askSeeds(ctx)
	if seed.err != nil {
		return nil, seed.err
	}
	found := map[slotmap.ID]group{}
	for states := []*slotmap.State{seed.report.State}; len(states) > 0; { // a leader may know of more groups
		var round []group
		for _, s := range states {
			for _, g := range s.Groups {
				if _, asked := found[g.ID]; !asked && !g.Gone {
					found[g.ID], round = group{}, append(round, group{Group: store.Group{Group: g}})
				}
			}
		}
		var asking sync.WaitGroup
		for i := range round {
			asking.Go(func() {
				g := &round[i]
				f.findLeader(ctx, g, seed)
				if g.Err == nil {
					g.Err = do(*g)
				}
			})
		}
		asking.Wait()
		states = nil
		for _, g := range round {
			found[g.ID] = g
			if g.client != nil {
				states = append(states, g.Report.State)
			}
		}
	}
	groups := slices.SortedFunc(maps.Values(found), func(a, b group) int { return cmp.Compare(a.ID, b.ID) })
	groups = slices.DeleteFunc(slices.Clone(groups), func(g group) bool { return forgotten(g.ID, groups) })
	if len(groups) == 0 {
		return nil, errors.New("the group of this node was forgotten. Name a node of another group")
	}
	var answered []string
	var all []slotmap.Group
	for _, g := range groups {
		all = append(all, g.Group.Group)
		if g.client != nil {
			answered = append(answered, g.client.Options().Addr)
		}
	}
	f.remember(answered, all)
	return groups, nil
}

func forgotten(id slotmap.ID, groups []group) bool {
	return slices.ContainsFunc(groups, func(g group) bool {
		return g.client != nil && g.Report.State.Group(id) != nil && g.Report.State.Group(id).Gone
	})
}

// findLeader fills in all of g but its id and nodes.
func (f *finder) findLeader(ctx context.Context, g *group, seed answer) {
	if !g.Located() {
		g.Err = errors.New("it is not in this drill")
		return
	}
	leads := func(a answer) bool { return a.report.Leads && a.report.State.Self == g.ID }
	a := seed
	if !leads(a) {
		a = first(ctx, f.clientsAt(f.addresses(g.Group.Group)), leads)
	}
	switch {
	case a.err != nil:
		g.Err = a.err
	case a.report.State.Self != g.ID:
		g.Err = fmt.Errorf("the node at %s belongs to another group, %v", a.client.Options().Addr, a.report.State.Self)
	case !a.report.Leads:
		g.Report, g.Err = a.report, errors.New("no node leads: too few of its nodes are up and reach each other")
	default:
		g.Group.Group, g.Report, g.client = *a.report.State.Group(g.ID), a.report, a.client
	}
}

// addresses returns those of a group's nodes, the leader's first.
func (f *finder) addresses(g slotmap.Group) (all []string) {
	secure := optionsOf(f.rdb, "").TLSConfig != nil
	for _, n := range slices.Concat([]slotmap.Node{g.Contact()}, g.Nodes) {
		if secure {
			n.Port = cmp.Or(n.TLSPort, n.Port)
		}
		all = append(all, net.JoinHostPort(n.Host, strconv.Itoa(n.Port)))
	}
	return all
}

func (f *finder) remember(answered []string, groups []slotmap.Group) {
	for _, g := range groups {
		if !g.Gone && g.Located() {
			answered = append(answered, f.addresses(g)...)
		}
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	f.known = answered
}

func (f *finder) seeds() []*redis.Client {
	cluster, ok := f.rdb.(*redis.ClusterClient)
	if !ok {
		return []*redis.Client{f.rdb.(*redis.Client)} // a store has no other kind of client
	}
	if f.router != nil && f.router.target.kind == single { // only the router knows whether other addresses can be trusted
		return f.clientsAt(slices.Concat(f.router.target.addrs, f.router.known.confirmed()))
	}
	f.mu.Lock()
	addresses := slices.Concat(f.known, cluster.Options().Addrs)
	f.mu.Unlock()
	return f.clientsAt(addresses)
}

// clientsAt keeps the order of the addresses, and leaves out repeated ones.
func (f *finder) clientsAt(addresses []string) (all []*redis.Client) {
	f.mu.Lock()
	defer f.mu.Unlock()
	for _, address := range addresses {
		c := f.clients[address]
		if c == nil {
			c = redis.NewClient(optionsOf(f.rdb, address))
			if f.clients == nil {
				_ = c.Close() // its commands then say so
			} else {
				f.clients[address] = c
			}
		}
		if !slices.Contains(all, c) {
			all = append(all, c)
		}
	}
	return all
}

// optionsOf returns the options for a client of one node, with the login and the TLS of rdb.
func optionsOf(rdb redis.UniversalClient, address string) *redis.Options {
	o := &redis.Options{Addr: address, ContextTimeoutEnabled: true, MaxRetries: -1, DialerRetries: 1}
	switch rdb := rdb.(type) {
	case *redis.ClusterClient:
		o.Username, o.Password, o.TLSConfig = rdb.Options().Username, rdb.Options().Password, rdb.Options().TLSConfig
	case *redis.Client:
		o.Username, o.Password, o.TLSConfig = rdb.Options().Username, rdb.Options().Password, rdb.Options().TLSConfig
	}
	return o
}
