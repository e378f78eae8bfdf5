package guides

import (
	"os"
	"syscall"
	"testing"

	"github.com/jackc/pgx/v5"

	"github.com/hapaxkv/hapax/e2e/harness"
	"github.com/hapaxkv/hapax/internal/testkit/testserver"
)

// TestDepositIsBookedOnceUnderKills checks the table of examples/postgres/README.md.
func TestDepositIsBookedOnceUnderKills(t *testing.T) {
	t.Parallel()
	s, postgres, python := startWithoutGrace(t), testserver.StartPostgres(t), harness.PipInstallOf(t, "examples/postgres/README.md")
	db, err := pgx.Connect(t.Context(), postgres.URL())
	if err != nil {
		t.Fatal(err)
	}
	execute := func(statements string) {
		t.Helper()
		if _, err := db.Exec(t.Context(), statements); err != nil {
			t.Fatal(err)
		}
	}
	number := func(query string) (n int) {
		t.Helper()
		if err := db.QueryRow(t.Context(), query).Scan(&n); err != nil {
			t.Fatal(err)
		}
		return n
	}
	schema, err := os.ReadFile("../examples/postgres/schema.sql")
	if err != nil {
		t.Fatal(err)
	}
	execute(string(schema))
	const balance = "SELECT cents FROM accounts"
	deposit := func(key, cents string) *harness.Server {
		return launchExample(t, "HAPAX_URL=redis://"+s.Addr, "DATABASE_URL="+postgres.URL(),
			python, "examples/postgres/deposit.py", "alice", key, cents)
	}
	awaitBlocked := func(attempts int) {
		t.Helper()
		harness.WaitFor(t, func() bool { return number("SELECT count(*) FROM pg_locks WHERE NOT granted") == attempts }, "nobody waits")
	}
	// This attempt has inserted its row, and waits for the account until the test rolls back.
	stalledDeposit := func(key string) *harness.Server {
		execute("BEGIN; SELECT FROM accounts FOR NO KEY UPDATE")
		attempt := deposit(key, "500")
		awaitBlocked(1)
		return attempt
	}

	wantEnd(t, deposit("7", "500"), true, "deposit 1\n")
	wantEnd(t, deposit("7", "500"), true, "deposit 1\n")
	wantEnd(t, deposit("7", "900"), false, "KeyReused")
	harness.WantEqual(t, 500, number(balance))

	t.Log("killed before the commit")
	stalledDeposit("8").Kill()
	execute("ROLLBACK")
	endLease(t, s, "hapax:deposit:alice:8")
	wantEnd(t, deposit("8", "500"), true, "deposit ")
	harness.WantEqual(t, 1000, number(balance))

	t.Log("killed after the commit")
	attempt, wire := stalledDeposit("9"), harness.Dial(t, s)
	wire.Do("ACL", "SETUSER", "default", "-dedup") // so its result cannot be stored
	execute("ROLLBACK")
	harness.WaitFor(t, func() bool { return number(balance) == 1500 }, "the attempt does not commit")
	attempt.Kill()
	wire.Do("CLIENT", "KILL", "USER", "default")
	wire.Do("ACL", "SETUSER", "default", "+dedup")
	endLease(t, s, "hapax:deposit:alice:9")
	wantEnd(t, deposit("9", "500"), true, "deposit 4\n")
	harness.WantEqual(t, 1500, number(balance))

	t.Log("paused for longer than the lease")
	attempt = stalledDeposit("10")
	attempt.Signal(syscall.SIGSTOP)
	endLease(t, s, "hapax:deposit:alice:10")
	retry := deposit("10", "500")
	awaitBlocked(2)
	execute("ROLLBACK")
	attempt.Signal(syscall.SIGCONT)
	wantEnd(t, retry, true, "deposit 6\n")
	attempt.Wait()

	t.Log("Hapax has forgotten the key")
	wire.Want("+OK", "CONFIG SET idem-protect no")
	wire.Want("+OK", "FLUSHALL")
	wantEnd(t, deposit("7", "500"), true, "deposit 1\n")
	wantEnd(t, deposit("8", "900"), false, "another deposit")
	harness.WantEqual(t, 2000, number(balance))
	harness.WantEqual(t, 4, number("SELECT count(*) FROM deposits"))
}
