package gateway

import (
	"encoding/json"
	"fmt"
	"net/http"
	"strings"
	"syscall"
	"testing"

	"github.com/hapaxkv/hapax/e2e/harness"
	"github.com/hapaxkv/hapax/internal/testkit/testserver"
)

// With the same file, the gateway of a release may have no inbox for GitHub, while today's has one.
func TestGitHubsEventsRunOnceThroughAnUpgradeAndARollback(t *testing.T) {
	t.Parallel()
	harness.BesideReleases(t, "v0.13", func(t *testing.T, release string) {
		service, store := harness.StartService(t, "node"), harness.Start(t, t.TempDir())
		to := fmt.Sprintf("upstream: %q, service: shop, ", service.URL())
		file := harness.WriteRoutes(t, to+"scope: shared, key-header: Idempotency-Key", to+"path: /hook, webhook: github, secret-env: SECRET")
		start := func(program string) *harness.WebProgram {
			port := testserver.FreePort(t)
			return harness.StartWebProgram(t, t.TempDir(), port, program, "gateway", "--listen", "127.0.0.1:"+port, "--config", file, "--store", store.Addr)
		}
		send := func(g *harness.WebProgram, names ...string) {
			t.Helper()
			for _, name := range names {
				harness.WaitFor(t, func() bool { // a duplicate gets 409 while the other gateway delivers
					status, _ := harness.Post(g.URL()+"/hook", name)
					return status == http.StatusOK
				}, name+" is not accepted")
			}
		}
		awaitEmptyInbox := func() {
			t.Helper()
			harness.WaitFor(t, func() bool {
				var inboxes []struct{ Waiting, Delivered int }
				status := harness.OutputOf(t, nil, harness.HapaxProgram(t), "inbox", "status", "--json", "--store", store.Addr)
				return json.Unmarshal([]byte(status), &inboxes) == nil && len(inboxes) == 1 && inboxes[0].Waiting == 0 && inboxes[0].Delivered > 0
			}, "events are still waiting")
		}

		older := start(harness.ProgramOfRelease(t, release, "./cmd/hapax"))
		send(older, "before")
		harness.WantPost(t, older.URL(), "payment", http.StatusOK)
		newer := start(harness.HapaxProgram(t))
		harness.WantPost(t, newer.URL(), "payment", http.StatusOK)
		send(newer, "before", "beside")
		send(older, "beside")
		awaitEmptyInbox()
		older.Stop(syscall.SIGTERM)

		service.Kill()
		send(newer, "during-an-outage")
		newer.Stop(syscall.SIGTERM)
		service.Start()
		older.Start()
		awaitEmptyInbox()
		send(older, "before", "beside", "during-an-outage")

		for _, name := range []string{"before", "payment", "beside", "during-an-outage"} {
			if runs := service.Effects()[name]; runs != 1 {
				t.Errorf("%s ran %d times", name, runs)
			}
		}
		if logs := newer.Log.String() + older.Log.String(); strings.Contains(logs, "confirm-change") {
			t.Errorf("a gateway asks for a confirmation:\n%s", logs)
		}
	})
}
