package dedup_test

import (
	"database/sql"
	"database/sql/driver"
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/hapaxkv/hapax/dedup"
)

var errCommit = errors.New("the commit failed")

func claimSQL(t *testing.T, steps ...step) (dedup.Claim, error) {
	db, _ := openFake(t, steps...)
	return dedup.NewSQL(db, dedup.Postgres, dedup.Options{Table: "hapax_dedup"}).Claim(t.Context(), "k")
}

func row(values ...driver.Value) []driver.Value { return values }

// keptRow is the row of a message in the table, without fingerprint and result.
func keptRow(state, token string, fence, leaseLeft int64) []driver.Value {
	return row(state, token, fence, leaseLeft, "", nil)
}

// A row that the claim statement returns is a claim only if the statement was committed. The
// database reports that after the row.
func TestSQLClaimCountsOnceItIsCommitted(t *testing.T) {
	claim, err := claimSQL(t, step{begins: "INSERT", row: row(int64(7))})
	require.NoError(t, err)
	require.Equal(t, dedup.Claimed, claim.State)
	require.EqualValues(t, 7, claim.Fence)

	claim, err = claimSQL(t, step{begins: "INSERT", row: row(int64(7)), end: errCommit})
	require.ErrorIs(t, err, errCommit)
	require.Zero(t, claim)
}

func TestSQLClaimReadsWhatStoodInTheWay(t *testing.T) {
	for name, c := range map[string]struct {
		row  []driver.Value
		want dedup.Claim
	}{
		"accepted": {keptRow("accepted", "t", 7, -5), dedup.Claim{State: dedup.Duplicate}},
		"claimed":  {keptRow("claimed", "t", 7, 1500), dedup.Claim{State: dedup.InFlight, Remaining: 1500 * time.Millisecond}},
	} {
		t.Run(name, func(t *testing.T) {
			claim, err := claimSQL(t, step{begins: "INSERT"}, step{begins: "SELECT", row: c.row})
			require.NoError(t, err)
			require.Equal(t, c.want, claim)
		})
	}
}

// The claim finds a row in its way. When it reads the row, the row may be deleted, abandoned,
// or past its lease. Then it takes over. If another claim was faster, it starts again, but not
// forever.
func TestSQLClaimTakesOver(t *testing.T) {
	for name, seen := range map[string][]driver.Value{
		"deleted":    nil,
		"expired":    keptRow("expired", "t", 7, -100),
		"abandoned":  keptRow("abandoned", "t", 7, 100),
		"lease over": keptRow("claimed", "t", 7, 0),
	} {
		t.Run(name, func(t *testing.T) {
			inTheWay := []step{{begins: "INSERT"}, {begins: "SELECT", row: seen}}
			slower := append(inTheWay[:2:2], step{begins: "UPDATE"})
			for _, steps := range [][]step{
				append(inTheWay[:2:2], step{begins: "UPDATE", row: row(int64(9))}),
				append(slower, step{begins: "INSERT", row: row(int64(9))}),
			} {
				claim, err := claimSQL(t, steps...)
				require.NoError(t, err)
				require.Equal(t, dedup.Claimed, claim.State)
				require.EqualValues(t, 9, claim.Fence)
			}
			claim, err := claimSQL(t, slices.Repeat(slower, 8)...)
			require.Error(t, err)
			require.Zero(t, claim)
		})
	}
}

// If a connection turns out to be broken, database/sql repeats the statement. If the driver
// reports that too late, the statement has run twice. The claim recognizes its own token.
func TestSQLClaimRecognisesItself(t *testing.T) {
	db, fake := openFake(t, step{begins: "INSERT"}, step{begins: "SELECT", row: keptRow("claimed", ownToken, 11, 1500)},
		step{begins: "UPDATE", row: row(int64(11))}) // only a write waits for a synchronous standby
	claim, err := dedup.NewSQL(db, dedup.Postgres, dedup.Options{Table: "hapax_dedup"}).Claim(t.Context(), "k")
	require.NoError(t, err)
	require.Equal(t, dedup.Claim{State: dedup.Claimed, Token: fake.token(), Fence: 11}, claim)
}

func TestSQLErrorsAreErrors(t *testing.T) {
	for name, steps := range map[string][]step{
		"the claim":     {{begins: "INSERT", err: errDown}},
		"the read-back": {{begins: "INSERT"}, {begins: "SELECT", err: errDown}},
		"the rows":      {{begins: "INSERT", end: errDown}},
		"the takeover":  {{begins: "INSERT"}, {begins: "SELECT"}, {begins: "UPDATE", row: row(int64(9)), end: errDown}},
	} {
		t.Run(name, func(t *testing.T) {
			claim, err := claimSQL(t, steps...)
			require.ErrorIs(t, err, errDown)
			require.Zero(t, claim)
		})
	}
	settle(t, func(t *testing.T, call func(steps ...step) error) {
		require.NoError(t, call(step{begins: "UPDATE", affected: 1}))
		require.ErrorIs(t, call(step{begins: "UPDATE", err: errDown}), errDown)
		require.ErrorIs(t, call(step{begins: "UPDATE"}, step{begins: "SELECT", err: errDown}), errDown)
		require.ErrorIs(t, call(step{begins: "UPDATE"}, step{begins: "SELECT"}), dedup.ErrStale)
		require.ErrorIs(t, call(step{begins: "UPDATE"}, step{begins: "SELECT", row: row(int64(1))}), dedup.ErrSettled)
	})
}

// settle runs a test for each method that changes a claimed row.
func settle(t *testing.T, test func(t *testing.T, call func(steps ...step) error)) {
	methods := map[string]func(t *testing.T, db *sql.DB, s *dedup.SQL) error{
		"accept":  func(t *testing.T, _ *sql.DB, s *dedup.SQL) error { return s.Accept(t.Context(), "k", "t") },
		"abandon": func(t *testing.T, _ *sql.DB, s *dedup.SQL) error { return s.Abandon(t.Context(), "k", "t") },
		"renew":   func(t *testing.T, _ *sql.DB, s *dedup.SQL) error { return s.Renew(t.Context(), "k", "t") },
		"accept in a transaction": func(t *testing.T, db *sql.DB, s *dedup.SQL) error {
			tx, err := db.BeginTx(t.Context(), nil)
			require.NoError(t, err)
			defer func() { require.NoError(t, tx.Rollback()) }()
			return s.AcceptTx(t.Context(), tx, "k", "t")
		},
	}
	for name, method := range methods {
		t.Run(name, func(t *testing.T) {
			test(t, func(steps ...step) error {
				db, _ := openFake(t, steps...)
				return method(t, db, dedup.NewSQL(db, dedup.Postgres, dedup.Options{Table: "hapax_dedup"}))
			})
		})
	}
}

func TestSQLExpire(t *testing.T) {
	db, _ := openFake(t,
		step{begins: "DELETE", affected: 1000}, step{begins: "DELETE", affected: 1000}, step{begins: "DELETE", affected: 4},
		step{begins: "DELETE", affected: 1000}, step{begins: "DELETE", err: errDown})
	store := dedup.NewSQL(db, dedup.Postgres, dedup.Options{Table: "hapax_dedup"})
	deleted, err := store.Expire(t.Context())
	require.NoError(t, err)
	require.EqualValues(t, 2004, deleted)
	deleted, err = store.Expire(t.Context())
	require.ErrorIs(t, err, errDown)
	require.EqualValues(t, 1000, deleted)
}

// If two processes create the table at the same time, one of them can get an error. CreateTable
// then looks again at what is missing, but not forever.
func TestSQLCreateTableTriesAgain(t *testing.T) {
	fails := []step{{begins: "SELECT"}, {begins: "CREATE TABLE", err: errDown}}
	works := []step{{begins: "SELECT"}, {begins: "CREATE TABLE"}, {begins: "CREATE INDEX"}}
	db, _ := openFake(t, slices.Concat(fails, works, fails, fails, fails)...)
	store := dedup.NewSQL(db, dedup.SQLite, dedup.Options{Table: "hapax_dedup"})
	require.NoError(t, store.CreateTable(t.Context()))
	require.ErrorIs(t, store.CreateTable(t.Context()), errDown)
}

func TestSQLTableNames(t *testing.T) {
	db, fake := openFake(t)
	for name, dialects := range map[string][]dedup.Dialect{
		"dedup":                            {dedup.Postgres, dedup.SQLite},
		"order":                            {dedup.Postgres, dedup.SQLite},
		"_1":                               {dedup.Postgres, dedup.SQLite},
		strings.Repeat("a", 48):            {dedup.Postgres, dedup.SQLite},
		"billing.dedup":                    {dedup.Postgres},
		strings.Repeat("a", 49):            nil,
		"1a":                               nil,
		"Dedup":                            nil,
		"a b":                              nil,
		"a\n":                              nil,
		`a"; DROP TABLE users; --`:         nil,
		"a;b":                              nil,
		"a.b.c":                            nil,
		".a":                               nil,
		"a.":                               nil,
		`public."x" AS d (key) VALUES('')`: nil,
	} {
		for _, dialect := range []dedup.Dialect{dedup.Postgres, dedup.SQLite} {
			allowed := false
			for _, d := range dialects {
				allowed = allowed || d == dialect
			}
			_, err := dedup.NewSQL(db, dialect, dedup.Options{Table: name}).Schema()
			require.Equal(t, allowed, err == nil, "%q in dialect %d: %v", name, dialect, err)
		}
	}
	require.Empty(t, fake.texts)
}

// If the options are wrong, no method sends anything to the database.
func TestSQLMadeWrong(t *testing.T) {
	db, _ := openFake(t)
	for name, store := range map[string]*dedup.SQL{
		"table":   dedup.NewSQL(db, dedup.SQLite, dedup.Options{Table: "a;b"}),
		"lease":   dedup.NewSQL(db, dedup.SQLite, dedup.Options{Table: "hapax_dedup", Lease: -1}),
		"dialect": dedup.NewSQL(db, 0, dedup.Options{Table: "hapax_dedup"}),
	} {
		t.Run(name, func(t *testing.T) {
			ctx := t.Context()
			_, claimErr := store.Claim(ctx, "k")
			_, expireErr := store.Expire(ctx)
			for _, err := range []error{
				claimErr, expireErr, store.CreateTable(ctx), store.Accept(ctx, "k", "t"),
				store.Abandon(ctx, "k", "t"), store.Renew(ctx, "k", "t"), store.AcceptTx(ctx, nil, "k", "t"),
			} {
				require.ErrorContains(t, err, "dedup: ")
			}
		})
	}
	good := dedup.NewSQL(db, dedup.SQLite, dedup.Options{Table: "hapax_dedup"})
	_, err := good.Claim(t.Context(), "")
	require.ErrorIs(t, err, dedup.ErrKey)
	require.ErrorIs(t, good.Accept(t.Context(), "", "t"), dedup.ErrKey)
}
