package gateway

import (
	"os/exec"
	"regexp"
	"strings"
	"syscall"
	"testing"

	"github.com/hapaxkv/hapax/e2e/harness"
	"github.com/hapaxkv/hapax/internal/testkit/testserver"
)

// storeIDOf starts and stops a gateway, and returns the id that it has logged.
func storeIDOf(t *testing.T, args ...string) string {
	t.Helper()
	g := harness.StartGateway(t, args...)
	g.AwaitLog("msg=Ready")
	const trueWarning = `level=WARN msg="PostgreSQL has fsync = off` // that of the tests has
	if log := g.Log.String(); strings.Count(log, "level=WARN") > strings.Count(log, trueWarning) {
		t.Errorf("a first start warns:\n%s", g.Log)
	}
	g.Stop(syscall.SIGTERM)
	return regexp.MustCompile(`store_id=(\w+)`).FindStringSubmatch(g.Log.String())[1]
}

func refusesToStart(t *testing.T, want string, args ...string) {
	t.Helper()
	g := exec.Command(harness.HapaxProgram(t), append([]string{"gateway", "--listen", "127.0.0.1:0"}, harness.WithService(args...)...)...)
	g.Dir, g.Env = t.TempDir(), harness.CleanEnv()
	if out, _ := g.CombinedOutput(); g.ProcessState.ExitCode() != 1 || !strings.Contains(string(out), want) {
		t.Errorf("exit code %d, want 1 with %q:\n%s", g.ProcessState.ExitCode(), want, out)
	}
}

func TestGatewayRefusesAnotherStore(t *testing.T) {
	t.Parallel()
	nodes := func(scheme, enabled, database string) func(*testing.T) []string {
		return func(t *testing.T) []string {
			leader := harness.NewCluster(t, "--cluster-enabled", enabled).Leader()
			return []string{"--store", scheme + leader.Next().Addr + "," + leader.Next().Next().Addr + database}
		}
	}
	for name, newStore := range map[string]func(*testing.T) []string{
		"own":      func(t *testing.T) []string { return []string{"--dir", t.TempDir()} },
		"postgres": func(t *testing.T) []string { return []string{"--store", testserver.StartPostgres(t).URL()} },
		"sentinel": nodes("redis+sentinel://", "no", "/3"),
		"cluster":  nodes("redis+cluster://", "yes", ""),
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			args := append(newStore(t), "--upstream", harness.StartService(t, "python3").URL(), "--scope", "shared")
			const otherID = "K7Q2M4XWZ3TB6RJ5AFYDHNCE2L"
			whyEmpty := "it has no id"
			if name == "own" {
				whyEmpty = "has no store"
			}
			refusesToStart(t, whyEmpty, append(args, "--store-id", otherID)...)
			id := storeIDOf(t, args...)
			refusesToStart(t, id, append(args, "--store-id", otherID)...)
			if status, body := harness.Post(harness.StartGateway(t, append(args, "--store-id", id)...).URL(), "a"); status != 200 {
				t.Errorf("with the right id: %d %s", status, body)
			}
		})
	}
}

// The retry comes before the gateway looks at the id by itself, and no request has seen the store fail.
func TestGatewayNoticesAnotherStoreAtOnce(t *testing.T) {
	t.Parallel()
	try := func(t *testing.T, store string, replace, restore func()) {
		service := harness.StartService(t, "python3")
		args := []string{"--store", store, "--upstream", service.URL(), "--scope", "shared"}
		g := harness.StartGateway(t, append(args, "--store-id", storeIDOf(t, args...))...)
		_, first := harness.Post(g.URL(), "a")
		replace()
		for range 3 {
			if status, body := harness.Post(g.URL(), "a"); status != 503 {
				t.Errorf("on the other store: %d %s", status, body)
			}
		}
		g.AwaitLog("the store is not the one that store-id names")
		restore()
		harness.WaitFor(t, func() bool { _, again := harness.Post(g.URL(), "a"); return again == first }, "the gateway does not return to its store")
		if runs := service.Effects()["a"]; runs != 1 {
			t.Errorf("%d runs", runs)
		}
	}
	t.Run("a server with an empty disk", func(t *testing.T) {
		t.Parallel()
		dir := t.TempDir()
		s := harness.Start(t, dir)
		restart := func(dir string) {
			s.Kill()
			s = harness.LaunchAt(t, s.Port, dir, nil, nil, []string{"--port", s.Port, "--dir", dir})
			s.Ready()
		}
		try(t, s.Addr, func() { restart(t.TempDir()) }, func() { restart(dir) })
	})
	t.Run("the tables of staging", func(t *testing.T) {
		t.Parallel()
		pg := testserver.StartPostgres(t)
		db := openPostgres(t, pg)
		run := func(statements ...string) {
			for _, text := range statements {
				if _, err := db.Exec(text); err != nil {
					t.Fatal(err)
				}
			}
		}
		run("CREATE SCHEMA staging")
		storeIDOf(t, "--store", pg.URL()+"&table=staging.hapax_httpidem", "--upstream", "http://127.0.0.1:1", "--scope", "shared")
		lead := func(schema string) func() {
			return func() {
				run("ALTER ROLE hapax SET search_path = "+schema,
					"SELECT pg_terminate_backend(pid, 60000) FROM pg_stat_activity WHERE usename = 'hapax' AND datname IS NOT NULL AND pid <> pg_backend_pid()")
			}
		}
		try(t, pg.URL(), lead("staging"), lead("public"))
	})
}

func TestGatewayWithThePermissionsOfARelease(t *testing.T) {
	t.Parallel()
	const records, registry = "~httpidem:* +dedup +limit +ping +info +exists", "(~hapax-gateways:* +get +set)"
	s, service := harness.Start(t, t.TempDir(), "--user", "now on >pw "+records+" "+registry, "--user", "released on >pw "+records), harness.StartService(t, "python3")
	as := func(user string) []string {
		return []string{"--store", "redis://" + user + ":pw@" + s.Addr, "--upstream", service.URL(), "--scope", "shared"}
	}
	id := storeIDOf(t, as("now")...)
	g := harness.StartGateway(t, as("released")...)
	g.AwaitLog("Its user needs " + registry)
	if status, body := harness.Post(g.URL(), "a"); status != 200 {
		t.Errorf("with the permissions of a release: %d %s", status, body)
	}
	refusesToStart(t, registry, append(as("released"), "--store-id", id)...)
}
