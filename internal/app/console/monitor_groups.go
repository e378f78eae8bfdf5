package console

import (
	"context"
	"errors"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/hapaxkv/hapax/internal/app/leaders"
	"github.com/hapaxkv/hapax/internal/app/store"
	"github.com/hapaxkv/hapax/internal/slotmap"
)

// groupSample is what the leader of one group has said.
type groupSample struct {
	sample
	group  slotmap.Group
	report slotmap.Report // after an error, its State may be nil
}

// ask returns a sample of the server, or of all groups if there are several.
func (m *monitor) ask(ctx context.Context, before sample) sample {
	// A cluster client looks for groups first, because its INFO may wait for one that is down.
	_, first := m.store.Redis().(*redis.ClusterClient)
	if first = first || before.groups != nil; first {
		if s, several := m.askGroups(ctx, before); several {
			return s
		}
	}
	s := m.askServer(ctx, before)
	if !first && s.sum("cluster_enabled") == 1 {
		if all, several := m.askGroups(ctx, s); several {
			return all
		}
	}
	return s
}

func (m *monitor) askGroups(ctx context.Context, before sample) (s sample, several bool) {
	if before.has("run_id") && before.sameRun(m.refusedGroups) {
		return s, false
	}
	found, err := m.finder.Find(ctx)
	switch {
	case err != nil && (errors.Is(err, leaders.ErrNoGroups) || says(err, "NOPERM")):
		m.refusedGroups = before // each further question would be an error in the chart
		return s, false
	case err != nil:
		return sample{at: time.Now(), err: err, groups: before.groups[:0:0]}, before.groups != nil
	case len(found) == 1 && (found[0].Report.State == nil || found[0].Report.State.Alone()):
		return s, false
	}
	groups := make([]groupSample, len(found))
	var asking sync.WaitGroup
	for i, g := range found {
		asking.Go(func() { groups[i] = askLeader(ctx, g) })
	}
	asking.Wait()
	return combine(groups), true
}

func askLeader(ctx context.Context, g leaders.Group) groupSample {
	s, start := groupSample{sample{err: g.Err}, g.Group, g.Report}, time.Now()
	if g.Err == nil {
		var text string
		text, s.err = g.Leader.Info(ctx).Result()
		s.info = store.ParseInfo(text)
	}
	s.at, s.took, s.members = time.Now(), time.Since(start), []string{g.Contact().Address()}
	for _, n := range g.Nodes {
		if n.ID != g.Contact().ID {
			s.members = append(s.members, n.Address())
		}
	}
	return s
}

// combine returns one sample for the charts and the open operations. If no group has answered, it has an error.
func combine(groups []groupSample) sample {
	all := sample{at: time.Now(), err: groups[0].err, info: map[string]string{}, groups: groups}
	var runs strings.Builder
	for _, g := range groups {
		if g.err != nil {
			continue
		}
		all.err, all.took = nil, max(all.took, g.took)
		for name, text := range g.info {
			all.info[name] = combineField(name, all.info[name], text)
		}
		runs.WriteString(g.info["run_id"] + g.info["cluster_term"])
	}
	all.info["run_id"] = runs.String() // sums can be compared only if they are of the same leaders
	return all
}

// combineField adds counts, and takes the worst of times.
func combineField(name, a, b string) string {
	x, errA := strconv.ParseInt(a, 10, 64)
	y, errB := strconv.ParseInt(b, 10, 64)
	switch {
	case a == "" || errA == nil && x < 0: // -1 stands for none
		return b
	case errA != nil || errB != nil || y < 0:
		return a
	case name == "dedup_unknown_min_ttl_msec" || name == "uptime_in_seconds":
		x = min(x, y)
	case name == "log_enabled" || name == "cluster_enabled" || strings.HasSuffix(name, "_usec") || strings.HasSuffix(name, "_msec"):
		x = max(x, y)
	default:
		x += y
	}
	return strconv.FormatInt(x, 10)
}

// lacksGroup reports whether a group has not answered.
func (s sample) lacksGroup() bool {
	return slices.ContainsFunc(s.groups, func(g groupSample) bool { return g.err != nil })
}

// samplesOf returns the history of one group.
func samplesOf(samples []sample, id slotmap.ID) (own []sample) {
	for _, s := range samples {
		if i := slices.IndexFunc(s.groups, func(g groupSample) bool { return g.group.ID == id }); i >= 0 {
			own = append(own, s.groups[i].sample)
		}
	}
	return own
}
