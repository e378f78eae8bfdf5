package gateway

import (
	"context"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/hapaxkv/hapax/internal/app/ops"
	hapaxstore "github.com/hapaxkv/hapax/internal/app/store/hapax"
	"github.com/hapaxkv/hapax/internal/testkit/testsize"
)

func TestMissingCredentialsGetAChallenge(t *testing.T) {
	t.Parallel()
	store, s := newStore(t), newService(t, func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusUnauthorized) })
	for route, want := range map[string]string{
		"scope: authorization":        `Bearer realm="api"`,
		"scope: 'auth:" + s.URL + "'": `Bearer realm="api"`,
		"scope: 'header:X-API-Key'":   `ApiKey header="X-Api-Key"`,
		github:                        `Signature realm="webhook"`,
		"scope: 'jwt:sub', jwks: UPSTREAM, issuer: a, audience: b": `Bearer realm="api"`,
	} {
		g := startConfirming(t, store, s.URL, oneRoute(route))
		require.Equal(t, want, g.pay("k").is(t, 401, "").header.Get("WWW-Authenticate"), route)
	}
}

func TestAnOperatorFindsAHiddenCaller(t *testing.T) {
	t.Parallel()
	g := start(t, newService(t, func(http.ResponseWriter, *http.Request) { panic(http.ErrAbortHandler) }), oneRoute("scope: 'header:X-Api-Key'"))
	g.pay("k", "X-Api-Key: hidden").is(t, 502, "")
	g.pay("k", "X-Api-Key: other").is(t, 502, "")
	g.payWhenEnded("k", "X-Api-Key: hidden").is(t, 409, "outcome-unknown")
	found, err := ops.List(context.Background(), hapaxstore.New(g.store).Operations(), ops.Filter{Label: "hidden"}, func(ops.Progress) {})
	require.NoError(t, err)
	require.Len(t, found, 1)
	require.Equal(t, "sha256:e564b4081d7a9ea4 POST /pay k", found[0].Label)
}

func TestAFullStoreShows(t *testing.T) {
	testsize.Slow(t)
	t.Parallel()
	g := startOn(t, newStore(t, "--maxmemory", "200000"), newService(t, nil).URL, "admin: 127.0.0.1:0\n"+oneRoute(shared))
	admin := g.logged(`admin=(\S+)`)
	shows := func(path string, status int, parts ...string) {
		t.Helper()
		for _, part := range parts {
			until(t, func() bool { return answerOf(g.client.Get(admin+path)).check(status, part) == nil }) // the store has only 2 s
		}
	}
	series := func(outcome string, status, n int) string {
		return fmt.Sprintf(`hapax_gateway_requests_total{outcome=%q,route="/",status="%d"} %d`, outcome, status, n)
	}
	shows("/readyz", 200, "ready")
	shows("/metrics", 200, "store_full 0", "store_up 1", "store_memory_max_bytes 200000", "\nhapax_gateway_store_disk_free_bytes ",
		series("aborted", 502, 0), series("aborted", 504, 0), series("unknown", 409, 0), series("unavailable", 503, 0), series("unrecorded", 503, 0))
	tell := func(args ...any) { require.NoError(t, g.store.Redis().Do(context.Background(), args...).Err()) }
	shows("/metrics", 200, "store_purge_failed 0", "store_result_files_damaged 0")
	dir := g.store.Redis().ConfigGet(context.Background(), "dir").Val()["dir"]
	require.NoError(t, os.Mkdir(filepath.Join(dir, "repair-1"), 0o700)) // a purge must not remove it
	require.ErrorContains(t, g.store.Redis().Do(context.Background(), "PURGE").Err(), "repair-1")
	shows("/metrics", 200, "store_purge_failed 1")
	tell("SET", "filler", "x")
	tell("CONFIG", "SET", "maxmemory", "1")
	g.pay("k").is(t, 503, "store-unavailable") // the quota fails first
	shows("/readyz", 503, "the store is full")
	shows("/readyz?exclude=store", 200, "ready")
	shows("/metrics", 200, "store_full 1", "store_up 1", "\nhapax_gateway_store_memory_used_bytes ", series("unavailable", 503, 1))
	tell("ACL", "SETUSER", "default", "-set", "-info")
	shows("/readyz", 503, "the store is full")
	tell("CONFIG", "SET", "maxmemory", "0")
	shows("/readyz", 200, "ready")
	tell("ACL", "SETUSER", "default", "-limit")
	shows("/readyz", 200, "ready")
}
