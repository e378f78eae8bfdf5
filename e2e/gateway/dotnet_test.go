//go:build dotnet

package gateway

import (
	"net/http"
	"path/filepath"
	"slices"
	"testing"

	"github.com/hapaxkv/hapax/e2e/harness"
	"github.com/hapaxkv/hapax/internal/testkit/testserver"
)

// buildDotnet builds a web service outside the checkout, and returns the command that runs it.
func buildDotnet(t *testing.T, sources ...string) []string {
	t.Helper()
	dir, dotnet := t.TempDir(), testserver.Need(t, "dotnet")
	for _, file := range append(sources, "dotnet/service.csproj", "dotnet/nuget.config") {
		harness.Write(t, filepath.Join(dir, filepath.Base(file)), harness.Read(t, file))
	}
	harness.OutputOf(t, nil, slices.Concat(harness.DotnetEnv, []string{"DOTNET_CLI_HOME=" + t.TempDir(),
		dotnet, "build", "--disable-build-servers", "--output", filepath.Join(dir, "out"), dir})...)
	return []string{dotnet, filepath.Join(dir, "out/service.dll"), "--Logging:LogLevel:Microsoft.AspNetCore=Warning"}
}

func TestDotnetRestarts(t *testing.T) {
	t.Parallel()
	command := slices.Concat(harness.DotnetEnv, buildDotnet(t, "dotnet/GatewayLedger.cs"), []string{"--urls", "http://ADDRESS"})
	start := func(t *testing.T, protocol string) *ledgerService {
		flags := []string{"--Kestrel:EndpointDefaults:Protocols=" + protocol}
		return startLedger(t, payingClients, "Application is shutting down", slices.Concat(command, flags)...)
	}
	t.Run("HTTP2 blocks nothing", func(t *testing.T) {
		t.Parallel()
		s := start(t, "Http2")
		s.blocksNothing("h2c://"+s.Addr, 3, func() { s.restart(0) })
	})
	// On a busy machine, Kestrel closes connections on which a request has just been sent.
	t.Run("HTTP1 runs nothing twice", func(t *testing.T) {
		t.Parallel()
		s := start(t, "Http1")
		s.payThrough(s.URL(), restarts, func() { s.restart(0) })
	})
}

func TestDotnetRecipe(t *testing.T) {
	t.Parallel()
	const page = "../examples/dotnet/README.md"
	recipe := harness.GuideBlock(t, page, "csharp", 0,
		`Npgsql.NpgsqlDataSource.Create(app.Configuration.GetConnectionString("Shop")!)`, "new LibpqDataSource()")
	program := buildDotnet(t, harness.SaveFile(t, "Program.cs", recipe), "dotnet/Libpq.cs")
	start := func(t *testing.T, flags ...string) (*ledger, *harness.WebProgram) {
		l, port := newLedger(t), testserver.FreePort(t)
		command := slices.Concat(harness.DotnetEnv, l.env, program, flags, []string{"--urls", "http://127.0.0.1:" + port})
		return l, harness.StartWebProgram(t, t.TempDir(), port, command...)
	}

	t.Run("the reconciler races the work", func(t *testing.T) {
		t.Parallel()
		l, service := start(t)
		l.raceTheWork(service.URL())
	})
	t.Run("behind the gateway", func(t *testing.T) {
		t.Parallel()
		l, service := start(t)
		l.killDuringAPayment(service, startGuideGateway(t, page, service.Addr, "--reconcile-after", "10ms"))
	})
	t.Run("behind the gateway with HTTP2", func(t *testing.T) {
		t.Parallel()
		l, service := start(t, "--Kestrel:EndpointDefaults:Protocols=Http2")
		l.killDuringAPayment(service, harness.StartGateway(t, "--upstream", "h2c://"+service.Addr, "--scope", "authorization",
			"--reconcile", "/reconcile", "--reconcile-after", "10ms"))
	})
}

// killDuringAPayment sends two wrong orders, and then one whose payment outlives the service.
func (l *ledger) killDuringAPayment(service, g *harness.WebProgram) {
	t := l.t
	load, race := &shopLoad{t: t, url: g.URL()}, shopRace{ledger: l}
	load.stop.Store(true) // no faults come while an order is retried
	for key, body := range map[string]string{"no-amount": `{"account":"a"}`, "no-json": "{"} {
		header := http.Header{"Idempotency-Key": {key}, "Authorization": {"Bearer client"}}
		harness.WantEqual(t, http.StatusBadRequest, harness.Exchange(http.MethodPost, g.URL()+"/payments", body, header).Status)
	}

	// The service dies while its payment waits for a lock. PostgreSQL goes on with that payment.
	late, release := order{"late", 5}, race.hold("LOCK TABLE payments")
	load.clients.Go(func() { load.try(late) })
	race.awaitBlocked(1)
	service.Kill()
	load.clients.Wait()
	service.Start()
	load.clients.Go(func() { load.retry(late) })
	race.awaitBlocked(2)
	release()
	load.clients.Wait()
	harness.WaitFor(t, func() bool { return l.count("pg_locks WHERE relation = 'payments'::regclass") == 0 }, "the late payment does not end")
	if body, _ := load.answers.Load(late); body == nil || !l.paidOnce(late.account, body.(string)) {
		t.Errorf("%d payments, and the client gets %v", l.count("payments"), body)
	}
}
