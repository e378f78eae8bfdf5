package gateway

import (
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"strings"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/hapaxkv/hapax/internal/testkit/testserver"
)

// reload returns when the gateway has applied or refused the file. In it, UPSTREAM stands for s.
func (g *running) reload(s *service, file string) {
	g.t.Helper()
	answers := func() int { return strings.Count(g.out.String(), "cause=SIGHUP") }
	before := answers()
	require.NoError(g.t, os.WriteFile(g.file, []byte(strings.ReplaceAll(file, "UPSTREAM", `"`+s.URL+`"`)), 0o600))
	g.hangups <- syscall.SIGHUP
	until(g.t, func() bool { return answers() > before })
}

func TestARequestKeepsItsSettingsAndItsPlace(t *testing.T) {
	t.Parallel()
	old, arrived, release := held(t)
	next := newService(t, nil)
	g := start(t, old, oneRoute(shared))
	first := g.inBackground(func() answer { return g.pay("k") })
	<-arrived
	g.reload(next, "max-operations: 1\n"+oneRoute(shared))
	g.pay("other").is(t, 503, "too-busy")
	g.reload(next, oneRoute(shared+", max-response: 1"))
	g.pay("k").is(t, 409, "in-progress")
	release()
	(<-first).is(t, 200, "late")
	g.pay("k").is(t, 200, "late")
	g.pay("other").is(t, 201, "run 1")
}

func TestABadFileChangesNothing(t *testing.T) {
	t.Parallel()
	s := newService(t, nil)
	const admin = "admin: 127.0.0.1:0\nstop-delay: 0s\n"
	g := start(t, s, admin+oneRoute(shared))
	metrics := func() answer { return answerOf(g.client.Get(g.logged(`admin=(\S+)`) + "/metrics")) }
	g.pay("k").is(t, 201, "run 1")
	g.reload(s, admin+oneRoute(shared+", mode: once"))
	g.logged(`Refused to reload.*gateway.yaml:3: mode must be`)
	g.reload(s, admin+oneRoute(shared+", prefix: other"))
	g.logged(`Refused to reload.*prefix 'other' in place of`)
	g.pay("k").is(t, 201, "run 1")
	metrics().is(t, 200, "config_reload_ok 0\n").is(t, 200, `config_reloads_total{result="refused"} 2`)
	g.reload(s, admin+oneRoute(shared))
	metrics().is(t, 200, "config_reload_ok 1\n").is(t, 200, `config_reloads_total{result="ok"} 1`)
}

func TestAReloadKeepsTheQuotaAndWhatTheServiceHasShown(t *testing.T) {
	t.Parallel()
	s := newService(t, nil)
	file := oneRoute(shared + ", new-keys: 1000/30d") // a gateway reserves 10 at a time
	g := start(t, s, file)
	g.pay("a").is(t, 201, "")
	g.reload(s, file)
	g.pay("b").is(t, 201, "")
	for _, rt := range g.current.Load().routes {
		require.EqualValues(t, 8, rt.quota.of("").left.Load())
	}
	g.logged(`(?s)outcome=ran.*outcome=ran`)
	require.Equal(t, 1, strings.Count(g.out.String(), "The service keeps connections open"))
}

func TestDeliveriesFollowAReload(t *testing.T) {
	t.Parallel()
	old, arrived, release := held(t)
	next := newService(t, nil)
	g := start(t, old, oneRoute(withInbox))
	g.do("POST /", "a", signed("a", "a")...).is(t, 200, "")
	<-arrived
	g.reload(next, oneRoute(withInbox))
	g.do("POST /", "b", signed("b", "b")...).is(t, 200, "")
	g.logged(`sender_id=b outcome=accepted`)
	release()
	g.logged(`sender_id=a outcome=accepted`)
	until(t, func() bool { return g.deliveries.Running() == 1 })
	require.Equal(t, []int64{1, 1}, []int64{old.runs.Load(), next.runs.Load()})
}

func TestAServiceStaysDownAcrossAReload(t *testing.T) {
	t.Parallel()
	addr := "127.0.0.1:" + testserver.FreePort(t)
	down := &service{Server: &httptest.Server{URL: "http://" + addr}}
	g := start(t, down, oneRoute(withInbox))
	g.accepts("a")
	g.logged("The service is down")
	g.reload(down, oneRoute(withInbox))
	require.True(t, g.current.Load().firstRoute().inbox.Down())
	s := unstartedService(t, nil)
	require.NoError(t, s.Listener.Close())
	listener, err := net.Listen("tcp", addr)
	require.NoError(t, err)
	s.Listener = listener
	s.Start()
	g.logged("The service is back")
}

func TestAReloadStartsAReconciler(t *testing.T) {
	t.Parallel()
	s := newService(t, func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set(outcomeHeader, map[bool]string{true: "done", false: "unknown"}[r.URL.Path == "/reconcile"])
		fmt.Fprint(w, r.URL.Path)
	})
	g := start(t, s, oneRoute(shared+", service: shop"))
	g.pay("k").is(t, 200, "/pay")
	g.reload(s, oneRoute(shared+", service: shop, reconcile: /reconcile, reconcile-after: 10ms"))
	g.logged("msg=reconciler .*said=done")
	g.payWhenEnded("k").is(t, 200, "/reconcile")
}
