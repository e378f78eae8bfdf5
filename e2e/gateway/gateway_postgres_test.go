package gateway

import (
	"database/sql"
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"syscall"
	"testing"

	"github.com/redis/go-redis/v9"

	"github.com/hapaxkv/hapax/e2e/harness"
	"github.com/hapaxkv/hapax/httpidem"
	"github.com/hapaxkv/hapax/internal/testkit/testserver"
)

func openPostgres(t *testing.T, pg *testserver.Postgres) *sql.DB {
	t.Helper()
	db, err := sql.Open("pgx", pg.URL())
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { db.Close() })
	return db
}

// endLeasesInTable moves both times of each claim back, so that its lease has just ended.
func endLeasesInTable(t *testing.T, pg *testserver.Postgres) {
	t.Helper()
	const left = `(LEAST(lease_until_ms, 2 * expires_at_ms - lease_until_ms) - floor(extract(epoch FROM now()) * 1000))`
	_, err := openPostgres(t, pg).Exec(`UPDATE hapax_httpidem SET lease_until_ms = lease_until_ms - ` + left + `,
		expires_at_ms = expires_at_ms - ` + left + ` WHERE state = 'claimed'`)
	if err != nil {
		t.Fatal(err)
	}
}

// On a Hapax server these retries get 503, and the warning about the change names this exception.
func TestPostgresReplaysAfterAChangeToOrFromStrictMode(t *testing.T) {
	t.Parallel()
	pg, service := testserver.StartPostgres(t), startPathCounter(t)
	var paths []string
	for _, mode := range []string{"hold", "strict", "lease"} {
		args := []string{"--store", pg.URL(), "--upstream", service.url, "--scope", "shared", "--mode", mode, "--upstream-probe=false"}
		if paths != nil {
			args = append(args, confirmationOf(t, "mode '"+mode, args...)...)
		}
		g := harness.StartGateway(t, args...)
		paths = append(paths, "/"+mode)
		for _, path := range paths {
			harness.WaitFor(t, func() bool {
				return harness.Exchange(http.MethodPost, g.URL()+path, "", http.Header{"Idempotency-Key": {path}}).Status == http.StatusOK
			}, "a request is refused in the mode "+mode)
		}
		g.Stop(syscall.SIGTERM)
	}
	if !service.has(map[string]int{"/hold": 1, "/strict": 1, "/lease": 1}) {
		t.Fatal("a retry has run again")
	}
}

func TestGatewayOnPostgresKilledAtEachStep(t *testing.T) {
	t.Parallel()
	pg := testserver.StartPostgres(t)
	trap := newTrap(t, "unix", pg.Dir+"/.s.PGSQL.5432", map[string]string{"claim": "INSERT INTO", "accept": "SET state = 'accepted'"})
	const unprepared = "default_query_exec_mode=cache_describe" // the trap needs the text of each statement
	killAtEachStep(t, trap, "postgres://hapax@"+trap.addr+"/postgres?sslmode=disable&"+unprepared, pg.URL(), func() { endLeasesInTable(t, pg) })
}

func TestGatewaysOnPostgresKilledUnderLoad(t *testing.T) {
	t.Parallel()
	for _, way := range []string{"direct", "through PgBouncer"} {
		t.Run(way, func(t *testing.T) {
			t.Parallel()
			pg := testserver.StartPostgres(t)
			url := pg.URL()
			if way != "direct" {
				url = pg.StartBouncer(t)
			}
			killUnderLoad(t, harness.StartService(t, "node"), harness.StartService(t, "node"), url, func() {
				pg.Crash()
				pg.Start(t)
			})
		})
	}
}

// Two gateways go from PostgreSQL to a server, one after the other and under load.
func TestGatewaysMoveFromPostgres(t *testing.T) {
	t.Parallel()
	pg, server, service := testserver.StartPostgres(t), harness.StartPaced(t, t.TempDir()), harness.StartService(t, "node")
	args := []string{"--config", bothRoutes(t, service, service, "10m"), "--store", pg.URL()}
	gateways := []*harness.WebProgram{harness.StartGateway(t, args...), harness.StartGateway(t, args...)}

	var sent sync.WaitGroup
	sent.Go(func() { harness.Post(gateways[0].URL(), "held", "X-Hang") })
	harness.WaitFor(t, func() bool { return service.Effects()["held"] > 0 }, "the service gets no request")
	gateways[0].Kill()
	sent.Wait()
	gateways[0].Start()
	endLeasesInTable(t, pg)

	load := &gatewayLoad{t: t, urls: [2]string{gateways[0].URL(), gateways[1].URL()}}
	for i := range 4 {
		load.clients.Go(func() { load.client(fmt.Sprintf("pay-%d-", i), "/") })
	}
	finish := func() {
		load.stop.Store(true)
		load.clients.Wait()
	}
	defer finish()
	for _, g := range gateways {
		load.awaitProgress()
		g.Stop(syscall.SIGTERM)
		g.Command = append(g.Command[:len(g.Command)-1], server.Addr, "--old-store", pg.URL())
		g.Start()
	}
	load.awaitProgress()
	finish()
	for name := range load.answers.Range { // repeat compares each answer with the first
		load.repeat(name.(string), "/", 0)
	}

	onCall := harness.OperatorAt(t, server.Addr, "HAPAX_OLD_STORE="+pg.URL())
	var open []harness.Shown
	if err := json.Unmarshal([]byte(onCall.Want(0, "unknown", "list", "--json", "--label", "held")), &open); err != nil || len(open) != 1 {
		t.Fatalf("%+v, %v", open, err)
	}
	onCall.Want(0, "", "resolve", open[0].Key, "--happened", "--status", "200", "--body", "by hand", "--yes")
	if status, body := harness.Post(gateways[1].URL(), "held"); status != http.StatusOK || body != "by hand" {
		t.Errorf("the held payment gets %d %s", status, body)
	}
	for name, runs := range service.Effects() {
		if runs > 1 {
			t.Errorf("%s ran %d times", name, runs)
		}
	}
	rdb := redis.NewClient(&redis.Options{Addr: server.Addr, ReadTimeout: harness.WireTimeout})
	defer rdb.Close()
	if n, err := rdb.DBSize(t.Context()).Result(); n == 0 {
		t.Errorf("the new store has no records: %v", err)
	}
}

// A gateway replays what httpidem has stored in a table that hapax schema has printed.
func TestGatewaySharesTheTableOfHTTPIdem(t *testing.T) {
	t.Parallel()
	pg, service := testserver.StartPostgres(t), harness.StartService(t, "node")
	db := openPostgres(t, pg)
	_, schema := harness.RunHapax(t, nil, "schema", "--table", "payments")
	if _, err := db.Exec(schema); err != nil {
		t.Fatal(err)
	}
	once, err := httpidem.New(httpidem.NewSQL(db, httpidem.Postgres, "payments").Hold(), httpidem.Config{
		Scope: func(*http.Request) (string, error) { return "1", nil }, StoreTimeout: harness.WireTimeout,
		CanonicalJSON: true, FingerprintHeaders: []string{"X-Http-Method-Override", "X-Http-Method", "X-Method-Override"},
	})
	if err != nil {
		t.Fatal(err)
	}
	inGo := httptest.NewServer(once(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { fmt.Fprint(w, "from Go") })))
	defer inGo.Close()
	harness.Post(inGo.URL, "first", "X-Account")

	url := pg.URL() + "&table=payments"
	gateway := harness.StartGateway(t, "--upstream", service.URL(), "--scope", "header:X-Account", "--store", url)
	var status int
	var body string
	harness.WaitFor(t, func() bool {
		status, body = harness.Post(gateway.URL(), "first", "X-Account")
		return status != http.StatusServiceUnavailable
	}, "the gateway does not reach its store")
	if !strings.Contains(body, "from Go") {
		t.Errorf("the gateway answers %d %s", status, body)
	}
	harness.OperatorAt(t, url).Want(0, "from Go", "show", "--caller", "1", "--idempotency-key", "first")
	harness.OperatorAt(t, url).Want(0, "done", "find", "first")
}
