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
	g.AwaitLog("failures.md#the-data-directory-is-gone")
	harness.WantEqual(t, http.StatusServiceUnavailable, readiness())
	harness.WantPost(t, g.URL()+"/pay", "meanwhile", http.StatusServiceUnavailable)
	harness.WantEqual(t, 0, service.RunsOf("meanwhile"))

	move("away", "data")
	harness.WaitFor(t, func() bool { return readiness() == http.StatusOK }, "the gateway stays unready")
	harness.WantPost(t, g.URL()+"/pay", "after", http.StatusOK)
}
