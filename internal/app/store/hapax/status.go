package hapaxstore

import (
	"context"
	"slices"
	"strings"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/hapaxkv/hapax/internal/app/store"
	"github.com/hapaxkv/hapax/internal/clientkit/leader"
)

// Status looks for groups first, because a single INFO might wait for a group that is down.
func (s *Store) Status(ctx context.Context) (store.Status, error) {
	asked := s.groups.mayAsk()
	if s.groups.several(ctx) != nil {
		return s.statusOfGroups(ctx)
	}
	began := time.Now()
	fields, err := s.leaderInfo(ctx)
	if err != nil {
		return store.Status{}, err
	}
	status := fields.status()
	status.RoundTrip = time.Since(began)
	if !asked && s.groups.several(ctx) != nil { // INFO has just shown that there can be groups
		return s.statusOfGroups(ctx)
	}
	return status, nil
}

func (s *Store) statusOfGroups(ctx context.Context) (store.Status, error) {
	groups, results, err := eachLeader(ctx, s.groups.finder, func(g group) (store.Status, error) {
		began := time.Now()
		text, err := g.client.Info(ctx).Result()
		status := ParseStatus(text)
		status.RoundTrip = time.Since(began)
		return status, err
	})
	var all []store.GroupStatus
	for i, g := range groups {
		all = append(all, store.GroupStatus{Group: g.Group, Status: results[i]})
	}
	status := store.Merge(all)
	status.OneGroupOnly = s.groups.cluster == nil
	return status, err
}

func (s *Store) leaderInfo(ctx context.Context) (info, error) {
	node, err := firstLeader(ctx, s.rdb)
	if err != nil {
		return nil, err
	}
	fields, err := infoOf(ctx, node)
	if err == nil {
		s.groups.note(fields)
	}
	return fields, err
}

// firstLeader returns the node for a command without a key, which a cluster client would send to any node.
func firstLeader(ctx context.Context, rdb redis.UniversalClient) (redis.UniversalClient, error) {
	return leader.Of(ctx, rdb, leader.Tag(0))
}

// Members asks for the addresses that INFO lacks: the leader's, and those of nodes that are down.
func (s *Store) Members(ctx context.Context, r store.Replication) []string {
	if r.ClusterEnabled {
		return clusterMembers(ctx, s.rdb)
	}
	return sentinelMembers(ctx, s.rdb)
}

func clusterMembers(ctx context.Context, rdb redis.UniversalClient) (members []string) {
	node, err := firstLeader(ctx, rdb)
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
