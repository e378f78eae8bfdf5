package gateway

import (
	"net/http"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestTheChallengesOfAnAuthServiceReachTheClient(t *testing.T) {
	t.Parallel()
	auth := newService(t, func(w http.ResponseWriter, r *http.Request) {
		w.Header()["Www-Authenticate"] = r.Header["Challenge"]
		status, _ := strconv.Atoi(r.Header.Get("Answer"))
		w.WriteHeader(status)
	})
	g := start(t, newService(t, nil), oneRoute("scope: 'auth:"+auth.URL+"'"))
	challenges := func(answer string, want int, lines ...string) []string {
		headers := []string{"Answer: " + answer}
		for _, line := range lines {
			headers = append(headers, "Challenge: "+line)
		}
		return g.pay("k", headers...).is(t, want, "").header["Www-Authenticate"]
	}
	login := []string{`Bearer resource_metadata="https://shop.example/.well-known/oauth-protected-resource", DPoP algs="ES256"`, `Basic realm="a, b"`}
	require.Equal(t, login, challenges("401", 401, login...))
	scope := []string{`Bearer error="insufficient_scope", scope="pay"`}
	require.Equal(t, scope, challenges("403", 403, scope...))
	require.Equal(t, []string{`Bearer realm="api"`}, challenges("401", 401, ""), "a 401 needs a challenge")
	require.Empty(t, challenges("403", 403))
	require.Empty(t, challenges("500", 503, login...))
}

func TestWithACPEachResponseRepeatsTheHeadersOfItsOwnRequest(t *testing.T) {
	t.Parallel()
	s := newService(t, func(w http.ResponseWriter, r *http.Request) { w.Header()["Request-Id"] = r.Header["Request-Id"] })
	g := start(t, s, `routes:
- {upstream: UPSTREAM, scope: shared, profile: acp}
- {upstream: UPSTREAM, scope: shared, path: /stripe, profile: stripe, prefix: "stripe:"}`)
	echoed := func(request, body string, headers ...string) []any {
		a := g.do(request, body, append(headers, "Idempotency-Key: k")...)
		return []any{a.status, a.header.Get("Idempotency-Key"), strings.Join(a.header["Request-Id"], ",")}
	}
	require.Equal(t, []any{200, "", "1"}, echoed("POST /", "a", "Request-Id: 1"), "the first response is the service's")
	require.Equal(t, []any{200, "k", "2"}, echoed("POST /", "a", "Request-Id: 2"))
	require.Equal(t, []any{200, "k", ""}, echoed("POST /", "a"))
	require.Equal(t, []any{422, "k", "3"}, echoed("POST /", "b", "Request-Id: 3"))

	require.Equal(t, []any{200, "", "1"}, echoed("POST /stripe", "a", "Request-Id: 1"))
	require.Equal(t, []any{200, "", "1"}, echoed("POST /stripe", "a", "Request-Id: 2"), "other profiles replay what is stored")
}
