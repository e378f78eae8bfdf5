package delivery_test

import (
	"net/http"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/hapaxkv/hapax/internal/app/gateway/delivery"
)

const (
	sendersLogin = "Basic c2hvcDpodW50ZXIy" // shop:hunter2
	lacksLogin   = "lacks the sender's header Authorization"
)

func TestTheServiceGetsTheSendersLoginAndTheStoreDoesNot(t *testing.T) {
	withFleet(t, func(f *fleet) {
		f.service.answer(http.StatusUnauthorized, "got "+sendersLogin+", which is shop:hunter2")
		g := f.start(hooks("/"))
		entry, event := f.entry(g.event("/", "e", "Authorization: "+sendersLogin, "Cookie: hunter2", "Proxy-Authorization: hunter2"))
		require.Equal(f, []string{sendersLogin}, f.service.headers("Authorization"))
		require.NotContains(f, f.service.all()[0].Header, delivery.SealedHeader)
		require.NotRegexp(f, "c2hvcDpodW50ZXIy|hunter2", string(event.Encode()))
		require.Equal(f, "got Basic [hidden], which is shop:[hidden]", entry.Attempts[0].Answer)
		f.logged(0, lacksLogin)
	})
}

func TestALoginWithoutAPasswordHidesOnlyItself(t *testing.T) {
	withFleet(t, func(f *fleet) {
		f.service.answer(http.StatusOK, "got a2V5Og==")
		entry, _ := f.entry(f.start(hooks("/")).event("/", "e", "Authorization: Basic a2V5Og==")) // key:
		require.Equal(f, "got [hidden]", entry.Attempts[0].Answer)
	})
}

func TestOnlyARefusalWarnsOfCredentialsThatTheInboxLacks(t *testing.T) {
	type refusal struct {
		status   int
		headers  []string
		warnings int
	}
	token := []string{"Authorization: Bearer abc"}
	forEach(t, map[string]refusal{
		"a success":           {http.StatusOK, token, 0},
		"an error":            {http.StatusInternalServerError, token, 0},
		"a refusal":           {http.StatusUnauthorized, token, 1},
		"a redirect":          {http.StatusFound, token, 1},
		"the sender had none": {http.StatusUnauthorized, nil, 0},
	}, func(f *fleet, c refusal) {
		f.service.answer(c.status, "")
		f.start(hooks("/")).event("/", "e", c.headers...)
		f.wait(2 * time.Second)
		require.NotContains(f, f.service.all()[0].Header, "Authorization")
		f.logged(c.warnings, lacksLogin)
		f.logged(0, "cannot renew this sender's signature")
	})
}

func TestTheRoutesCredentialsReplaceTheSendersOnlyInTheirHeader(t *testing.T) {
	forEach(t, map[string][2]string{
		"the same header": {"Authorization", secretIn("KEY")},
		"another one":     {"X-Key", sendersLogin},
	}, func(f *fleet, c [2]string) {
		g := f.start(hooks("/, upstream-secret-env: KEY, upstream-header: " + c[0]))
		_, event := f.entry(g.event("/", "e", "Authorization: "+sendersLogin, "X-Key: the sender's"))
		h := f.service.all()[0].Header
		require.Equal(f, []string{c[1]}, h["Authorization"])
		require.Equal(f, []string{secretIn("KEY")}, h[c[0]])
		require.NotContains(f, event.Header, c[0])
	})
}

func TestBasicAuthenticationNeedsTheSecretOfItsEvent(t *testing.T) {
	withFleet(t, func(f *fleet) {
		const route = "/, service: shop"
		f.service.answer(http.StatusUnauthorized, "")
		g := f.start(hooksWith(route, "old"))
		g.event("/", "e", "Authorization: "+sendersLogin)
		retryWith := func(secrets ...string) []string {
			g.reload(hooksWith(route, secrets...))
			f.wait(10 * time.Second)
			all := f.service.all()
			return all[len(all)-1].Header["Authorization"]
		}
		f.logged(0, lacksLogin)
		require.Empty(f, retryWith("new"))
		f.logged(1, lacksLogin)
		f.service.answer(http.StatusOK, "")
		require.Equal(f, []string{sendersLogin}, retryWith("new", "old"))
		f.holds("/", states{delivered: 1})
	})
}
