package gateway

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/hapaxkv/hapax/internal/testkit/testsize"
)

const (
	navigates   = "Sec-Fetch-Mode: navigate"
	acceptsPage = "Accept: text/html,application/xhtml+xml,application/xml;q=0.9,*/*;q=0.8"
)

func TestAPreflightIsSentOnlyIfTheBrowserChecks(t *testing.T) {
	t.Parallel()
	s := newService(t, nil) // it takes any method for a payment
	g := start(t, s, "trust-forwarded: true\n"+oneRoute(shared))
	for i, c := range []struct {
		headers    string
		preflights int
	}{
		{"Origin: https://other.example | Sec-Fetch-Site: cross-site | " + navigates, 0},
		{"Origin: null | " + acceptsPage, 0},
		{"Origin: https://public.example | Sec-Fetch-Site: same-origin | Sec-Fetch-Mode: cors", 0},
		{"Origin: https://other.example | Sec-Fetch-Site: cross-site | Sec-Fetch-Mode: no-cors", 0},
		{"Origin: http://shop.example", 0},
		{"Origin: https://shop.example", 0},
		{"Origin: http://public.example:81 | X-Forwarded-Host: public.example:81, inner | X-Forwarded-Proto: http, https", 0},

		{"Origin: http://shop.example | Sec-Fetch-Site: cross-site | Sec-Fetch-Mode: cors", 1},
		{"Origin: https://shop.example | Sec-Fetch-Site: same-site | Sec-Fetch-Mode: cors | " + acceptsPage, 1},
		{"Origin: http://shop.example | X-Forwarded-Proto: https", 1},
		{"Origin: http://shop.example | X-Forwarded-Host: api.example", 1},
		{"Origin: http://shop.example:3000", 1},
		{"Origin: https://other.example | Accept: text/html, application/xhtml+xml", 1},
		{"Origin: null", 1},
	} {
		before := s.runs.Load()
		headers := append(strings.Split(c.headers, " | "), "Host: shop.example", fmt.Sprint("Idempotency-Key: ", i))
		request := fmt.Sprint("POST /pay/", i)
		g.do(request, "", headers...).is(t, 201, "")
		g.do(request, "", headers...).is(t, 201, "")
		g.do(request, "other", headers...).is(t, 422, "")
		require.Equal(t, c.preflights, min(1, int(s.runs.Load()-before-1)), c.headers)
	}
}

func TestABrowsersOwnPreflightCountsBehindAProxyThatDropsThePort(t *testing.T) {
	t.Parallel()
	g := start(t, corsService(t), oneRoute(shared))
	from := []string{"Host: shop.example", "Origin: " + shop} // the page calls shop.example:8443
	g.do("OPTIONS /pay", "", append(from, requestMethod+": POST")...).is(t, 200, "")
	require.Equal(t, shop+" true", g.do("POST /pay", "", from...).is(t, 400, "missing-key").sharedWith())
}

func TestANavigationGetsTheErrorPage(t *testing.T) {
	testsize.Slow(t)
	t.Parallel()
	file := filepath.Join(t.TempDir(), "error.html")
	require.NoError(t, os.WriteFile(file, []byte("<p class={error}>Désolé: {error} {other}"), 0o600))
	s, arrived, release := held(t)
	g := start(t, s, fmt.Sprintf(`routes: [{upstream: UPSTREAM, scope: shared, error-page: %q},
  {upstream: UPSTREAM, path: /api, scope: shared}]`, file))

	first := g.inBackground(func() answer { return g.pay("k", navigates) })
	<-arrived
	for _, sign := range []string{navigates, acceptsPage} {
		a := g.pay("k", sign).is(t, 409, "<p class=in-progress>Désolé: in-progress {other}")
		require.Equal(t, "text/html; charset=utf-8", a.header.Get("Content-Type"))
		require.Equal(t, "no-store", a.header.Get("Cache-Control"))
		require.NotEmpty(t, a.header.Get("Retry-After"))
		require.Empty(t, a.header.Get("Location"))
	}
	g.pay("k").is(t, 409, `"type"`)
	g.pay("k", "Sec-Fetch-Mode: cors", acceptsPage).is(t, 409, `"type"`)
	g.pay("k", "Sec-Fetch-Mode: same-origin", acceptsPage).is(t, 409, "<p class=in-progress>") // Firefox behind a service worker
	g.pay("k", "Sec-Fetch-Mode: same-origin", "Accept: */*").is(t, 409, `"type"`)
	g.do("POST /api", "", navigates).is(t, 400, `"type"`)
	release()
	(<-first).is(t, 200, "late")
	g.pay("k", navigates).is(t, 200, "late")

	require.NoError(t, os.WriteFile(file, []byte("<p>Sorry: {error}\n"), 0o600))
	g.logged("Reloaded")
	require.NoError(t, os.WriteFile(file, []byte("Sorry, but this is no HTML\n"), 0o600))
	g.logged("Refused to reload.*error-page")
	s.Close()
	g.do("GET /", "", navigates).is(t, 502, "<p>Sorry: upstream-unreachable")
}
