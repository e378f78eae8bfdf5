package console

import (
	"context"
	"net"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/hapaxkv/hapax/internal/app/inboxops"
	"github.com/hapaxkv/hapax/internal/app/leaders"
	"github.com/hapaxkv/hapax/internal/app/routing/registry"
	"github.com/hapaxkv/hapax/internal/app/store"
)

const (
	pollEvery   = 2 * time.Second
	sampleEvery = pollEvery * 3 / 4 // so that each poll of one browser gets a new sample
	freshFor    = 3 * pollEvery     // an older sample says nothing about now
	keepFor     = 15 * time.Minute
)

// sample is one reply to INFO, or the lack of it.
type sample struct {
	at      time.Time
	took    time.Duration
	err     error
	info    map[string]string
	members []string // addresses of the nodes of a cluster, the leader first; nil if the user may not ask
	routes  []inboxops.Route

	gatewayWarnings []string

	groups []groupSample // not nil if there are several. Then info has their sums
}

// sum adds numeric fields. A missing one counts as 0.
func (s sample) sum(names ...string) (total int64) {
	for _, name := range names {
		n, _ := strconv.ParseInt(strings.TrimPrefix(s.info[name], "count="), 10, 64)
		total += n
	}
	return total
}

func (s sample) has(name string) bool { return s.info[name] != "" }
func (s sample) follows() bool        { return s.info["role"] == "slave" }

// sameRun reports whether both samples are of one process under one leader, so that they can be compared.
func (s sample) sameRun(other sample) bool {
	return s.err == nil && other.err == nil && s.info["run_id"] == other.info["run_id"] && s.info["cluster_term"] == other.info["cluster_term"]
}

// monitor takes samples for the browsers that ask. It has no timer, so it rests when nobody looks.
type monitor struct {
	store    store.Store
	surveyor *inboxops.Surveyor
	finder   *leaders.Finder

	// Only take uses these.
	inboxesDenied, registryDenied bool
	refusedGroups                 sample // this leader is too old to have groups, or the user may not ask

	mu      sync.Mutex
	samples []sample      // the oldest first; elements never change
	asking  chan struct{} // closed when the running question has ended; nil without one
	asked   time.Time
}

// history returns the recent samples. It takes a new one if that is due.
func (m *monitor) history() []sample {
	m.mu.Lock()
	if m.asking == nil && time.Since(m.asked) >= sampleEvery {
		m.asking, m.asked = make(chan struct{}), time.Now()
		go m.take(last(m.samples))
	}
	asking := m.asking
	m.mu.Unlock()
	if asking != nil {
		select {
		case <-asking:
		case <-time.After(pageWait):
		}
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.samples
}

func last(samples []sample) sample {
	if len(samples) == 0 {
		return sample{}
	}
	return samples[len(samples)-1]
}

// since returns the samples from t on.
func since(samples []sample, t time.Time) []sample {
	i, _ := slices.BinarySearchFunc(samples, t, func(s sample, t time.Time) int { return s.at.Compare(t) })
	return samples[i:]
}

func (m *monitor) take(before sample) {
	ctx, cancel := context.WithTimeout(context.Background(), askTimeout)
	defer cancel()
	s := m.ask(ctx, before)
	if s.err != nil || s.follows() || s.lacksGroup() {
		findLeader(context.Background(), m.store.Redis())
	} else if (s.has("hapax_version") || s.has("postgres_version")) && s.sum("loading") == 0 {
		s.routes = unlessDenied(&m.inboxesDenied, func() ([]inboxops.Route, error) { return m.surveyor.Survey(ctx, "") }) // the page of the inbox shows the error
		s.gatewayWarnings = unlessDenied(&m.registryDenied, func() ([]string, error) { return registry.Warnings(ctx, m.store.Values()) })
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	m.samples = append(since(m.samples, s.at.Add(-keepFor)), s)
	close(m.asking)
	m.asking = nil
}

// unlessDenied stops asking after the user has lacked a permission, because that would fill the ACL log.
func unlessDenied[T any](denied *bool, ask func() (T, error)) (answer T) {
	if !*denied {
		var err error
		answer, err = ask()
		*denied = err != nil && says(err, "NOPERM")
	}
	return answer
}

func (m *monitor) askServer(ctx context.Context, before sample) sample {
	start := time.Now()
	info, err := m.store.Info(ctx)
	s := sample{at: time.Now(), took: time.Since(start), err: err, info: info}
	switch {
	case !s.has("cluster_nodes_up"):
	case s.sameRun(before) && s.sum("cluster_nodes") == before.sum("cluster_nodes") && s.sum("cluster_nodes_up") == before.sum("cluster_nodes_up"):
		s.members = before.members
	case s.sum("cluster_enabled") == 1:
		s.members = clusterMembers(ctx, m.store.Redis())
	default:
		s.members = sentinelMembers(ctx, m.store.Redis())
	}
	return s
}

// clusterMembers and sentinelMembers ask for the addresses that INFO lacks: the leader's, and those of
// nodes that are down. After an error, the page shows these nodes without an address.
func clusterMembers(ctx context.Context, rdb redis.UniversalClient) (members []string) {
	node, err := store.Leader(ctx, rdb)
	if err != nil {
		return nil
	}
	for line := range strings.Lines(node.ClusterNodes(ctx).Val()) {
		if fields := strings.Fields(line); len(fields) > 2 {
			address, _, _ := strings.Cut(fields[1], "@")
			if strings.Contains(fields[2], "myself") {
				members = slices.Insert(members, 0, address)
			} else {
				members = append(members, address)
			}
		}
	}
	return members
}

func sentinelMembers(ctx context.Context, node redis.UniversalClient) (members []string) {
	ask := func(args ...any) []map[string]string {
		request := redis.NewMapStringStringSliceCmd(ctx, args...)
		_ = node.Process(ctx, request)
		return request.Val()
	}
	leaders := ask("sentinel", "masters")
	if len(leaders) != 1 {
		return nil
	}
	for _, n := range append(leaders, ask("sentinel", "replicas", leaders[0]["name"])...) {
		members = append(members, n["ip"]+":"+n["port"])
	}
	return members
}

// followers returns the last record of each node that answers the leader, by its address.
func (s sample) followers() map[string]int64 {
	offsets := map[string]int64{}
	for i := 0; s.has("slave" + strconv.Itoa(i)); i++ {
		fields := store.ParseInfo(strings.NewReplacer(",", "\n", "=", ":").Replace(s.info["slave"+strconv.Itoa(i)]))
		offsets[fields["ip"]+":"+fields["port"]], _ = strconv.ParseInt(fields["offset"], 10, 64)
	}
	return offsets
}

func (s sample) leaderAddress() string {
	return net.JoinHostPort(s.info["master_host"], s.info["master_port"])
}
