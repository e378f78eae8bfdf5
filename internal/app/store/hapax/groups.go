package hapaxstore

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/hapaxkv/hapax/internal/app/store"
	"github.com/hapaxkv/hapax/internal/clientkit/leader"
	"github.com/hapaxkv/hapax/internal/clientkit/operation"
	"github.com/hapaxkv/hapax/internal/slotmap"
)

// errOneGroup is for a Unix socket.
var errOneGroup = errors.New("the store has several groups of nodes, and this URL reaches only one. Begin it with redis+cluster:// or rediss+cluster://")

// groupWatch notices whether a server is in a cluster with several groups.
type groupWatch struct {
	*finder
	cluster *redis.ClusterClient // nil for a Unix socket

	enabled     atomic.Bool  // INFO has shown cluster_enabled
	incarnation atomic.Value // of the server that has last answered INFO
	refused     atomic.Bool  // that server has no groups, or the user may not run CLUSTER GROUPS
	blind       atomic.Bool  // there are several groups, but the user may not ask about them
}

func watchGroups(rdb redis.UniversalClient, r *router) *groupWatch {
	cluster, _ := rdb.(*redis.ClusterClient)
	return &groupWatch{finder: newFinder(rdb, r), cluster: cluster}
}

// note takes each reply to INFO.
func (w *groupWatch) note(fields info) {
	w.enabled.Store(fields["cluster_enabled"] == "1")
	if w.incarnation.Swap(fields.incarnation()) != fields.incarnation() {
		w.refused.Store(false)
		if fields["cluster_nodes"] != "" { // the console learns of the other nodes while this one still answers
			refresh(context.Background(), w.rdb)
		}
	}
}

// mayAsk avoids questions that a server refuses, because they would fill its ACL log and count as errors.
func (w *groupWatch) mayAsk() bool {
	if w.router != nil && (w.router.target.kind == cluster || len(w.router.leaders()) > 1) {
		return true
	}
	return w.enabled.Load() && !w.refused.Load()
}

// several returns the map of slots if the store is known to have more than one group, and otherwise nil.
func (w *groupWatch) several(ctx context.Context) *slotmap.State {
	if !w.mayAsk() {
		return nil
	}
	state, err := w.State(ctx)
	w.blind.Store(errors.Is(err, errDenied))
	w.refused.Store(leader.HasCode(err, "NOPERM") || errors.Is(err, store.ErrNoGroups))
	if err != nil || len(state.Others()) == 0 && ownsAll(state) {
		return nil
	}
	return state
}

func ownsAll(s *slotmap.State) bool { return slotmap.Count(s.Runs.Of(s.Self)) == slotmap.Slots }

// stragglerTime is how long a probe waits for the other groups after one has answered.
const stragglerTime = 500 * time.Millisecond

// probeGroups probes one slot of each owner, on the way that an operation takes.
func (s *Store) probeGroups(ctx context.Context, prefix string, state *slotmap.State) error {
	type result struct {
		owner slotmap.ID
		err   error
	}
	faults, results := map[slotmap.ID]error{}, make(chan result, len(state.Groups))
	for _, run := range state.Runs {
		if faults[run.Owner] == nil {
			faults[run.Owner] = errors.New("no answer in time")
			go func() { results <- result{run.Owner, s.probe(ctx, prefix+leader.Tag(run.First)+"ready")} }()
		}
	}
	var late <-chan time.Time
	for waiting := len(faults); waiting > 0; waiting-- {
		select {
		case r := <-results:
			faults[r.owner] = r.err
			if r.err == nil && late == nil {
				late = time.After(stragglerTime)
			}
		case <-late:
			waiting = 0
		}
	}
	var all error
	for _, id := range slices.Sorted(maps.Keys(faults)) {
		switch err := faults[id]; {
		case errors.Is(err, store.ErrOtherStore):
			return err
		case errors.Is(err, store.ErrFull):
			all = errors.Join(all, fmt.Errorf("%v: %w", state.Group(id), err))
		case err != nil:
			s.groups.cluster.ReloadState(ctx) // it may have a new leader
			all = errors.Join(all, operation.Marked{Mark: store.ErrGroupAway, Err: fmt.Errorf("%v: %w", state.Group(id), err)})
		}
	}
	if all != nil && late != nil {
		return operation.Marked{Mark: store.ErrPartly, Err: all}
	}
	return all
}

// eachLeader calls ask for the leader of each group, concurrently. It returns one result for each group. If a group has
// failed, its result is zero, and the error names it.
func eachLeader[T any](ctx context.Context, f *finder, ask func(group) (T, error)) ([]group, []T, error) {
	var byID sync.Map
	groups, err := f.Each(ctx, func(g group) error {
		result, err := ask(g)
		byID.Store(g.ID, result)
		return err
	})
	results := make([]T, len(groups))
	for i, g := range groups {
		if g.Err == nil {
			result, _ := byID.Load(g.ID)
			results[i] = result.(T)
		}
	}
	return groups, results, errors.Join(err, failuresOf(groups))
}

func failuresOf(groups []group) (err error) {
	for _, g := range groups {
		if g.Err != nil {
			err = errors.Join(err, fmt.Errorf("%v: %w", &g.Group.Group, g.Err))
		}
	}
	return err
}

func (s *Store) GroupOf(key string) string { return leader.GroupOf(s.rdb, key) }

func (s *Store) Refresh(ctx context.Context) { refresh(ctx, s.rdb) }

// refresh makes a cluster client ask who leads. By itself, it notices a new leader only when a command has a key.
func refresh(ctx context.Context, rdb redis.UniversalClient) {
	if cluster, ok := rdb.(*redis.ClusterClient); ok {
		cluster.ReloadState(ctx)
	}
}
