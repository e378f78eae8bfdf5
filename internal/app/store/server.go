package store

import (
	"context"
	"errors"
	"iter"
	"strings"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/hapaxkv/hapax"
	"github.com/hapaxkv/hapax/internal/app/inbox"
	"github.com/hapaxkv/hapax/internal/app/leaders"
	"github.com/hapaxkv/hapax/internal/app/ops"
	hapaxinbox "github.com/hapaxkv/hapax/internal/app/store/hapax/inbox"
	"github.com/hapaxkv/hapax/internal/clientkit/compat"
	"github.com/hapaxkv/hapax/internal/clientkit/leader"
	"github.com/hapaxkv/hapax/internal/clientkit/operation"
)

// server is a Hapax server or a cluster.
type server struct {
	*hapax.Client
	inbox  inbox.Store
	groups *groupWatch
}

// OnServer returns the store behind a client.
func OnServer(c *hapax.Client) Store { return server{c, hapaxinbox.New(c), watchGroups(c.Redis())} }

func (s server) Records(h compat.HTTP, mode operation.Mode) operation.Store {
	return h.OnServer(s.Client, mode)
}

func (s server) Operations() ops.Store { return ops.OnServer(s.Client) }

func (s server) Inbox() inbox.Store { return s.inbox }

func (s server) Unknown(ctx context.Context) iter.Seq2[Unknown, error] {
	return func(yield func(Unknown, error) bool) {
		for key, err := range s.DedupScan(ctx, hapax.Unknown, hapax.Search{}) {
			var info hapax.InfoWithTokens
			if err == nil {
				info, err = s.DedupInfoWithTokens(ctx, key)
				if errors.Is(err, hapax.ErrNoRecord) || leader.HasCode(err, "NOPERM") { // it has ended, or is another service's
					continue
				}
			}
			if !yield(Unknown{key, info.Attempt, info.Fence, info.Retain - info.TTL}, err) || err != nil {
				return
			}
		}
	}
}

func (s server) Lock(ctx context.Context, key string, ttl time.Duration) (bool, error) {
	return s.Redis().SetNX(ctx, key, "", ttl).Result()
}

func (s server) Relock(ctx context.Context, key string, ttl time.Duration) error {
	return s.Redis().PExpire(ctx, key, ttl).Err()
}

// Ping is content with any group. A cluster client would choose one at random, which may be down (E6).
func (s server) Ping(ctx context.Context) error {
	if s.groups.cluster != nil && s.groups.several(ctx) != nil {
		return nil
	}
	return s.Redis().Ping(ctx).Err()
}

func (s server) Probe(ctx context.Context, prefix string) error {
	switch state := s.groups.several(ctx); {
	case state != nil && s.groups.cluster != nil:
		return s.probeGroups(ctx, prefix, state)
	case state != nil && !ownsAll(state):
		return errOneGroup
	}
	return s.probe(ctx, prefix+"ready")
}

// probe writes, because memory, disk, snapshots and replicas can each be the reason. SET with XX is checked like a
// write, but stores nothing. If the store's user may not run it, LIMIT writes a key that lasts a millisecond.
func (s server) probe(ctx context.Context, key string) error {
	const claimBytes, endless = 1 << 10, 1_000_000_000
	err := s.Redis().SetXX(ctx, key, make([]byte, claimBytes), time.Millisecond).Err()
	if redis.HasErrorPrefix(err, "NOPERM") {
		_, err = s.Limit(ctx, key, endless, time.Millisecond, 1)
	}
	switch {
	case redis.HasErrorPrefix(err, "NOPERM"):
		var node redis.UniversalClient
		if node, err = leader.Of(ctx, s.Redis(), key); err == nil {
			err = node.Ping(ctx).Err()
		}
	case leader.Full(err):
		return operation.Marked{Mark: ErrFull, Err: err}
	}
	return err
}

func (s server) Info(ctx context.Context) (map[string]string, error) {
	if s.groups.cluster != nil && s.groups.several(ctx) != nil {
		all, err := eachLeader(ctx, s.groups, func(g leaders.Group) (map[string]string, error) { return infoOf(ctx, g.Leader) })
		return combineInfo(all), err
	}
	node, err := Leader(ctx, s.Redis())
	if err != nil {
		return nil, err
	}
	info, err := infoOf(ctx, node)
	if err == nil {
		s.groups.enabled.Store(info["cluster_enabled"] == "1")
	}
	return info, err
}

func infoOf(ctx context.Context, node redis.Cmdable) (map[string]string, error) {
	text, err := node.Info(ctx).Result()
	return ParseInfo(text), err
}

// Leader returns the node for a command without a key, which a cluster client would send to any node. With several
// groups it is the leader of only one.
func Leader(ctx context.Context, rdb redis.UniversalClient) (redis.UniversalClient, error) {
	return leader.Of(ctx, rdb, leader.Tag(0))
}

// ParseInfo returns the fields of a reply to INFO.
func ParseInfo(text string) map[string]string {
	info := map[string]string{}
	for line := range strings.Lines(text) {
		if name, value, found := strings.Cut(strings.TrimSpace(line), ":"); found {
			info[name] = value
		}
	}
	return info
}

func (s server) Close() error {
	s.groups.Close()
	return s.Redis().Close()
}
