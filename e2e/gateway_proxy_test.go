package e2e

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
	"sync/atomic"
	"syscall"
	"testing"

	"github.com/hapaxkv/hapax/internal/testkit/testserver"
)

func TestGatewayPassesOnAnEarlyAnswer(t *testing.T) {
	t.Parallel()
	node := func(protocol, scheme string) func(t *testing.T) []string {
		return func(t *testing.T) []string {
			port := testserver.FreePort(t)
			return []string{scheme + "://" + startWebProgram(t, "node", port, testserver.Need(t, "node"), "gateway_early.js", port, protocol).addr}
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
			python, port := venvPython(t), testserver.FreePort(t)
			p := startWebProgram(t, "python", port, python, "-B", "-m", "gunicorn", "--bind", "127.0.0.1:"+port, "gateway_early:application")
			t.Cleanup(func() { p.stop(syscall.SIGTERM) }) // SIGKILL would leave its worker
			return []string{p.url()}
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			g := startGateway(t, append([]string{"--scope", "shared", "--max-body", "8MB", "--upstream"}, upstream(t)...)...)
			for i := range 20 {
				method, size := []string{http.MethodPost, http.MethodPut}[i%2], []int{300 << 10, 6 << 20}[i/16]
				r, _ := http.NewRequest(method, g.url(), strings.NewReader(strings.Repeat("x", size)))
				r.Header.Set("Idempotency-Key", fmt.Sprint(size))
				res, err := webClient.Do(r)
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

func TestGatewayInABrowser(t *testing.T) {
	t.Parallel()
	b := newBrowser(t)
	page := func() string {
		s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { fmt.Fprint(w, "a page") }))
		t.Cleanup(s.Close)
		return s.URL
	}
	shop, app, stranger := page(), page(), page()
	var payments atomic.Int64
	service := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if origin := r.Header.Get("Origin"); origin != stranger {
			w.Header().Set("Access-Control-Allow-Origin", origin)
			w.Header().Set("Access-Control-Allow-Credentials", "true")
			w.Header().Set("Access-Control-Allow-Headers", "Idempotency-Key")
			w.Header().Set("Access-Control-Max-Age", "7200")
		}
		if r.Method == http.MethodPost {
			payments.Add(1)
		}
	}))
	defer service.Close()
	g := startGateway(t, "--upstream", service.URL, "--scope", "shared")
	pay := func(origin, headers, body, want string) {
		t.Helper()
		b.open(origin)
		b.eval(fmt.Sprintf(`fetch(%q, {method: "POST", credentials: "include", headers: {%s}, body: %q}).then(
			r => [r.status, r.headers.get("Idempotency-Replayed"), r.headers.get("Retry-After")].join(), () => "blocked",
		).then(text => window.got = text)`, g.url(), headers, body))
		b.until("!!window.got")
		if got := b.eval("window.got"); got != want {
			t.Errorf("%s %s: got %q, want %q", headers, body, got, want)
		}
	}
	const key = `"Idempotency-Key": "k"`
	pay(shop, "", "1", "400,,") // it needs no preflight, so the gateway asks the service
	pay(stranger, "", "1", "blocked")
	pay(shop, key, "1", "200,,")
	pay(shop, key, "2", "422,,")
	pay(app, key, "1", "200,true,")
	service.Close()
	pay(shop, `"Idempotency-Key": "other"`, "1", "502,,1")
	if payments.Load() != 1 {
		t.Errorf("%d payments", payments.Load())
	}
}
