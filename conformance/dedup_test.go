package conformance

import (
	"context"
	"slices"
	"testing"
	"time"

	"github.com/hapaxkv/hapax/dedup"
	"github.com/hapaxkv/hapax/dedup/deduptest"
)

func TestDedup(t *testing.T) {
	t.Parallel()
	onEach(t, func(t *testing.T, d database) {
		o := dedup.Options{Lease: time.Hour, Retention: 8 * time.Hour}
		if d.dedup == dedup.Postgres {
			outlastGrace(t, d)
		}
		var stores []*dedupStore
		open := func(ctx context.Context, at place) (dedup.Store, error) {
			s, err := d.openDedup(ctx, at, o)
			if err == nil {
				stores = append(stores, s)
			}
			return s, err
		}
		deduptest.Run(t, deduptest.Harness{
			Open: func(ctx context.Context) (dedup.Store, error) {
				return open(ctx, d.newPlace(t))
			},
			Reopen: func(ctx context.Context, s dedup.Store) (dedup.Store, error) {
				old := s.(*dedupStore)
				if err := old.Close(); err != nil {
					return nil, err
				}
				return open(ctx, old.at)
			},
			Broken: func(context.Context) (dedup.Store, error) {
				db, o := d.unreachable(t), o
				o.Table = "hapax_dedup"
				return &dedupStore{dedup.NewSQL(db, d.dedup, o), db, place{}}, nil
			},
			Lease: o.Lease, Retention: o.Retention,
			Wait: func(passed time.Duration) {
				stores = slices.DeleteFunc(stores, func(s *dedupStore) bool { return s.db.Ping() != nil }) // closed
				for _, s := range stores {
					s.age(t, passed)
				}
			},
		})
	})
}

// outlastGrace keeps a connection until t ends, and waits until it is 10 seconds old. Without such a connection a
// store assumes that PostgreSQL has just come back, and takes no claim over.
func outlastGrace(t *testing.T, d database) {
	conn, err := d.newPlace(t).pool(t).Conn(t.Context())
	must(t, err)
	t.Cleanup(func() { _ = conn.Close() })
	_, err = conn.ExecContext(t.Context(), `SELECT pg_sleep_until(backend_start + '10.1 s') FROM pg_stat_activity WHERE pid = pg_backend_pid()`)
	must(t, err)
}

func TestDedupRemembersFor400Days(t *testing.T) {
	onEach(t, func(t *testing.T, d database) {
		const day = 24 * time.Hour
		s, err := d.openDedup(t.Context(), d.newPlace(t), dedup.Options{Retention: 400 * day})
		must(t, err)
		defer s.Close()
		claimAfter := func(passed time.Duration, want dedup.State) dedup.Claim {
			t.Helper()
			s.age(t, passed)
			c, err := s.Claim(t.Context(), "k")
			must(t, err)
			if c.State != want {
				t.Fatalf("the key is %v, not %v", c.State, want)
			}
			return c
		}
		must(t, s.Accept(t.Context(), "k", claimAfter(0, dedup.Claimed).Token))
		claimAfter(399*day, dedup.Duplicate)
		claimAfter(2*day, dedup.Claimed)
	})
}
