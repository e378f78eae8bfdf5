package deploy

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/hapaxkv/hapax/e2e/harness"
	"github.com/hapaxkv/hapax/internal/testkit/testserver"
)

func TestTheServerIsAClientUnderTheNameRedisCLI(t *testing.T) {
	t.Parallel()
	server, link := harness.Start(t, t.TempDir()), filepath.Join(t.TempDir(), "redis-cli")
	program, _ := harness.ServerBinary() // Start has reported an error
	if err := os.Symlink(program, link); err != nil {
		t.Fatal(err)
	}
	harness.WantEqual(t, "PONG", harness.OutputOf(t, nil, link, "-p", server.Port, "ping"))
}

func TestGatewayHealthCheck(t *testing.T) {
	t.Parallel()
	service, certificates := harness.NewCountingService(t), harness.NewCertificates(t)
	admin := []string{"--admin", "127.0.0.1:" + testserver.FreePort(t)}
	for _, c := range []struct {
		flags []string
		code  int
	}{
		{nil, 0},
		{[]string{"--tls-cert", certificates.Path("server.crt"), "--tls-key", certificates.Path("server.key")}, 0},
		{admin, 0},
		{append(admin, "--service", "shop", "--store", "redis://127.0.0.1:"+testserver.FreePort(t)), 1}, // it has never seen its store
	} {
		port := testserver.FreePort(t)
		args := append([]string{"gateway", "--listen", "127.0.0.1:" + port, "--upstream", service.URL, "--scope", "shared"}, c.flags...)
		wantHealth := func(want int) {
			t.Helper()
			code, said := harness.RunHapax(t, nil, append(args, "--healthcheck")...)
			if code != want {
				t.Errorf("%v: exit code %d: %s", c.flags, code, said)
			}
		}
		wantHealth(1)
		gateway := harness.StartWebProgram(t, t.TempDir(), port, append([]string{harness.HapaxProgram(t)}, args...)...)
		gateway.AwaitLog("url=http")
		wantHealth(c.code)
		gateway.Kill()
	}
	harness.WantEqual(t, 0, service.RunsOf(""))
}
