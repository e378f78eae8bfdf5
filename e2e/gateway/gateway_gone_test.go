package gateway

import (
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"testing"

	"github.com/hapaxkv/hapax/e2e/harness"
	"github.com/hapaxkv/hapax/internal/testkit/testserver"
)

func TestAGatewayTakesNoPaymentWhileItsDirectoryIsGone(t *testing.T) {
	t.Parallel()
	service, admin := harness.NewCountingService(t), "127.0.0.1:"+testserver.FreePort(t)
	g := harness.StartGateway(t, "--dir", "data", "--admin", admin, "--config",
		harness.WriteRoutes(t, fmt.Sprintf("path: /pay, upstream: %q, scope: shared", service.URL)))
	move := func(from, to string) {
		if err := os.Rename(filepath.Join(g.Dir, from), filepath.Join(g.Dir, to)); err != nil {
			t.Fatal(err)
		}
	}
	readiness := func() int { return harness.Exchange(http.MethodGet, "http://"+admin+"/readyz", "", nil).Status }
	harness.WantPost(t, g.URL()+"/pay", "before", http.StatusOK)

	move("data", "away")
	g.AwaitLog("only copy of the data. See docs/operating/rescue.md")
	harness.WantEqual(t, http.StatusServiceUnavailable, readiness())
	harness.WaitForPage(t, "http://"+admin+"/metrics", "\nhapax_gateway_store_directory_gone 1\n")
	harness.WantPost(t, g.URL()+"/pay", "meanwhile", http.StatusServiceUnavailable)
	harness.WantEqual(t, 0, service.RunsOf("meanwhile"))

	move("away", "data")
	harness.WaitFor(t, func() bool { return readiness() == http.StatusOK }, "the gateway stays unready")
	harness.WaitForPage(t, "http://"+admin+"/metrics", "\nhapax_gateway_store_directory_gone 0\n")
	harness.WantPost(t, g.URL()+"/pay", "after", http.StatusOK)
}

// The store's socket went with the directory, so a gateway without an open connection cannot ask the store.
func TestAGatewayReportsItsLostDirectoryWithoutAConnection(t *testing.T) {
	t.Parallel()
	admin := "127.0.0.1:" + testserver.FreePort(t)
	g := harness.StartGateway(t, "--dir", "data", "--admin", admin, "--upstream", harness.NewCountingService(t).URL, "--scope", "shared")
	harness.WantEqual(t, nil, os.Rename(g.Dir+"/data", g.Dir+"/away"))
	g.AwaitLog("was removed or replaced")
	harness.OutputOf(t, nil, "env", "-C", g.Dir, harness.HapaxProgram(t), "server", "cli", "-e", "-s", "away/hapax.sock", "CLIENT", "KILL", "TYPE", "normal")
	page := harness.Exchange(http.MethodGet, "http://"+admin+"/metrics", "", nil).Body
	harness.WantText(t, "the metrics", page, "\nhapax_gateway_store_up 0\n")
	harness.WantText(t, "the metrics", page, "\nhapax_gateway_store_directory_gone 1\n")
}

func TestAGatewayReportsTheLostDirectoryOfItsServer(t *testing.T) {
	t.Parallel()
	dir, admin := t.TempDir(), "127.0.0.1:"+testserver.FreePort(t)
	s := harness.Start(t, dir)
	harness.StartGateway(t, "--store", "redis://"+s.Addr, "--admin", admin, "--upstream", harness.NewCountingService(t).URL, "--scope", "shared")
	harness.WaitForPage(t, "http://"+admin+"/metrics", "\nhapax_gateway_store_directory_gone 0\n")
	harness.WantEqual(t, nil, os.Rename(dir, dir+"-away"))
	harness.WaitForPage(t, "http://"+admin+"/metrics", "\nhapax_gateway_store_directory_gone 1\n")
}
