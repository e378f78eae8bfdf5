package conformance

import (
	"context"
	"database/sql"
	"testing"
	"testing/synctest"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/hapaxkv/hapax"
	"github.com/hapaxkv/hapax/audit"
	"github.com/hapaxkv/hapax/conformance/testdb"
	"github.com/hapaxkv/hapax/dedup"
	"github.com/hapaxkv/hapax/internal/testkit/testserver"
)

// durableStores open a store in a bubble. Each call of the result returns it as a new process sees it.
var durableStores = map[string]func(*testing.T) func() dedup.Store{
	"server": func(t *testing.T) func() dedup.Store {
		rdb := redis.NewClient(&redis.Options{Addr: "127.0.0.1:0", Dialer: testserver.StartSteered(t).Dial, Protocol: 2, PoolSize: 1000})
		t.Cleanup(func() { rdb.Close(); time.Sleep(time.Minute) })
		return func() dedup.Store { return dedup.NewHapax(hapax.New(rdb), dedup.Options{Prefix: "dedup:"}) }
	},
	"SQLite": func(t *testing.T) func() dedup.Store {
		db := sql.OpenDB(testdb.Bubble{})
		db.SetMaxOpenConns(1) // the database is in the memory of this connection
		t.Cleanup(func() { db.Close() })
		must(t, dedup.NewSQL(db, dedup.SQLite, dedup.Options{Table: "hapax_dedup"}).CreateTable(t.Context()))
		return func() dedup.Store { return dedup.NewSQL(db, dedup.SQLite, dedup.Options{Table: "hapax_dedup"}) }
	},
}

// embedding stands for a user's store that adds something to one of ours.
type embedding struct{ dedup.Store }

// A new process has noticed no outage, and its message comes just before the owner is back.
func TestAConsumerGivesOwnersAGracePeriod(t *testing.T) {
	for name, open := range durableStores {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				time.Sleep(time.Until(time.Date(2026, 2, 1, 0, 0, 0, 0, time.UTC))) // fences count from 2026
				process := open(t)
				handle := func(store dedup.Store, key string, patience time.Duration, want dedup.Outcome, wantSeconds int) {
					t.Helper()
					ctx, cancel := context.WithTimeout(t.Context(), patience)
					defer cancel()
					began := time.Now()
					got, err := (&dedup.Consumer{Store: store}).Handle(ctx, key, audit.Record{}, func(context.Context, dedup.Claim) error { return nil })
					if took := time.Since(began); got != want || int(took.Seconds()) != wantSeconds {
						t.Errorf("%s: %v after %v (%v), want %v after %d s", key, got, took, err, want, wantSeconds)
					}
				}
				owner, tokens := process(), map[string]string{}
				for _, key := range []string{"accepts", "renews", "dead", "hurried", "wrapped", "plain"} {
					claim, err := owner.Claim(t.Context(), key)
					must(t, err)
					tokens[key] = claim.Token
				}
				time.Sleep(time.Hour)

				time.AfterFunc(9*time.Second, func() { must(t, owner.Accept(t.Context(), "accepts", tokens["accepts"])) })
				handle(process(), "accepts", time.Hour, dedup.OutcomeDuplicate, 9)
				time.AfterFunc(9*time.Second, func() { must(t, owner.(dedup.Renewer).Renew(t.Context(), "renews", tokens["renews"])) })
				handle(process(), "renews", time.Hour, dedup.OutcomeInFlight, 9)
				handle(process(), "dead", time.Hour, dedup.OutcomeAccepted, 10)
				handle(process(), "hurried", 3*time.Second, dedup.OutcomeInFlight, 3)
				handle(process(), "new", time.Hour, dedup.OutcomeAccepted, 0)
				handle(embedding{process()}, "wrapped", time.Hour, dedup.OutcomeAccepted, 0)
				if claim, err := process().Claim(t.Context(), "plain"); claim.State != dedup.Claimed {
					t.Errorf("Store.Claim gets %v (%v)", claim.State, err)
				}
			})
		})
	}
}
