package gateway

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestAKeyWithAnUnprotectedMethodWarnsOnce(t *testing.T) {
	t.Parallel()
	g := start(t, newService(t, nil), `admin: 127.0.0.1:0
routes:
  - {upstream: UPSTREAM, path: /a, scope: shared}
  - {upstream: UPSTREAM, path: /b, scope: shared, key-from: "query:id"}
  - {upstream: UPSTREAM, path: /quiet, scope: shared}
  - {upstream: UPSTREAM, path: /listed, scope: shared, methods: [POST, PATCH, PUT]}
  - {upstream: UPSTREAM, path: /other, pass: true}`)
	const key = "Idempotency-Key: k"
	g.do("PUT /listed", "", key).is(t, 201, "run 1")
	g.do("PUT /listed", "", key).is(t, 201, "run 1")
	g.do("PUT /listed", "").is(t, 400, "#missing-key")
	g.do("PUT /quiet", "").is(t, 201, "")
	for _, request := range []string{"DELETE /listed", "GET /listed", "PUT /other", "GET /quiet", "PUT /a", "PUT /a", "DELETE /a"} {
		g.do(request, "", key).is(t, 201, "")
	}
	g.do("DELETE /b?id=1", "").is(t, 201, "")
	g.logged(`methods: \[POST, PATCH, PUT\].* route=/a`)
	g.logged(`methods: \[POST, PATCH, DELETE\].* route=/b`)
	require.Equal(t, 2, strings.Count(g.out.String(), "has passed unprotected"))
	require.NotContains(t, g.scrape(), `reason="no-key"`)
}
