// Package routertest tests that httpidem keeps its promises with any router. The tests of the module
// httpidem/frameworks use it.
package routertest

import (
	"encoding/json"
	"io"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/hapaxkv/hapax/httpidem"
)

// Routes is what a router under test serves. Each route that runs counts in Runs.
//
//	POST /accounts/:id/transfers  201, Location, a cookie, JSON {"account": id, "body": what was sent}
//	POST /orders/:id              the same under another pattern
//	POST /refused                 a 422 by the router's own way of reporting errors
//	POST /nothing                 204
//	POST /panics                  panics with "broken"
//	GET  /accounts/:id            200 "read"
//	POST, PUT /uploads            Upload
type Routes struct {
	Handler http.Handler
	Runs    *int
	// Pattern is the r.Pattern that the handler of /uploads sees when the router is registered
	// as "/" in an http.ServeMux. It is empty if the router copies each request. Such a router
	// has no /uploads.
	Pattern string
}

// Upload parses a form, writes its files to disk, and answers with r.Pattern.
func Upload(w http.ResponseWriter, r *http.Request) {
	if err := r.ParseMultipartForm(1); err != nil {
		http.Error(w, err.Error(), http.StatusBadRequest)
		return
	}
	io.WriteString(w, r.Pattern)
}

// Config returns the configuration for the router's middleware.
func Config() httpidem.Config {
	return httpidem.Config{
		Scope: func(r *http.Request) (string, error) { return r.Header.Get("Account"), nil },
		Route: func(r *http.Request) string { return r.Pattern },
	}
}

// Check tests all promises, each with a new router.
func Check(t *testing.T, build func(t *testing.T, once func(http.Handler) http.Handler) Routes) {
	for name, check := range map[string]func(*testing.T, Routes){
		"first, replay and conflict": firstReplayConflict,
		"the route is fingerprinted": routeFingerprinted,
		"errors of the framework":    frameworkErrors,
		"a status without a body":    nothing,
		"no such route":              noRoute,
		"panics":                     panics,
		"other methods":              otherMethods,
		"the request of the server":  serversRequest,
	} {
		t.Run(name, func(t *testing.T) {
			once, err := httpidem.New(httpidem.MemoryLease(), Config())
			require.NoError(t, err)
			check(t, build(t, once))
		})
	}
}

func (rt Routes) send(method, path, key, body string) *httptest.ResponseRecorder {
	r := httptest.NewRequest(method, path, strings.NewReader(body))
	r.Header.Set("Account", "1")
	r.Header.Set("Content-Type", "application/json")
	if key != "" {
		r.Header.Set(httpidem.KeyHeader, key)
	}
	w := httptest.NewRecorder()
	rt.Handler.ServeHTTP(w, r)
	return w
}

func firstReplayConflict(t *testing.T, rt Routes) {
	first := rt.send("POST", "/accounts/7/transfers", `"k"`, `{"amount":5}`)
	again := rt.send("POST", "/accounts/7/transfers", `"k"`, `{"amount":5}`)
	for _, w := range []*httptest.ResponseRecorder{first, again} {
		assert.Equal(t, 201, w.Code)
		assert.Equal(t, "/transfers/1", w.Header().Get("Location"))
		assert.JSONEq(t, `{"account":"7","body":"{\"amount\":5}"}`, w.Body.String())
		assert.Contains(t, w.Header().Get("Content-Type"), "application/json")
	}
	assert.Equal(t, first.Body.String(), again.Body.String())
	assert.NotEmpty(t, first.Header().Get("Set-Cookie"))
	assert.Empty(t, again.Header().Get("Set-Cookie"))
	assert.Empty(t, first.Header().Get(httpidem.ReplayedHeader))
	assert.Equal(t, "true", again.Header().Get(httpidem.ReplayedHeader))

	problem(t, rt.send("POST", "/accounts/7/transfers", `"k"`, `{"amount":6}`), 422, "key-reused")
	problem(t, rt.send("POST", "/accounts/8/transfers", `"k"`, `{"amount":5}`), 422, "key-reused")
	problem(t, rt.send("POST", "/accounts/7/transfers", "", `{"amount":5}`), 400, "missing-key")
	assert.Equal(t, 1, *rt.Runs)
}

// problem checks that the response is exactly this problem, with nothing from the handlers.
func problem(t *testing.T, w *httptest.ResponseRecorder, status int, name string) {
	t.Helper()
	var body struct{ Type string }
	require.NoError(t, json.Unmarshal(w.Body.Bytes(), &body), w.Body.String())
	assert.Equal(t, status, w.Code)
	assert.Equal(t, "application/problem+json", w.Header().Get("Content-Type"))
	assert.True(t, strings.HasSuffix(body.Type, "#"+name), body.Type)
}

// routeFingerprinted: Config.Route sees the router's pattern.
func routeFingerprinted(t *testing.T, rt Routes) {
	assert.Equal(t, 201, rt.send("POST", "/accounts/7/transfers", "k", "{}").Code)
	problem(t, rt.send("POST", "/orders/7", "k", "{}"), 422, "key-reused")
	assert.Equal(t, 1, *rt.Runs)
}

func frameworkErrors(t *testing.T, rt Routes) {
	first, again := rt.send("POST", "/refused", "k", "{}"), rt.send("POST", "/refused", "k", "{}")
	assert.Equal(t, 422, first.Code)
	assert.Contains(t, first.Body.String(), "no funds")
	assert.Equal(t, 422, again.Code)
	assert.Equal(t, first.Body.String(), again.Body.String())
	assert.Equal(t, "true", again.Header().Get(httpidem.ReplayedHeader))
	assert.Equal(t, 1, *rt.Runs)
}

func nothing(t *testing.T, rt Routes) {
	first, again := rt.send("POST", "/nothing", "k", ""), rt.send("POST", "/nothing", "k", "")
	assert.Equal(t, []int{204, 204}, []int{first.Code, again.Code})
	assert.Empty(t, again.Body.String())
	assert.Equal(t, "true", again.Header().Get(httpidem.ReplayedHeader))
}

// noRoute: a client that mistyped the path must not believe that its order was carried out.
func noRoute(t *testing.T, rt Routes) {
	first, again := rt.send("POST", "/transfer", "k", ""), rt.send("POST", "/transfer", "k", "")
	assert.Equal(t, []int{404, 404}, []int{first.Code, again.Code})
	assert.Equal(t, first.Body.String(), again.Body.String())
}

// panics: a panic reaches the outer handlers, and in lease mode the next request runs.
func panics(t *testing.T, rt Routes) {
	for range 2 {
		assert.PanicsWithValue(t, "broken", func() { rt.send("POST", "/panics", "k", "") })
	}
	assert.Equal(t, 2, *rt.Runs)
}

func otherMethods(t *testing.T, rt Routes) {
	for range 2 {
		w := rt.send("GET", "/accounts/7", "k", "")
		assert.Equal(t, "read", w.Body.String())
		assert.Empty(t, w.Header().Get(httpidem.ReplayedHeader))
	}
	assert.Equal(t, 2, *rt.Runs)
}

// serversRequest: the handler's form and pattern are in the request that net/http created, as
// without the middleware. net/http only removes the files of that request.
func serversRequest(t *testing.T, rt Routes) {
	if rt.Pattern == "" {
		return
	}
	dir := t.TempDir()
	t.Setenv("TMPDIR", dir)
	mux := http.NewServeMux()
	mux.Handle("/", rt.Handler)
	var outside []string
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		mux.ServeHTTP(w, r)
		outside = append(outside, r.Pattern)
	}))
	const body = "--b\r\nContent-Disposition: form-data; name=f; filename=f\r\n\r\nmore than a byte\r\n--b--\r\n"
	for _, method := range []string{"POST", "PUT"} {
		r, err := http.NewRequestWithContext(t.Context(), method, server.URL+"/uploads", strings.NewReader(body))
		require.NoError(t, err)
		r.Header.Set("Account", "1")
		r.Header.Set("Content-Type", "multipart/form-data; boundary=b")
		if method == "POST" { // the PUT passes through
			r.Header.Set(httpidem.KeyHeader, "k")
		}
		got, err := server.Client().Do(r)
		require.NoError(t, err)
		text, err := io.ReadAll(got.Body)
		require.NoError(t, err)
		got.Body.Close()
		assert.Equal(t, rt.Pattern, string(text), method)
	}
	server.Close()
	assert.Equal(t, []string{rt.Pattern, rt.Pattern}, outside)
	left, err := filepath.Glob(dir + "/multipart-*")
	require.NoError(t, err)
	assert.Empty(t, left)
}
