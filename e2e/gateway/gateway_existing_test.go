package gateway

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"os/exec"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"

	"github.com/hapaxkv/hapax/e2e/harness"
	"github.com/hapaxkv/hapax/internal/testkit/testserver"
)

// The guide runs on PostgreSQL, and again during a move to a server, when each store has one of the records.
func TestGuideForAnExistingAPI(t *testing.T) {
	t.Parallel()
	const page = "without-keys.md"
	var runs atomic.Int64
	service := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Method == http.MethodPost {
			w.WriteHeader(http.StatusCreated)
			fmt.Fprintln(w, "run", runs.Add(1))
		}
	}))
	defer service.Close()
	testserver.Need(t, "curl")
	config := harness.SaveFile(t, "gateway.yaml", harness.GuideBlock(t, page, "yaml", 0, "http://127.0.0.1:3000", service.URL))
	follow := func(gateway *harness.WebProgram, key, answer string) {
		t.Helper()
		commands := harness.GuideBlock(t, page, "sh", 0, "http://127.0.0.1:8080", gateway.URL(), "order-42", key)
		var out []byte
		harness.WaitFor(t, func() bool {
			out, _ = exec.CommandContext(t.Context(), "sh", "-c", commands).Output()
			return !strings.Contains(string(out), "store-unavailable")
		}, "the gateway does not reach its store")
		if want := answer + answer + `{"state":"completed","status":201}` + "\n"; string(out) != want {
			t.Fatalf("got %q, want %q", out, want)
		}
	}
	pg := testserver.StartPostgres(t)
	gateway := harness.StartGateway(t, "--config", config, "--store", pg.URL())
	follow(gateway, "order-42", "run 1\n")
	gateway.Stop(syscall.SIGTERM)

	gateway = harness.StartGateway(t, "--config", config, "--store", harness.StartPaced(t, t.TempDir()).Addr, "--old-store", pg.URL())
	follow(gateway, "order-42", "run 1\n")
	follow(gateway, "order-43", "run 2\n")
}
