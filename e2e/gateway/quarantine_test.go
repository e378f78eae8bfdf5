package gateway

import (
	"net/http"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/hapaxkv/hapax/e2e/harness"
	"github.com/hapaxkv/hapax/internal/testkit/testserver"
)

// The gateway has an embedded store. A failed delivery would be a dead letter at once.
func TestAGatewayWaitsForTheEndOfAQuarantine(t *testing.T) {
	t.Parallel()
	service, dir, dest := harness.NewCountingService(t), t.TempDir(), t.TempDir()
	config, admin := filepath.Join(t.TempDir(), "gateway.yaml"), "127.0.0.1:"+testserver.FreePort(t)
	harness.WriteText(t, config, "routes:\n- {upstream: "+service.URL+", path: /, scope: shared}\n"+
		"- {upstream: "+service.URL+", path: /hooks, webhook: github, secret-env: SECRET, inbox: true, retry-delay: 100ms, retry-for: 100ms}\n")
	g := harness.StartGateway(t, "--config", config, "--dir", dir)
	harness.WantPost(t, g.URL()+"/pay", "backed-up", http.StatusOK)
	harness.MustRun(t, "backup", dir, dest)
	harness.WantPost(t, g.URL()+"/pay", "lost", http.StatusOK)
	g.Stop(syscall.SIGTERM)

	dir = t.TempDir()
	harness.MustRun(t, "restore", dest, "--dir", dir)
	g = harness.StartGateway(t, "--config", config, "--dir", dir, "--admin", admin)
	harness.WantPost(t, g.URL()+"/pay", "backed-up", http.StatusOK)
	harness.WantPost(t, g.URL()+"/pay", "lost", http.StatusServiceUnavailable)
	harness.WantPost(t, g.URL()+"/hooks", "event", http.StatusOK)
	harness.WaitFor(t, func() bool { return strings.Count(g.Log.String(), "outcome=stalled") >= 3 }, "the delivery does not wait")
	g.AwaitLog("is in quarantine after a loss of data")
	harness.WaitForPage(t, "http://"+admin+"/metrics", "\nhapax_gateway_store_quarantined 1\n")
	harness.WantEqual(t, http.StatusOK, harness.Exchange(http.MethodGet, "http://"+admin+"/readyz", "", nil).Status)
	harness.WantEqual(t, 0, service.RunsOf("event"))

	o := harness.Operator{T: t}
	o.Want(0, "Resolved", "resolve", service.IDOf("lost"), "--happened", "--create", "--status", "200", "--yes", "--dir", dir)
	o.Want(0, "Resumed", "resume", "--dir", dir)
	o.Want(0, "not in quarantine", "resume", "--dir", dir)
	harness.WantPost(t, g.URL()+"/pay", "lost", http.StatusOK)
	harness.WantPost(t, g.URL()+"/pay", "new", http.StatusOK)
	harness.WaitFor(t, func() bool { return service.RunsOf("event") == 1 }, "the event is not delivered")
	harness.WantEqual(t, 1, service.RunsOf("lost"))
}
