package settings

import (
	"net/http"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/hapaxkv/hapax/internal/app/routing"
)

// routesWith returns a file with a route for each line, which begins with the path.
func routesWith(lines ...string) string {
	file := "routes:\n"
	for _, line := range lines {
		path, rest, _ := strings.Cut(line, " ")
		file += "- {upstream: 'http://a', path: '" + path + "', " + rest + "}\n"
	}
	return file
}

func TestRoutesWithParameters(t *testing.T) {
	lines := []string{
		"/ pass: true", "/orders/{id}/refunds scope: shared", "/orders/export pass: true", "/{tenant}/payments scope: shared",
		"/carts scope: shared", "/carts/{id}/preview pass: true", "/users/{id} scope: shared", "/users/search pass: true",
		"/orders/payments/refunds scope: shared", "/carts/payments/preview scope: shared", "/users/payments scope: shared",
	}
	const ambiguous = ""
	for range 2 {
		slices.Reverse(lines)
		g, err := read(t, routesWith(lines...))
		require.NoError(t, err)
		for path, want := range map[string]string{
			"/orders/1/refunds": "/orders/{id}/refunds", "/orders/1/refunds/": "/orders/{id}/refunds", "/orders/A%20b.c/refunds/2": "/orders/{id}/refunds",
			"/orders/1/refunds/a%2Fb": "/orders/{id}/refunds", "/orders/export/refunds": "/orders/export", "/acme/payments": "/{tenant}/payments",
			"/orders/1": "/", "/orders/1/refunds2": "/", "/orders/1/2/refunds": "/", "/orders/refunds": "/", "/orders/a%2Fb": "/", "/files/a%2Frefunds": "/",
			"/carts/1": "/carts", "/carts/1/preview": "/carts/{id}/preview", "/carts/payments": "/carts", "/carts/a%2Fb": "/carts",
			"/users": "/", "/users/1": "/users/{id}", "/users/search": "/users/search",

			"/Orders/1/refunds": ambiguous, "/orders/1/Refunds": ambiguous, "/orders/1/%72efunds": ambiguous, "/orders/1/refunds.json": ambiguous,
			"/orders//refunds": ambiguous, "//orders/1/refunds": ambiguous, "/orders/1//refunds": ambiguous, "/orders/1%2Frefunds": ambiguous,
			"/orders/a%2Fb/refunds": ambiguous, "/orders/a%2Fb/Refunds": ambiguous, "/orders/a%5Cb/Refunds": ambiguous, "/orders/;a/Refunds": ambiguous,
			"/orders/1/refunds;a": ambiguous, "/orders/1/refunds%3Fa": ambiguous, "/orders/../refunds": ambiguous, "/orders/%2e/refunds": ambiguous,
			"/a/../orders/1/refunds": ambiguous, "/users/Search": ambiguous, "/users//1": ambiguous, "/users/": ambiguous,
			"/carts/a%2Fb/preview": ambiguous, "/carts/1%3F/preview": ambiguous, "/carts/%20/preview": ambiguous, "/carts/./preview": ambiguous,
		} {
			if r, err := g.Find("", path, http.MethodPost); want == ambiguous {
				require.ErrorIs(t, err, routing.ErrAmbiguous, path)
			} else {
				require.NoError(t, err, path)
				require.Equal(t, want, r.Path, path)
			}
		}
		_, err = g.Find("", "/orders/a%2Fb/refunds", http.MethodGet)
		require.NoError(t, err, "no route protects a GET")
	}
}

func TestEmptyParameters(t *testing.T) {
	const hook, ambiguous = " webhook: github, secret-env: SET", ""
	g, err := read(t, routesWith("/ pass: true", "/t/{a}/{b} scope: shared", "/t/open pass: true", "/hooks/{tenant}"+hook,
		"/orders scope: shared", "/orders/{id} scope: authorization", "/shop scope: shared", "/shop/{tenant}"+hook, "/files/{name} pass: true"))
	require.NoError(t, err)
	for path, want := range map[string]string{
		"/t/a/": ambiguous, "/T/a/": ambiguous, "/%74/a/": ambiguous, "/t//": ambiguous, "/t//b": ambiguous, "/t///": ambiguous, "/t/a//": ambiguous,
		"/t/a;b/": ambiguous, "/t/a%2Fb/": ambiguous, "/hooks/": ambiguous, "/shop/": ambiguous,
		"/t/a": "/", "/t/": "/", "/t/a/b/": "/t/{a}/{b}", "/t/open/": "/t/open", "/orders/": "/orders", "/files/": "/", "/u/a/": "/",
	} {
		if r, err := g.Find("", path, http.MethodPost); want == ambiguous {
			require.ErrorIs(t, err, routing.ErrAmbiguous, path)
		} else {
			require.NoError(t, err, path)
			require.Equal(t, want, r.Path, path)
		}
	}
	_, err = g.Find("", "/t/a/", http.MethodGet)
	require.NoError(t, err, "no route protects a GET")
}

func TestMistakesWithParameters(t *testing.T) {
	const hook = " webhook: github, secret-env: SET"
	for file, want := range map[string]string{
		routesWith("/a/{id}.json pass: true"):                                                        "A parameter is a whole segment",
		routesWith("/a/:id pass: true"):                                                              "/orders/{id}/refunds",
		routesWith("/a/{rest...} pass: true"):                                                        "It includes all paths below",
		routesWith("/a/{} pass: true"):                                                               "path must be",
		routesWith("/a/{x} pass: true", "/a/{y} scope: shared"):                                      "the same host, path and methods",
		routesWith("/a/{x}/c pass: true", "/a/b/{y} scope: shared"):                                  "g.yaml:2: path is ambiguous: /a/b/c also matches the route at",
		routesWith("/a/{x}/c"+hook, "/a/{x}/d"+hook):                                                 "Give the newer route its own prefix",
		routesWith("/a/{x} webhook: twilio, secret-env: SET, public-url: 'https://a/b/{x}'"):         "must end before the first parameter",
		routesWith("/a/{x}/c"+hook, "/a/{x}/d"+hook+", prefix: d"):                                   "",
		routesWith("/a/{x}/c pass: true, methods: GET", "/a/b/{y} scope: shared, methods: [DELETE]"): "",
	} {
		if _, err := read(t, file); want == "" {
			require.NoError(t, err, file)
		} else {
			require.ErrorContains(t, err, want, file)
		}
	}
}

func TestUpstreamsOnASocket(t *testing.T) {
	g, err := read(t, `routes:
- {upstream: "unix:/run/a.sock", path: /a, scope: shared, reconcile: /reconcile}
- {upstream: "h2c+unix:///run/b.sock", path: /b, scope: shared, reconcile: "http://localhost/reconcile"}
- {upstream: "unix:/run/c.sock", pass: true}`)
	require.NoError(t, err)
	a, b := g.Routes[0], g.Routes[1]
	require.Equal(t, []string{"/run/a.sock", "/run/b.sock", "h2c", ""}, []string{a.Reconciler.Socket, b.Upstream.Socket, b.Upstream.URL.Scheme, b.Reconciler.Socket})
	_, err = g.Find("", "/A", http.MethodGet)
	require.ErrorIs(t, err, routing.ErrAmbiguous, "two sockets are two services")

	for _, wrong := range []string{"unix:", "unix:a.sock", "unix://run/a.sock", "unix:/run/a.sock:/path", "unix:/" + strings.Repeat("a", 200)} {
		_, err := read(t, "routes: [{pass: true, upstream: '"+wrong+"'}]")
		require.ErrorContains(t, err, "the absolute path of a socket", wrong)
	}
}
