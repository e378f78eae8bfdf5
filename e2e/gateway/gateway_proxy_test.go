package gateway

import (
	"crypto/tls"
	"encoding/pem"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/hapaxkv/hapax/e2e/harness"
	"github.com/hapaxkv/hapax/internal/testkit/testserver"
)

func TestGatewayPassesOnAnEarlyAnswer(t *testing.T) {
	t.Parallel()
	node := func(protocol, scheme string) func(t *testing.T) []string {
		return func(t *testing.T) []string {
			port := testserver.FreePort(t)
			return []string{scheme + "://" + harness.StartWebProgram(t, "node", port, testserver.Need(t, "node"), "gateway_early.js", port, protocol).Addr}
		}
	}
	secure := func(http2 bool) func(t *testing.T) []string {
		return func(t *testing.T) []string {
			s := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
				w.Header().Set("Connection", "close")
				http.Error(w, "log in", http.StatusUnauthorized)
			}))
			s.EnableHTTP2, s.TLS = http2, &tls.Config{}
			s.StartTLS()
			t.Cleanup(s.Close)
			ca := filepath.Join(t.TempDir(), "ca.crt")
			if err := os.WriteFile(ca, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: s.Certificate().Raw}), 0o600); err != nil {
				t.Fatal(err)
			}
			return []string{s.URL, "--upstream-ca", ca}
		}
	}
	for name, upstream := range map[string]func(t *testing.T) []string{
		"Node": node("http", "http"), "Node with h2c": node("http2", "h2c"), "Go with TLS": secure(false), "Go with h2": secure(true),
		"gunicorn": func(t *testing.T) []string {
			python, port := harness.VenvPython(t), testserver.FreePort(t)
			p := harness.StartWebProgram(t, "python", port, python, "-B", "-m", "gunicorn", "--bind", "127.0.0.1:"+port, "gateway_early:application")
			t.Cleanup(func() { p.Stop(syscall.SIGTERM) }) // SIGKILL would leave its worker
			return []string{p.URL()}
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			g := harness.StartGateway(t, append([]string{"--scope", "shared", "--methods", "POST", "--max-body", "8MB", "--upstream"}, upstream(t)...)...)
			for i := range 20 {
				method, size := []string{http.MethodPost, http.MethodPut}[i%2], []int{300 << 10, 6 << 20}[i/16]
				r, _ := http.NewRequest(method, g.URL(), strings.NewReader(strings.Repeat("x", size)))
				r.Header.Set("Idempotency-Key", fmt.Sprint(size))
				res, err := harness.WebClient.Do(r)
				if err != nil {
					t.Fatalf("%s of %d bytes: %v", method, size, err)
				}
				body, err := io.ReadAll(res.Body)
				res.Body.Close()
				if res.StatusCode != http.StatusUnauthorized || !strings.HasPrefix(string(body), "log in") || err != nil {
					t.Fatalf("%s of %d bytes: %d %s %v", method, size, res.StatusCode, body, err)
				}
			}
		})
	}
}
