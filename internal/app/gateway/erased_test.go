package gateway

import (
	"crypto/hmac"
	"crypto/sha256"
	"encoding/base64"
	"encoding/hex"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"

	"github.com/hapaxkv/hapax"
)

func TestAnErasedOperationDoesNotRunAgain(t *testing.T) {
	t.Parallel()
	hexSecret := filepath.Join(t.TempDir(), "secret")
	require.NoError(t, os.WriteFile(hexSecret, hex.AppendEncode(nil, []byte(secret)), 0o600))
	mac := hmac.New(sha256.New, []byte(secret))
	mac.Write([]byte("{}"))
	adyen := []string{"HmacSignature: " + base64.StdEncoding.EncodeToString(mac.Sum(nil))}
	for _, c := range []struct {
		route   string
		headers []string
		status  int
		text    string
	}{
		{"scope: shared", []string{"Idempotency-Key: k"}, 409, "not-replayable"},
		{"scope: shared, mode: lease", []string{"Idempotency-Key: k"}, 409, "not-replayable"},
		{github, signed("1", "{}"), 200, ""},
		{"webhook: adyen, secret-file: " + hexSecret, adyen, 409, "not-replayable"},
	} {
		s, store := newService(t, nil), newStore(t)
		g := startOn(t, store, s.URL, oneRoute(c.route))
		g.do("POST /pay", "{}", c.headers...).is(t, 201, "run 1")
		rdb := redis.NewClient(&redis.Options{Addr: store.Addr})
		for _, key := range rdb.Keys(t.Context(), "*}").Val() {
			require.NoError(t, hapax.New(rdb).DedupErase(t.Context(), key))
		}
		require.NoError(t, rdb.Close())
		require.NotContains(t, g.do("POST /pay", "{}", c.headers...).is(t, c.status, c.text).body, "run 1", c.route)
		require.EqualValues(t, 1, s.runs.Load(), c.route)
	}
}

func TestARouteThatStoresNoBodies(t *testing.T) {
	t.Parallel()
	var asked sync.Map
	s, store := obeying(t, byKey(&asked)), newStore(t)
	g := startOn(t, store, s.URL, oneRoute("scope: shared, store-body: false, reconcile: /reconcile, reconcile-after: 10ms"))
	g.pay("k", "Status: 201").is(t, 201, "run 1")
	g.pay("done/202", "Say: unknown")
	until(t, func() bool { return strings.Contains(g.pay("done/202").body, "not-replayable") })
	for key, status := range map[string]string{"k": "201", "done/202": "202"} {
		g.pay(key).is(t, 409, `"original_status":`+status)
	}
	rdb := redis.NewClient(&redis.Options{Addr: store.Addr})
	defer rdb.Close()
	keys := rdb.Keys(t.Context(), "*}").Val()
	require.Len(t, keys, 2)
	for _, key := range keys {
		require.NotRegexp(t, "run|found", rdb.Get(t.Context(), key).Val())
	}
}
