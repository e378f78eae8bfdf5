package conformance

import (
	"bytes"
	"cmp"
	"log"
	"os"
	"strings"
	"testing"

	"github.com/hapaxkv/hapax/conformance/testdb"
	"github.com/hapaxkv/hapax/dedup"
	"github.com/hapaxkv/hapax/httpidem"
)

// The test is not parallel, because it reads the default log.
func TestCreateTableHidesNoTable(t *testing.T) {
	p := sharedPostgres(t)
	name := p.database().newPlace(t).table
	first, tenant := name+"_real", name+"_tenant"
	admin := testdb.Postgres(t, p.Dir)
	defer admin.Close()
	run(t, admin, `CREATE USER `+name, `CREATE SCHEMA `+first+` AUTHORIZATION `+name, `CREATE SCHEMA `+tenant+` AUTHORIZATION `+name,
		`ALTER USER `+name+` SET search_path TO "$user", `+first)
	var logged bytes.Buffer
	log.SetOutput(&logged)
	defer log.SetOutput(os.Stderr)
	start := func(table, warning string, options ...string) dedup.Store {
		t.Helper()
		db := testdb.Postgres(t, p.Dir, append(options, "user="+name)...)
		t.Cleanup(func() { db.Close() })
		logged.Reset()
		store := dedup.NewSQL(db, dedup.Postgres, dedup.Options{Table: cmp.Or(table, "hapax_dedup")})
		must(t, store.CreateTable(t.Context()))
		if got := logged.String(); !strings.Contains(got, warning) || warning == "" && got != "" {
			t.Errorf("want the warning %q, got %q", warning, got)
		}
		must(t, httpidem.NewSQL(db, httpidem.Postgres, "").CreateTable(t.Context()))
		return store
	}
	wantState(t, start("", ""), "k", dedup.Claimed)

	run(t, admin, `CREATE SCHEMA `+name+` AUTHORIZATION `+name)
	wantState(t, start("", "Using the table "+first), "k", dedup.InFlight)
	run(t, admin, `DROP SCHEMA `+name) // it fails if the schema has a table

	wantState(t, start("", first+".hapax_dedup has records too", "search_path="+tenant+","+first), "k", dedup.Claimed)
	start(tenant+".hapax_dedup", "", "search_path="+tenant+","+first)

	run(t, admin, `ALTER TABLE `+first+`.hapax_dedup ADD CONSTRAINT hapax_version_10 CHECK (true)`)
	err := dedup.NewSQL(admin, dedup.Postgres, dedup.Options{Table: first + ".hapax_dedup"}).CreateTable(t.Context())
	if err == nil || !strings.Contains(err.Error(), "has version 10") {
		t.Errorf("a table of a later release: %v", err)
	}
}
