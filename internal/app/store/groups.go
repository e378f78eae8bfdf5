package store

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"math"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/hapaxkv/hapax/internal/app/leaders"
	"github.com/hapaxkv/hapax/internal/clientkit/leader"
	"github.com/hapaxkv/hapax/internal/clientkit/operation"
	"github.com/hapaxkv/hapax/internal/slotmap"
)

// These mark an error of Probe, if the store is a cluster with several groups.
var (
	// ErrGroupAway: a group does not answer, or no group has some slots.
	ErrGroupAway = errors.New("a group of the store does not answer")
	// ErrPartly: the error concerns only some groups, and another one takes new operations.
	ErrPartly = errors.New("other groups of the store work")
)

// errOneGroup is for a URL that names one node.
var errOneGroup = errors.New("the store has several groups of nodes, and this URL reaches only one. Begin it with redis+cluster:// or rediss+cluster://")

// groupWatch notices whether a server is in a cluster with several groups.
type groupWatch struct {
	*leaders.Finder
	cluster *redis.ClusterClient // or nil
	// A client of one node asks only after INFO has shown cluster_enabled, and not again after NOPERM.
	enabled, denied atomic.Bool
	blind           atomic.Bool // the last answer was leaders.ErrDenied
}

func watchGroups(rdb redis.UniversalClient) *groupWatch {
	cluster, _ := rdb.(*redis.ClusterClient)
	return &groupWatch{Finder: leaders.New(rdb), cluster: cluster}
}

// several returns the map of slots if the store is known to have more than one group, and otherwise nil.
func (w *groupWatch) several(ctx context.Context) *slotmap.State {
	if w.cluster == nil && (!w.enabled.Load() || w.denied.Load()) {
		return nil
	}
	state, err := w.State(ctx)
	w.blind.Store(errors.Is(err, leaders.ErrDenied))
	if w.denied.Store(leader.HasCode(err, "NOPERM")); err != nil || len(state.Others()) == 0 && ownsAll(state) {
		return nil
	}
	return state
}

func ownsAll(s *slotmap.State) bool { return slotmap.Count(s.Runs.Of(s.Self)) == slotmap.Slots }

// stragglerTime is how long a probe waits for the other groups after one has answered.
const stragglerTime = 500 * time.Millisecond

// probeGroups probes one slot of each owner, on the way that an operation takes.
func (s server) probeGroups(ctx context.Context, prefix string, state *slotmap.State) error {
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
			if faults[r.owner] = r.err; r.err == nil && late == nil {
				late = time.After(stragglerTime)
			}
		case <-late:
			waiting = 0
		}
	}
	var all error
	for _, id := range slices.Sorted(maps.Keys(faults)) {
		switch err := faults[id]; {
		case errors.Is(err, ErrOtherStore):
			return err
		case errors.Is(err, ErrFull):
			all = errors.Join(all, fmt.Errorf("%v: %w", state.Group(id), err))
		case err != nil:
			s.groups.cluster.ReloadState(ctx) // it may have a new leader
			all = errors.Join(all, operation.Marked{Mark: ErrGroupAway, Err: fmt.Errorf("%v: %w", state.Group(id), err)})
		}
	}
	if all != nil && late != nil {
		return operation.Marked{Mark: ErrPartly, Err: all}
	}
	return all
}

// eachLeader calls ask for the leader of each group, side by side. It returns the results of those that have
// answered, in the order of their ids, and why others have not.
func eachLeader[T any](ctx context.Context, w *groupWatch, ask func(leaders.Group) (T, error)) (all []T, err error) {
	var results sync.Map
	groups, err := w.Each(ctx, func(g leaders.Group) error {
		result, err := ask(g)
		results.Store(g.ID, result)
		return err
	})
	for _, g := range groups {
		if result, _ := results.Load(g.ID); g.Err == nil {
			all = append(all, result.(T))
		} else {
			err = errors.Join(err, fmt.Errorf("%v: %w", &g.Group, g.Err))
		}
	}
	return all, err
}

// combineInfo makes one INFO of those of all leaders. Counts of records are sums. A figure that alarms takes its worst
// value, because a sum would hide one full group. All other fields are those of the group whose memory is fullest.
func combineInfo(all []map[string]string) map[string]string {
	if len(all) == 0 {
		return nil
	}
	number := func(info map[string]string, name string) int64 {
		n, _ := strconv.ParseInt(info[name], 10, 64)
		return n
	}
	fullness := func(info map[string]string) float64 {
		return float64(number(info, "used_memory")) / float64(cmp.Or(number(info, "maxmemory"), math.MaxInt64))
	}
	combined := maps.Clone(slices.MaxFunc(all, func(a, b map[string]string) int { return cmp.Compare(fullness(a), fullness(b)) }))
	values := map[string][]int64{}
	for _, info := range all {
		take := func(name, from string) {
			if _, has := info[from]; has {
				values[name] = append(values[name], number(info, from))
			}
		}
		for _, name := range []string{"dedup_unknown_claims", "result_files_damaged", "disk_free_bytes", "backup_age_sec"} {
			take(name, name)
		}
		if number(info, "dedup_unknown_claims") > 0 {
			take("dedup_unknown_min_ttl_msec", "dedup_unknown_min_ttl_msec")
		}
		// Whoever makes backups of the others may have overlooked a group that has joined.
		if info["backup_age_sec"] == "" && slices.ContainsFunc(all, func(other map[string]string) bool { return other["backup_age_sec"] != "" }) {
			take("backup_age_sec", "uptime_in_seconds")
		}
		if info["purge_last_status"] == "err" {
			combined["purge_last_status"] = "err"
		}
	}
	for name, of := range values {
		var n int64
		switch name {
		case "disk_free_bytes", "dedup_unknown_min_ttl_msec":
			n = slices.Min(of)
		case "backup_age_sec":
			n = slices.Max(of)
		default:
			for _, each := range of {
				n += each
			}
		}
		combined[name] = strconv.FormatInt(n, 10)
	}
	return combined
}
