package gateway

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestOnlyGRPCRulesGiveErrorsTheFormOfConnect(t *testing.T) {
	t.Parallel()
	g := start(t, newService(t, nil), `routes:
  - {upstream: UPSTREAM, path: /plain, scope: shared}
  - {upstream: UPSTREAM, path: /rules, scope: authorization, grpc-rules: true}`)
	g.do("POST /plain", "", "Connect-Protocol-Version: 1").is(t, 400, `{"type":`)
	require.Equal(t, "application/json", g.do("POST /rules", "", "Idempotency-Key: k").is(t, 401, `{"code":"unauthenticated"`).header.Get("Content-Type"))
	g.do("POST /rules", "", "Authorization: a", "Content-Type: application/connect+json").is(t, 200, `{"error":{"code":"invalid_argument"`)
}
