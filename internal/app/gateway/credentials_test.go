package gateway

import (
	"net/http"
	"testing"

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
