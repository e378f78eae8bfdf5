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
	"github.com/hapaxkv/hapax/internal/app/inbox/hapaxstore"
	"github.com/hapaxkv/hapax/internal/app/ops"
	"github.com/hapaxkv/hapax/internal/clientkit/compat"
	"github.com/hapaxkv/hapax/internal/clientkit/leader"
	"github.com/hapaxkv/hapax/internal/clientkit/operation"
)

// server is a Hapax server or a cluster.
type server struct {
	*hapax.Client
	inbox inbox.Store
}

// OnServer returns the store behind a client.
func OnServer(c *hapax.Client) Store { return server{c, hapaxstore.New(c)} }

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

func (s server) Ping(ctx context.Context) error { return s.Redis().Ping(ctx).Err() }

// Probe writes, because memory, disk, snapshots and replicas can each be the reason. SET with XX is checked like a
// write, but stores nothing. If the store's user may not run it, LIMIT writes a key that lasts a millisecond.
func (s server) Probe(ctx context.Context, prefix string) error {
	const claimBytes, endless = 1 << 10, 1_000_000_000
	key := prefix + "ready"
	err := s.Redis().SetXX(ctx, key, make([]byte, claimBytes), time.Millisecond).Err()
	if redis.HasErrorPrefix(err, "NOPERM") {
		_, err = s.Limit(ctx, key, endless, time.Millisecond, 1)
	}
	switch {
	case redis.HasErrorPrefix(err, "NOPERM"):
		return s.Ping(ctx)
	case leader.Full(err):
		return operation.Marked{Mark: ErrFull, Err: err}
	}
	return err
}

func (s server) Info(ctx context.Context) (map[string]string, error) {
	node, err := Leader(ctx, s.Redis())
	if err != nil {
		return nil, err
	}
	text, err := node.Info(ctx).Result()
	return ParseInfo(text), err
}

// Leader returns the node for a command without a key, which a cluster client would send to any node.
func Leader(ctx context.Context, rdb redis.UniversalClient) (redis.UniversalClient, error) {
	if cluster, ok := rdb.(*redis.ClusterClient); ok {
		return cluster.MasterForKey(ctx, "")
	}
	return rdb, nil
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

func (s server) Close() error { return s.Redis().Close() }
