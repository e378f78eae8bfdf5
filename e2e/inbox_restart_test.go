package e2e

import (
	"io"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"sync"
	"syscall"
	"testing"
)

// GitHub never sends a refused event again.
func TestASlowDeliveryKeepsNoWebhookOutDuringARestart(t *testing.T) {
	t.Parallel()
	arrivals, released := make(chan string, 10), make(chan struct{})
	service := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		if body, _ := io.ReadAll(r.Body); r.Method == http.MethodPost {
			arrivals <- string(body)
			<-released
		}
	}))
	defer service.Close()
	release := sync.OnceFunc(func() { close(released) })
	defer release()
	file := filepath.Join(t.TempDir(), "gateway.yaml")
	writeText(t, file, "stop-timeout: 1d\nroutes:\n"+
		"- {upstream: "+service.URL+", path: /hooks, webhook: github, secret-env: SECRET, inbox: true}\n"+
		"- {upstream: "+service.URL+", path: /pay, scope: shared}\n")
	g := startGateway(t, "--config", file)
	wantPost(t, g.url()+"/hooks", "slow", http.StatusOK)
	<-arrivals

	old := g.server
	old.signal(syscall.SIGTERM)
	old.awaitLog("Still storing webhooks")
	g.launch()
	g.awaitLog("Waiting for the data directory")
	wantPost(t, g.url()+"/hooks", "during the stop", http.StatusOK)
	wantPost(t, g.url()+"/pay", "late", http.StatusServiceUnavailable)
	release()
	if code := old.wait(); code != 0 {
		t.Errorf("exit code %d after SIGTERM", code)
	}
	g.awaitLog("msg=Ready")
	if got := <-arrivals; got != "during the stop" {
		t.Errorf("the service got %q after the restart", got)
	}
	wantPost(t, g.url()+"/pay", "late", http.StatusOK)
}
