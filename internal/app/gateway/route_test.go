package gateway

import (
	"net"
	"net/http"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/hapaxkv/hapax/internal/testkit/testserver"
)

func TestRetriesFindTheirRecordsAfterARouteGetsParameters(t *testing.T) {
	t.Parallel()
	s, store := newService(t, nil), newStore(t)
	var inboxes []string
	for _, below := range []string{"", "/{id}/refunds", "/{order}"} {
		g := startOn(t, store, s.URL, `routes:
- {upstream: UPSTREAM, path: "/orders`+below+`", scope: shared}
- {upstream: UPSTREAM, path: "/hooks`+below+`", `+github+`}`)
		g.do("POST /orders/1/refunds", "a", "Idempotency-Key: k").is(t, 201, "run 1")
		g.do("POST /orders/2/refunds", "a", "Idempotency-Key: k").is(t, 422, "")
		for _, path := range []string{"/hooks/1/refunds", "/hooks/2/refunds"} {
			require.Less(t, g.do("POST "+path, "{}", signed("e", "{}")...).status, 300)
		}
		require.EqualValues(t, 3, s.runs.Load())
		for _, rt := range g.current.Load().routes {
			if rt.inbox != nil {
				inboxes = append(inboxes, rt.inbox.Name())
			}
		}
	}
	require.Equal(t, []string{"/hooks", "/hooks", "/hooks"}, inboxes)
}

func TestAServiceOnASocket(t *testing.T) {
	t.Parallel()
	dir := testserver.SocketDir(t)
	g := startOn(t, newStore(t), "unix:"+dir+"/s", `routes:
- {upstream: UPSTREAM, scope: shared}
- {upstream: UPSTREAM, path: /own, pass: true, rewrite-host: true}
- {upstream: UPSTREAM, path: /hooks, `+githubInbox+`}`)
	g.do("GET /", "").is(t, http.StatusBadGateway, "upstream-unreachable")

	s := unstartedService(t, nil)
	s.Listener.Close()
	var err error
	s.Listener, err = net.Listen("unix", dir+"/s")
	require.NoError(t, err)
	s.Start()
	for range 2 {
		g.pay("k", "Host: shop.example").is(t, 201, "run 1")
	}
	require.Equal(t, "shop.example", s.last.Load().Host)
	g.do("GET /own", "").is(t, 201, "run 2")
	require.Equal(t, "localhost", s.last.Load().Host)
	g.do("POST /hooks", "{}", signed("e", "{}")...).is(t, 200, "")
	g.logged(`msg=delivery .*status=201`)
}
