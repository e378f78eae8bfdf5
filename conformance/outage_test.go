package conformance

import (
	"context"
	"database/sql"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hapaxkv/hapax/conformance/testdb"
	"github.com/hapaxkv/hapax/dedup"
)

// Leases end while PostgreSQL is down. A process that starts afterwards does not take them over at
// once, so the owner can still accept. But a lease gets this time only once.
func ownersGoFirstAfterACrash(t *testing.T, p *postgres) {
	d := p.database()
	at, o := d.newPlace(t), dedup.Options{Lease: time.Hour}
	owner, err := d.openDedup(t.Context(), at, o)
	must(t, err)
	defer owner.Close()
	alive := wantState(t, owner, "alive", dedup.Claimed)
	wantState(t, owner, "dead", dedup.Claimed)
	endLeases := `UPDATE ` + at.table + ` SET lease_until_ms = 0`
	run(t, owner.db, endLeases)
	p.Crash()
	p.Start(t)

	other, err := d.openDedup(t.Context(), at, o)
	must(t, err)
	defer other.Close()
	for _, key := range []string{"alive", "dead"} {
		if c := wantState(t, other, key, dedup.InFlight); c.Remaining > 10*time.Second {
			t.Errorf("the owner has %v, want at most 10 s", c.Remaining)
		}
	}
	_ = owner.db.PingContext(t.Context()) // it may still find a broken connection
	must(t, owner.Accept(t.Context(), "alive", alive.Token))
	run(t, other.db, endLeases)
	wantState(t, other, "alive", dedup.Duplicate)
	wantState(t, other, "dead", dedup.Claimed)
}

// The database knows of no outage, but a process could not reach it. For one lease, at most 10
// seconds, this process takes nothing over.
func TestOwnersGoFirstAfterFailures(t *testing.T) {
	for lease, grace := range map[time.Duration]time.Duration{time.Minute: 10 * time.Second, time.Second: time.Second} {
		synctest.Test(t, func(t *testing.T) {
			db := sql.OpenDB(testdb.Bubble{})
			db.SetMaxOpenConns(1) // the database is in the memory of this connection
			defer db.Close()
			store := dedup.NewSQL(db, dedup.SQLite, dedup.Options{Table: "hapax_dedup", Lease: lease})
			must(t, store.CreateTable(t.Context()))
			outage := func() {
				only, err := db.Conn(t.Context())
				must(t, err)
				defer only.Close()
				ctx, cancel := context.WithTimeout(t.Context(), 2*lease)
				defer cancel()
				if _, err := store.Claim(ctx, "k"); err == nil {
					t.Fatal("a claim without a connection succeeded")
				}
			}
			wantState(t, store, "k", dedup.Claimed)
			time.Sleep(lease)
			owner := wantState(t, store, "k", dedup.Claimed) // no outage, no grace
			for range 2 {
				must(t, store.Renew(t.Context(), "k", owner.Token))
				outage()
				if c := wantState(t, store, "k", dedup.InFlight); c.Remaining != grace {
					t.Errorf("the owner has %v, want %v", c.Remaining, grace)
				}
			}
			time.Sleep(grace)
			wantState(t, store, "k", dedup.Claimed)
		})
	}
}
