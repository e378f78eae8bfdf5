package gateway

import (
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

const sendersLogin = "Basic c2hvcDpodW50ZXIy" // shop:hunter2

func demandsLogin(w http.ResponseWriter, r *http.Request) {
	if r.Header.Get("Authorization") != sendersLogin {
		w.WriteHeader(http.StatusUnauthorized)
	}
	_ = r.Header.Write(w) // as a page for debugging does
}

func TestADeliveryHasTheBasicAuthenticationOfItsOwnRequest(t *testing.T) {
	t.Parallel()
	s, store := newService(t, demandsLogin), newStore(t)
	g := startOn(t, store, s.URL, oneRoute(withInbox))
	g.setPaused(true)
	g.hook("a", "Authorization: "+sendersLogin).is(t, 200, "")
	g.stop()

	g = startOn(t, store, s.URL, oneRoute(withInbox))
	g.setPaused(false)
	require.Equal(t, "200", g.logged(`msg=delivery .* status=(\d+)`))
	g.settled(0, 1, 0)
	require.NotContains(t, g.out.String(), "level=WARN")
	require.NotContains(t, s.last.Load().Header, "Hapax-Sealed-Authorization")
	entry, event := g.entry()
	require.NotRegexp(t, "c2hvcDpodW50ZXIy|hunter2", string(event.Encode())+entry.Attempts[0].Answer)

	g.hook("b", "Hapax-Sealed-Authorization: "+event.Header.Get("Hapax-Sealed-Authorization")).is(t, 200, "")
	require.Equal(t, "401", g.logged(`msg=delivery .* sender_id=b .* status=(\d+)`))
}

func TestOnlyARefusalWarnsOfCredentialsThatTheInboxLacks(t *testing.T) {
	t.Parallel()
	s, status := answering(t, http.StatusOK)
	g := start(t, s, oneRoute(withInbox))
	g.hook("a", "Authorization: Bearer abc").is(t, 200, "")
	g.logged("outcome=accepted")
	require.Empty(t, s.last.Load().Header["Authorization"])
	require.NotContains(t, g.out.String(), "level=WARN")
	status.Store(http.StatusUnauthorized)
	g.hook("b", "Authorization: Bearer abc").is(t, 200, "")
	g.logged("level=WARN .*upstream-secret-env")
}

func TestTheRoutesCredentialsReplaceTheSendersOnlyInTheirHeader(t *testing.T) {
	t.Parallel()
	for header, want := range map[string]string{"Authorization": secret, "X-Key": sendersLogin} {
		s := newService(t, nil)
		g := start(t, s, oneRoute(withInbox+", upstream-secret-env: S, upstream-header: "+header))
		g.hook("a", "Authorization: "+sendersLogin).is(t, 200, "")
		g.settled(0, 1, 0)
		require.Equal(t, []string{want}, s.last.Load().Header["Authorization"])
	}
}

func TestBasicAuthenticationNeedsTheSecretOfItsEvent(t *testing.T) {
	withFleet(t, func(f *fleet) {
		const route, warning = "/, service: shop", "lacks the sender's header Authorization"
		f.status.Store(http.StatusUnauthorized)
		g := f.start(f.inbox(route, "old"))
		g.event("/", "e", "old", "Authorization: "+sendersLogin)
		retryWith := func(secrets ...string) string {
			g.reload(f.upstream, fileOf(f.inbox(route, secrets...)))
			time.Sleep(20 * time.Second)
			return f.upstream.last.Load().Header.Get("Authorization")
		}
		require.NotContains(f, f.alarms(), warning)
		require.Empty(f, retryWith("new"))
		require.Equal(f, 1, strings.Count(f.alarms(), warning))
		f.status.Store(http.StatusOK)
		retryWith("new", "old")
		g.logged("outcome=accepted")
		require.Equal(f, sendersLogin, f.upstream.last.Load().Header.Get("Authorization"))
	})
}
