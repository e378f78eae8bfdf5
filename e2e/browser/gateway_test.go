package browser

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"sync/atomic"
	"testing"

	"github.com/hapaxkv/hapax/e2e/harness"
)

func TestAStreamInABrowser(t *testing.T) {
	t.Parallel()
	b, model := newBrowser(t), harness.StartModel(t, nil)
	g := harness.StartGateway(t, "--upstream", model.URL, "--scope", "shared", "--stream", "--stream-format", "http")
	b.open(model.URL) // another origin than the gateway's
	fetch := func(key string) {
		b.eval(fmt.Sprintf(`window.text = window.end = "", fetch(%q, {method: "POST", headers: {"Idempotency-Key": %q}}).then(async r => {
			for await (const part of r.body.pipeThrough(new TextDecoderStream())) window.text += part;
		}).then(() => window.end = "whole", () => window.end = "broken")`, g.URL(), key))
		b.until(`window.text.includes("Hello")`)
	}
	wantEnd := func(want string) {
		b.until("!!window.end")
		harness.WantEqual(t, want, b.eval("window.end + window.text"))
	}
	for range 2 {
		fetch("k")
		model.Finish("k")
		wantEnd("whole" + harness.FirstEvent + harness.LastEvents)
	}
	harness.WantEqual(t, 1, model.Runs("k"))
	fetch("dies")
	model.CloseClientConnections()
	wantEnd("broken" + harness.FirstEvent)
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
	g := harness.StartGateway(t, "--upstream", service.URL, "--scope", "shared")
	pay := func(origin, headers, body, want string) {
		t.Helper()
		b.open(origin)
		b.eval(fmt.Sprintf(`fetch(%q, {method: "POST", credentials: "include", headers: {%s}, body: %q}).then(
			r => [r.status, r.headers.get("Idempotency-Replayed"), r.headers.get("Retry-After")].join(), () => "blocked",
		).then(text => window.got = text)`, g.URL(), headers, body))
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
