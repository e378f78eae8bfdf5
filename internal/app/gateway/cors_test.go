package gateway

import (
	"net/http"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/hapaxkv/hapax/internal/testkit/testsize"
)

const shop, app, stranger = "https://shop.example", "https://app.example", "https://stranger.example"

const (
	allowOrigin      = "Access-Control-Allow-Origin"
	allowCredentials = "Access-Control-Allow-Credentials"
	exposeHeaders    = "Access-Control-Expose-Headers"
	requestMethod    = "Access-Control-Request-Method"

	permitKept = 24 * time.Hour // as in package browser
)

// corsService allows shop with cookies and app without, for the path /pay.
func corsService(t *testing.T) *service {
	return newService(t, func(w http.ResponseWriter, r *http.Request) {
		if origin := r.Header.Get("Origin"); r.URL.Path == "/pay" && (origin == shop || origin == app) {
			w.Header().Set(allowOrigin, origin)
			w.Header().Set(exposeHeaders, "Receipt")
			if origin == shop {
				w.Header().Set(allowCredentials, "true")
			}
		}
	})
}

func (a answer) sharedWith() string {
	return strings.Join(append(a.header[allowOrigin], a.header[allowCredentials]...), " ")
}

func TestErrorsAndReplaysAreSharedWithAllowedOrigins(t *testing.T) {
	t.Parallel()
	g := start(t, corsService(t), oneRoute("scope: authorization"))
	const login = "Authorization: Bearer a"
	g.pay("k", login, "Origin: "+shop).is(t, 200, "")
	for origin, want := range map[string]string{shop: shop + " true", app: app, stranger: "", "null": ""} {
		from := "Origin: " + origin
		for _, a := range []answer{
			g.pay("k", login, from).is(t, 200, ""),
			g.pay("k", from).is(t, 401, ""),
			g.do("POST /pay", "other", "Idempotency-Key: k", login, from).is(t, 422, ""),
		} {
			require.Equal(t, want, a.sharedWith(), "%s %d", origin, a.status)
			require.Contains(t, a.header["Vary"], "Origin")
			require.Equal(t, want != "", strings.HasPrefix(a.header.Get(exposeHeaders), "Receipt, Retry-After, Idempotency-Replayed"))
		}
	}
	require.Empty(t, g.do("POST /private", "", "Origin: "+shop).is(t, 401, "").sharedWith())
}

func TestAPreflightCountsWhileTheServiceIsDown(t *testing.T) {
	testsize.Slow(t)
	t.Parallel()
	s := corsService(t)
	g := start(t, s, oneRoute(shared))
	for _, origin := range []string{shop, stranger} {
		g.do("OPTIONS /pay", "", "Origin: "+origin, requestMethod+": POST").is(t, 200, "")
	}
	s.Close()
	var ahead atomic.Int64
	g.permits.Now = func() time.Time { return time.Now().Add(time.Duration(ahead.Load())) }
	age := func(by time.Duration) { ahead.Add(int64(by)) }
	age(time.Hour)
	require.Equal(t, shop+" true", g.pay("k", "Origin: "+shop).is(t, 502, "").sharedWith())
	require.Empty(t, g.pay("k", "Origin: "+stranger).is(t, 502, "").sharedWith())
	g.do("GET /pay", "").is(t, 502, "upstream-unreachable")
	age(permitKept)
	require.Empty(t, g.pay("k", "Origin: "+shop).is(t, 502, "").sharedWith())
}
