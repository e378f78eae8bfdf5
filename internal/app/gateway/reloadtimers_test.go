package gateway

import (
	"context"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"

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
		g := startReloadable(t, s, oneRoute("webhook: github, secret-file: "+file))
		require.NoError(t, os.WriteFile(file, []byte(secret), 0o600))
		for range 10 {
			time.Sleep(secretPause / 2)
			g.reload(s, "no routes")
		}
		require.Contains(t, g.out.String(), `msg=Reloaded cause="a secret file has changed"`)
	})
}
