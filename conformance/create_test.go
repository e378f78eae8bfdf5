package conformance

import (
	"context"
	"database/sql"
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/hapaxkv/hapax/audit"
	"github.com/hapaxkv/hapax/conformance/testdb"
	"github.com/hapaxkv/hapax/dedup"
	"github.com/hapaxkv/hapax/httpidem"
)

func run(t *testing.T, db *sql.DB, statements ...string) {
	t.Helper()
	for _, text := range statements {
		_, err := db.ExecContext(t.Context(), text)
		must(t, err)
	}
}

func (p place) pool(t *testing.T) *sql.DB {
	db := p.open()
	t.Cleanup(func() { _ = db.Close() })
	return db
}

// firstTable creates the table of package dedup as its first release did.
func firstTable(t *testing.T, db *sql.DB, table string) {
	run(t, db, `CREATE TABLE `+table+` (key TEXT NOT NULL PRIMARY KEY, state TEXT NOT NULL, token TEXT NOT NULL,
		fence BIGINT NOT NULL, lease_until_ms BIGINT NOT NULL, expires_at_ms BIGINT NOT NULL)`,
		`CREATE INDEX `+table+`_expires ON `+table+` (expires_at_ms)`)
}

// firstAccepted inserts a row with the columns that the first release knows.
func firstAccepted(t *testing.T, db *sql.DB, table, key string) {
	run(t, db, `INSERT INTO `+table+` (key, state, token, fence, lease_until_ms, expires_at_ms)
		VALUES ('`+key+`', 'accepted', 't', 1, 0, 9000000000000000)`)
}

func wantState(t *testing.T, s dedup.Store, key string, want dedup.State) dedup.Claim {
	t.Helper()
	c, err := s.Claim(t.Context(), key)
	if err != nil || c.State != want {
		t.Fatalf("claim of %.40q: got %v, %v, want %v", key, c.State, err, want)
	}
	return c
}

// remedy returns the statements that an error tells the user to run.
func remedy(t *testing.T, err error) string {
	t.Helper()
	_, script, found := strings.Cut(fmt.Sprint(err), "run: ")
	if !found {
		t.Fatalf("the error does not say what to run: %v", err)
	}
	return script
}

// Several instances start at once, without a table or with that of the first release. Instances
// of that release go on writing.
func TestInstancesStartTogether(t *testing.T) {
	t.Parallel()
	onEach(t, func(t *testing.T, d database) {
		for _, old := range []bool{false, true, true} {
			at := d.newPlace(t)
			db := at.pool(t)
			must(t, db.PingContext(t.Context())) // SQLite does not wait while another connection turns WAL on
			if old {
				firstTable(t, db, at.table)
				firstAccepted(t, db, at.table, "before")
			}
			var instances sync.WaitGroup
			for i := range 6 {
				store := dedup.NewSQL(at.pool(t), d.dedup, dedup.Options{Table: at.table})
				instances.Go(func() {
					if err := store.CreateTable(t.Context()); err != nil {
						t.Error(err)
					} else if c, err := store.Claim(t.Context(), fmt.Sprint(i)); c.State != dedup.Claimed {
						t.Errorf("claim: %v, %v", c.State, err)
					}
				})
			}
			instances.Wait()
			if old {
				firstAccepted(t, db, at.table, "after")
				store := dedup.NewSQL(db, d.dedup, dedup.Options{Table: at.table})
				wantState(t, store, "before", dedup.Duplicate)
				wantState(t, store, "after", dedup.Duplicate)
			}
		}
	})
}

// A program that never calls CreateTable learns what its table lacks, and that advice works.
func TestClaimSaysWhatToRun(t *testing.T) {
	t.Parallel()
	onEach(t, func(t *testing.T, d database) {
		at := d.newPlace(t)
		db := at.pool(t)
		db.SetMaxOpenConns(1)
		firstTable(t, db, at.table)
		store := dedup.NewSQL(db, d.dedup, dedup.Options{Table: at.table})
		_, err := store.Claim(t.Context(), "k")
		run(t, db, remedy(t, err))
		wantState(t, store, "k", dedup.Claimed)
	})
}

// A user who may only use the tables can call CreateTable. If a table needs a change, the error
// says what its owner must run.
func TestCreateTableWithoutRights(t *testing.T) {
	t.Parallel()
	p := sharedPostgres(t)
	name := p.database().newPlace(t).table
	owner, user := testdb.Postgres(t, p.Dir, "search_path="+name), testdb.Postgres(t, p.Dir, "user="+name, "search_path="+name)
	defer owner.Close()
	defer user.Close()
	run(t, owner, `CREATE USER `+name, `CREATE SCHEMA `+name, `GRANT USAGE ON SCHEMA `+name+` TO `+name,
		`ALTER DEFAULT PRIVILEGES IN SCHEMA `+name+` GRANT SELECT, INSERT, UPDATE, DELETE ON TABLES TO `+name)
	firstTable(t, owner, "hapax_dedup")
	store := dedup.NewSQL(user, dedup.Postgres, dedup.Options{Table: "hapax_dedup"})
	for _, create := range []func(context.Context) error{
		store.CreateTable,
		httpidem.NewSQL(user, httpidem.Postgres, name+".requests").CreateTable,
		audit.NewSQL(user, audit.Postgres, "Evidence").CreateTable,
	} {
		run(t, owner, remedy(t, create(t.Context())))
		must(t, create(t.Context()))
	}
	wantState(t, store, "k", dedup.Claimed)
}

// CreateTable works while another transaction has the strongest lock, so it takes none.
func TestCreateTableTakesNoLock(t *testing.T) {
	t.Parallel()
	onEach(t, func(t *testing.T, d database) {
		at := d.newPlace(t)
		db := at.pool(t)
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		create := func() {
			must(t, dedup.NewSQL(db, d.dedup, dedup.Options{Table: at.table}).CreateTable(ctx))
			must(t, audit.NewSQL(db, d.audit, at.table+"_evidence").CreateTable(ctx))
		}
		create()
		tx, err := db.BeginTx(t.Context(), nil) // in SQLite this is the lock
		must(t, err)
		defer tx.Rollback()
		if d.dedup == dedup.Postgres {
			run(t, db, `ALTER INDEX `+at.table+`_expires RENAME TO `+at.table+`_by_another_tool`)
			_, err = tx.Exec(`LOCK TABLE ` + at.table + `, ` + at.table + `_evidence`)
			must(t, err)
		}
		create()
	})
}

// The migration needs a lock that a long transaction holds. Running instances go on meanwhile.
func TestMigrationLetsOthersWork(t *testing.T) {
	t.Parallel()
	at := sharedPostgres(t).database().newPlace(t)
	db := at.pool(t)
	firstTable(t, db, at.table)
	long, err := db.BeginTx(t.Context(), nil)
	must(t, err)
	defer long.Rollback()
	_, err = long.Exec(`SELECT FROM ` + at.table)
	must(t, err)
	defer time.AfterFunc(time.Minute, func() { t.Error("the migration blocks the table"); _ = long.Rollback() }).Stop()

	store := dedup.NewSQL(db, dedup.Postgres, dedup.Options{Table: at.table})
	migrated := make(chan error, 1)
	go func() { migrated <- store.CreateTable(t.Context()) }()
	for waits := false; !waits && !t.Failed(); time.Sleep(10 * time.Millisecond) {
		must(t, db.QueryRow(`SELECT count(*) > 0 FROM pg_locks WHERE relation = to_regclass($1) AND NOT granted`, at.table).Scan(&waits))
	}
	firstAccepted(t, db, at.table, "meanwhile")
	must(t, long.Rollback())
	must(t, <-migrated)
	wantState(t, store, "meanwhile", dedup.Duplicate)
}

// A tenant gets its own table, although its search path also finds that of another schema.
func TestCreateTableInTheFirstSchema(t *testing.T) {
	t.Parallel()
	p := sharedPostgres(t)
	name := p.database().newPlace(t).table
	for _, path := range []string{name + "_a", name + "_b," + name + "_a"} {
		db := testdb.Postgres(t, p.Dir, "search_path="+path)
		defer db.Close()
		first, _, _ := strings.Cut(path, ",")
		run(t, db, `CREATE SCHEMA `+first)
		store := dedup.NewSQL(db, dedup.Postgres, dedup.Options{Table: "hapax_dedup"})
		must(t, store.CreateTable(t.Context()))
		wantState(t, store, "k", dedup.Claimed)
	}
}
