package hapaxstore

import (
	"context"
	"errors"

	"github.com/redis/go-redis/v9"

	"github.com/hapaxkv/hapax/internal/app/store"
	"github.com/hapaxkv/hapax/internal/clientkit/leader"
)

type values struct{ rdb redis.UniversalClient }

func (s *Store) Values() store.Values { return values{s.rdb} }

func valueOf(get *redis.StringCmd) ([]byte, error) {
	value, err := get.Bytes()
	if errors.Is(err, redis.Nil) {
		return nil, nil
	}
	return value, err
}

func (s values) Get(ctx context.Context, key string) (value []byte, err error) {
	err = leader.Follow(ctx, s.rdb, key, func() error {
		value, err = valueOf(s.rdb.Get(ctx, key))
		return err
	})
	return value, err
}

func (s values) Swap(ctx context.Context, key string, old, value []byte) (bool, error) {
	set := []any{"set", key, value, "ifeq", old}
	if old == nil {
		set = []any{"set", key, value, "nx"}
	}
	err := leader.Follow(ctx, s.rdb, key, func() error { return s.rdb.Do(ctx, set...).Err() })
	if errors.Is(err, redis.Nil) {
		return false, nil
	}
	return err == nil, err
}

func (values) Old() store.Values { return nil }
