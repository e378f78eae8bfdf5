package gateway

import (
	"context"
	"database/sql"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	_ "github.com/jackc/pgx/v5/stdlib"
	"github.com/redis/go-redis/v9"

	client "github.com/hapaxkv/hapax"
	"github.com/hapaxkv/hapax/e2e/harness"
	"github.com/hapaxkv/hapax/internal/testkit/testserver"
	"github.com/hapaxkv/hapax/internal/testkit/testsize"
)

// ledger is a PostgreSQL with the tables and functions of the reconciler's guide.
type ledger struct {
	t   *testing.T
	db  *sql.DB
	env []string // that names the database
}

func newLedger(t *testing.T) *ledger {
	t.Helper()
	dir := testserver.StartPostgres(t).Dir
	db, err := sql.Open("pgx", "user=hapax dbname=postgres port=5432 host="+dir)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { db.Close() })
	l := &ledger{t, db, []string{"PGHOST=" + dir, "PGPORT=5432", "PGUSER=hapax", "PGDATABASE=postgres"}}
	l.exec(harness.GuideBlock(t, "reconcilers.md", "sql", 0))
	return l
}

func (l *ledger) exec(statement string, args ...any) {
	l.t.Helper()
	if _, err := l.db.Exec(statement, args...); err != nil {
		l.t.Fatalf("%s: %v", statement, err)
	}
}

// count returns the number of rows in "SELECT * FROM from".
func (l *ledger) count(from string, args ...any) (rows int) {
	l.t.Helper()
	if err := l.db.QueryRow("SELECT count(*) FROM "+from, args...).Scan(&rows); err != nil {
		l.t.Fatalf("%s: %v", from, err)
	}
	return rows
}

// paidOnce reports whether the account has exactly one payment, and body describes it.
func (l *ledger) paidOnce(account, body string) bool {
	l.t.Helper()
	return json.Valid([]byte(body)) && l.count("payments WHERE account = $1", account) == 1 &&
		l.count("payments WHERE account = $1 AND to_jsonb(payments) = $2::jsonb", account, body) == 1
}

// startShop runs the service of the guide.
func (l *ledger) startShop() *harness.WebProgram {
	l.t.Helper()
	port := testserver.FreePort(l.t)
	source := harness.SaveFile(l.t, "shop.js", harness.GuideBlock(l.t, "reconcilers.md", "js", 0, "3000", port))
	modules := harness.NodeModules(l.t)
	if testsize.Long() {
		modules = harness.NpmInstallOf(l.t, "docs/reconcilers.md") + "/node_modules"
	}
	command := append([]string{"env", "NODE_PATH=" + modules}, l.env...)
	return harness.StartWebProgram(l.t, l.t.TempDir(), port, append(command, "node", source)...)
}

// shopRace sends requests to the guide's service as a gateway would. The account is also the id of the operation.
type shopRace struct {
	*ledger
	url, account string
}

// send begins a request. The function that it returns waits for the answer.
func (r shopRace) send(path string, fence int, body string) func() harness.WebAnswer {
	header := http.Header{"Hapax-Operation-Id": {r.account}, "Hapax-Fence": {fmt.Sprint(fence)}}
	answer := sync.OnceValue(func() harness.WebAnswer { return harness.Exchange(http.MethodPost, r.url+path, body, header) })
	go answer()
	return answer
}

func (r shopRace) work(fence int) func() harness.WebAnswer {
	return r.send("/payments", fence, fmt.Sprintf(`{"account":%q,"amount":5}`, r.account))
}

func (r shopRace) reconcile(fence int) func() harness.WebAnswer {
	return r.send("/reconcile", fence, "")
}

// hold takes a lock, and returns the function that releases it.
func (r shopRace) hold(lock string) (release func()) {
	r.t.Helper()
	tx, err := r.db.BeginTx(r.t.Context(), nil)
	if err == nil {
		_, err = tx.Exec(lock)
	}
	if err != nil {
		r.t.Fatal(err)
	}
	return func() { tx.Rollback() }
}

func (r shopRace) awaitBlocked(transactions int) {
	r.t.Helper()
	harness.WaitFor(r.t, func() bool { return r.count("pg_locks WHERE NOT granted") == transactions }, "a request does not wait for its lock")
}

// settle does what a gateway does with the verdicts on attempt 1, while the work of that attempt may still run. It
// returns an error unless the verdicts agree, and the client gets the only payment.
func (r shopRace) settle(want string, work func() harness.WebAnswer, verdicts ...func() harness.WebAnswer) error {
	verdict := verdicts[0]()
	if verdict.Outcome == "unknown" || want != "" && verdict.Outcome != want {
		return fmt.Errorf("the reconciler says %v, want %q", verdict, want)
	}
	result := verdict
	if verdict.Outcome == "nothing-done" {
		result = r.work(2)()
	}
	first := work()
	if !r.paidOnce(r.account, result.Body) {
		return fmt.Errorf("%d payments, and the client gets %v", r.count("payments WHERE account = $1", r.account), result)
	}
	if first.Outcome != "unknown" && first != result {
		return fmt.Errorf("the work says %v, and the client gets %v", first, result)
	}
	for _, other := range append(verdicts, r.reconcile(1)) {
		if other() != verdict {
			return fmt.Errorf("one reconciler says %v, and another %v", verdict, other())
		}
	}
	return nil
}

// With this trigger, a transaction that has inserted an attempt waits before its commit while a test has holdCommits.
const (
	commitTrigger = `
		CREATE FUNCTION pause() RETURNS trigger AS 'BEGIN PERFORM pg_advisory_xact_lock_shared(1); RETURN NULL; END' LANGUAGE plpgsql;
		CREATE CONSTRAINT TRIGGER pause AFTER INSERT ON attempts INITIALLY DEFERRED FOR EACH ROW EXECUTE FUNCTION pause()`
	holdCommits = "SELECT pg_advisory_xact_lock(1)"
)

// lateWork lets the work wait for a lock until the reconciler has answered.
func lateWork(r shopRace) error {
	release := r.hold("LOCK TABLE payments")
	work := r.work(1)
	r.awaitBlocked(1)
	verdict := r.reconcile(1)
	verdict()
	release()
	return r.settle("nothing-done", work, verdict)
}

var interleavings = map[string]func(r shopRace) error{
	"the work is late": lateWork,
	"the work has committed": func(r shopRace) error {
		work := r.work(1)
		work()
		return r.settle("done", work, r.reconcile(1))
	},
	"the work commits while two reconcilers wait": func(r shopRace) error {
		release := r.hold(holdCommits)
		work := r.work(1)
		r.awaitBlocked(1)
		first, second := r.reconcile(1), r.reconcile(1)
		r.awaitBlocked(3)
		release()
		return r.settle("done", work, first, second)
	},
	"the work rolls back while two reconcilers wait": func(r shopRace) error {
		release := r.hold(holdCommits)
		work := r.work(1)
		r.awaitBlocked(1)
		first, second := r.reconcile(1), r.reconcile(1)
		r.awaitBlocked(3)
		r.exec("SELECT pg_terminate_backend(pid) FROM pg_locks WHERE locktype = 'advisory' AND NOT granted")
		work()
		release()
		return r.settle("nothing-done", work, first, second)
	},
	"the reconciler commits while the work waits": func(r shopRace) error {
		release := r.hold(holdCommits)
		verdict := r.reconcile(1)
		r.awaitBlocked(1)
		work := r.work(1)
		r.awaitBlocked(2)
		release()
		return r.settle("nothing-done", work, verdict)
	},
	"the old attempt arrives after the retry": func(r shopRace) error {
		r.reconcile(1)()
		retry, old, verdict := r.work(2)(), r.work(1)(), r.reconcile(2)()
		if !r.paidOnce(r.account, retry.Body) || old.Outcome != "unknown" || verdict != retry {
			return fmt.Errorf("the retry gets %v, the old attempt %v, and the retry's reconciler %v", retry, old, verdict)
		}
		return nil
	},
	"an earlier operation had the same id": func(r shopRace) error {
		r.send("/payments", 0, `{"account":"earlier","amount":9}`)()
		return lateWork(r)
	},
	"all start at once": func(r shopRace) (err error) {
		for round := 0; round < 100 && err == nil; round++ {
			r.account = fmt.Sprint("round ", round)
			err = r.settle("", r.work(1), r.reconcile(1), r.reconcile(1))
		}
		return err
	},
}

func TestReconcilerRacesTheWork(t *testing.T) {
	t.Parallel()
	l := newLedger(t)
	l.raceTheWork(l.startShop().URL())
}

// raceTheWork runs all interleavings on a service that follows the guide.
func (l *ledger) raceTheWork(url string) {
	t := l.t
	l.exec(commitTrigger)
	for name, run := range interleavings {
		if err := run(shopRace{l, url, name}); err != nil {
			t.Errorf("%s: %v", name, err)
		}
	}

	question, _ := http.NewRequest(http.MethodPost, url+"/reconcile", nil)
	question.Header = http.Header{"Hapax-Operation-Id": {"named"}, "Hapax-Fence": {"1"}}
	if res, err := harness.WebClient.Do(question); err != nil || res.Body.Close() != nil || res.Header.Get("Hapax-Operation-Id") != "named" {
		t.Errorf("the reconciler should repeat the id, but: %v, %v", res, err)
	}

	l.exec(`CREATE OR REPLACE FUNCTION reconcile(operation text, fence bigint) RETURNS json AS
		'SELECT response FROM attempts WHERE operation = $1 AND fence = $2' LANGUAGE sql`)
	if err := lateWork(shopRace{l, url, "unguarded"}); err == nil || !strings.HasPrefix(err.Error(), "2 payments") {
		t.Errorf("a reconciler that inserts no row should let the late work pay again, but: %v", err)
	}
}

// libraryPrograms return a command that runs the operation with a key, with the guide's reconciler, and prints its value.
// Its last arguments are the port of the store and the key.
var libraryPrograms = map[string]func(t *testing.T) []string{
	"Go": func(t *testing.T) []string {
		source, program := withBlock(t, "testdata/reconciler.go", harness.GuideBlock(t, "reconcilers.md", "go", 0)), filepath.Join(t.TempDir(), "reconciler")
		harness.OutputOf(t, nil, "go", "build", "-ldflags=-w", "-o", program, source)
		return []string{program}
	},
	"Python": func(t *testing.T) []string {
		python := harness.VenvPython(t)
		return []string{"env", "PYTHONPATH=../clients/python/src", python, "-B", withBlock(t, "testdata/reconciler.py", harness.GuideBlock(t, "reconcilers.md", "python", 0))}
	},
	"Node": func(t *testing.T) []string {
		return harness.WithNodeLibrary(t, withBlock(t, "testdata/reconciler.js", harness.GuideBlock(t, "reconcilers.md", "js", 1)))
	},
}

// failOperation leaves an unknown outcome, and returns the fence of its attempt.
func failOperation(t *testing.T, store *harness.Server, key string) (fence int64) {
	t.Helper()
	rdb := redis.NewClient(&redis.Options{Addr: store.Addr, ReadTimeout: harness.WireTimeout})
	defer rdb.Close()
	failed := errors.New("no answer")
	_, err := client.New(rdb).Run(t.Context(), key, func(_ context.Context, op *client.Operation) (any, error) {
		fence = op.Fence
		return nil, failed
	}, client.RunOptions{StoreTimeout: harness.WireTimeout})
	if !errors.Is(err, failed) {
		t.Fatal(err)
	}
	return fence
}

func TestReconcilerInEachLanguage(t *testing.T) {
	t.Parallel()
	shared, store := newLedger(t), harness.StartPaced(t, t.TempDir())
	for language, build := range libraryPrograms {
		t.Run(language, func(t *testing.T) {
			l, program := &ledger{t, shared.db, shared.env}, build(t)
			retry := func(key string) string { return harness.OutputOf(t, l.env, append(program, store.Port, key)...) }
			paid, unpaid := language+"-paid", language+"-unpaid"
			l.exec("SELECT pay($1, $2, $1, 5)", paid, failOperation(t, store, paid))
			lateFence := failOperation(t, store, unpaid)
			harness.OperatorAt(t, store.Addr).Open()

			if got := retry(paid); !l.paidOnce(paid, got) {
				t.Errorf("the retry of a payment that was made gets %s", got)
			}
			if got := retry(unpaid); got != `"ran"` {
				t.Errorf("the retry of a payment that was not made gets %s", got)
			}
			if _, err := l.db.Exec("SELECT pay($1, $2, $1, 5)", unpaid, lateFence); err == nil || !strings.Contains(err.Error(), "attempts_pkey") {
				t.Errorf("the late attempt should violate the primary key, but: %v", err)
			}
		})
	}
}
