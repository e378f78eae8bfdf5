package gateway

import (
	"context"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"

	"github.com/hapaxkv/hapax/internal/testkit/testcert"
	"github.com/hapaxkv/hapax/internal/testkit/testserver"
)

// startReloadable is startInBubble for a gateway that gets SIGHUP.
func startReloadable(t *testing.T, s *service, file string) *running {
	time.Sleep(time.Until(time.Date(2026, 2, 1, 0, 0, 0, 0, time.UTC)))
	g := newGateway(t, &redis.Options{Addr: "127.0.0.1:0", Dialer: testserver.StartSteered(t).Dial, Protocol: 2, PoolSize: 1000}, s.URL, file)
	front := testserver.NewPipes()
	t.Cleanup(func() { time.Sleep(patience) })
	g.run(front.Dial, func(ctx context.Context) error {
		return g.Run(ctx, Host{Ports: []net.Listener{front}, Hangups: g.hangups})
	})
	return g
}

func TestFrequentReloadsDoNotDelayTheReconciler(t *testing.T) {
	t.Parallel()
	s := newService(t, func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Connection", "close")
		w.Header().Set(outcomeHeader, map[bool]string{true: "done", false: "unknown"}[r.URL.Path == "/reconcile"])
	})
	synctest.Test(t, func(t *testing.T) {
		file := oneRoute(shared + ", service: shop, reconcile: /reconcile, reconcile-after: 10s")
		g := startReloadable(t, s, file)
		g.pay("k").is(t, 200, "")
		for range 20 {
			time.Sleep(time.Second)
			g.reload(s, file)
		}
		require.Contains(t, g.out.String(), "said=done")
	})
}

func TestRefusedReloadsDoNotDelayANewSecret(t *testing.T) {
	t.Parallel()
	s, file := newService(t, nil), filepath.Join(t.TempDir(), "secret")
	require.NoError(t, os.WriteFile(file, []byte("the-old-secret"), 0o600))
	synctest.Test(t, func(t *testing.T) {
		g := startReloadable(t, s, oneRoute("webhook: github, inbox: false, secret-file: "+file))
		require.NoError(t, os.WriteFile(file, []byte(secret), 0o600))
		for range 10 {
			time.Sleep(secretPause / 2)
			g.reload(s, "no routes")
		}
		require.Contains(t, g.out.String(), `msg=Reloaded cause="a secret file has changed"`)
	})
}

func TestAValidCertificateStaysUntilTheNextOneIsValid(t *testing.T) {
	t.Parallel()
	s, dir := unstartedService(t, nil), t.TempDir()
	s.StartTLS()
	authority, err := testcert.New(dir)
	require.NoError(t, err)
	require.NoError(t, authority.Issue("own"))
	file := strings.ReplaceAll("tls-cert: DIR/own.crt\ntls-key: DIR/own.key\n"+
		oneRoute(shared+", upstream-cert: DIR/own.crt, upstream-key: DIR/own.key"), "DIR", dir)
	synctest.Test(t, func(t *testing.T) {
		g := startReloadable(t, s, file)
		wantUntil := func(year int) {
			t.Helper()
			require.Len(t, g.Config().Certificates(), 2)
			for _, pair := range g.Config().Certificates() {
				require.Equal(t, year, pair.Current().Leaf.NotAfter.Year())
			}
		}
		renew := func(from, until time.Duration) {
			require.NoError(t, authority.Issue("own", testcert.Valid(time.Now().Add(from), time.Now().Add(until))))
			time.Sleep(5 * secretPause)
			wantUntil(9999)
			g.reload(s, file)
			wantUntil(9999)
		}
		renew(-2*time.Hour, -time.Hour)
		require.Equal(t, 1, strings.Count(g.out.String(), "own.crt: the new certificate has expired"))
		renew(time.Minute, time.Hour)
		require.Equal(t, 1, strings.Count(g.out.String(), "own.crt: the new certificate is not valid before"))
		time.Sleep(time.Minute)
		wantUntil(2026)
	})
}
