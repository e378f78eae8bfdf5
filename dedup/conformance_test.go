package dedup_test

import (
	"cmp"
	"context"
	"fmt"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/hapaxkv/hapax"
	"github.com/hapaxkv/hapax/dedup"
	"github.com/hapaxkv/hapax/dedup/deduptest"
	"github.com/hapaxkv/hapax/internal/testkit/testserver"
)

// table is a Hapax store with its own connection and key prefix.
type table struct {
	*dedup.Hapax
	name string
	rdb  *redis.Client
}

func (s *table) Close() error { return s.rdb.Close() }

// The Hapax store passes every check of the kit, and none is left out.
func TestHapaxConforms(t *testing.T) { conforms(t, time.Second, 4*time.Second) }

func TestHapaxConformsWithTheLongestRetention(t *testing.T) { conforms(t, time.Hour, 400*day) }

func conforms(t *testing.T, lease, retention time.Duration) {
	synctest.Test(t, func(t *testing.T) {
		server := steeredServer(t)
		open := func(rdb *redis.Client, name string) (dedup.Store, error) {
			return &table{dedup.NewHapax(hapax.New(rdb), dedup.Options{Lease: lease, Retention: retention, Prefix: cmp.Or(name, "dedup:")}), name, rdb}, nil
		}
		var tables atomic.Int64
		harness := deduptest.Harness{
			Open: func(context.Context) (dedup.Store, error) {
				return open(inBubble(server.Dial), fmt.Sprintf("table%d:", tables.Add(1)))
			},
			Reopen: func(_ context.Context, s dedup.Store) (dedup.Store, error) {
				old := s.(*table)
				if err := old.Close(); err != nil {
					return nil, err
				}
				return open(inBubble(server.Dial), old.name)
			},
			Broken: func(context.Context) (dedup.Store, error) {
				nowhere := testserver.NewPipes()
				_ = nowhere.Close()
				return open(inBubble(nowhere.Dial), "")
			},
			Lease: lease, Retention: retention, Parallel: true,
		}
		for _, r := range deduptest.Examine(t.Context(), harness) {
			if r.Verdict != deduptest.Passed {
				t.Errorf("%s %v: %s", r.Check, r.Verdict, r.Detail)
			}
		}
	})
}
