package attempt

import (
	"net/http"
	"net/http/httptest"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/hapaxkv/hapax/internal/app/webhook"
	"github.com/hapaxkv/hapax/internal/clientkit/digest"
)

// newEvent returns the attempt of a webhook that has arrived at this path.
func (g *gateway) newEvent(path string, e webhook.Event) *payment {
	e.Target = path
	p := g.newPayment()
	*p.Claim = g.route.ClaimOf(httptest.NewRequest(http.MethodPost, path, nil), &e)
	p.Claim.Fingerprint = "the same at each URL"
	return p
}

func TestAnEventRunsOnceInItsScope(t *testing.T) {
	forEach(t, map[string]Kind{github: Answered, github + ", id-scope: route": Replayed}, func(g *gateway, elsewhere Kind) {
		g.newEvent("/a", webhook.Event{Key: "1"}).begin().ends(Answered)
		g.newEvent("/a", webhook.Event{Key: "1"}).begin().ends(Replayed)
		g.newEvent("/a", webhook.Event{Key: "2"}).begin().ends(Answered)
		g.newEvent("/b", webhook.Event{Key: "1"}).begin().ends(elsewhere)
	})
}

func TestAnEventFindsTheRecordOfV03(t *testing.T) {
	e := webhook.Event{Key: "1", OlderKey: "1 of v0.3"}
	for _, hasLabel := range []bool{true, false} { // a server of v0.2 stored none
		elsewhere := map[bool]Kind{true: Answered, false: Replayed}[hasLabel]
		forEach(t, map[string]Kind{github: elsewhere, github + ", id-scope: route": Replayed}, func(g *gateway, elsewhere Kind) {
			older := g.newEvent("/a", webhook.Event{Key: e.Key})
			if older.Claim.ID = (digest.Operation{Caller: "webhook:/", Key: e.OlderKey}).ID(); !hasLabel {
				older.Claim.Label = ""
			}
			older.begin().ends(Answered)
			g.newEvent("/a", e).begin().ends(Replayed)
			g.newEvent("/b", e).begin().ends(elsewhere)
		})
	}
}

func TestAnEventFindsTheRecordOfV07(t *testing.T) {
	withGateway(t, github, func(g *gateway) {
		g.newEvent("/a", webhook.Event{Key: "case 1"}).begin().ends(Answered)
		g.newEvent("/a", webhook.Event{Key: "case 1 at noon", KeyOfV07: "case 1"}).begin().ends(Replayed)
		g.newEvent("/b", webhook.Event{Key: "case 1 at noon", KeyOfV07: "case 1"}).begin().ends(Answered)
	})
}

func TestOnlyARouteWithCredentialsReplacesTheSenders(t *testing.T) {
	forEach(t, map[string]string{github: "the sender's", github + ", upstream-secret-env: TOKEN": "the value of TOKEN"}, func(g *gateway, want string) {
		h := http.Header{"Authorization": {"the sender's"}}
		g.route.AddCredentials(h)
		require.Equal(g, http.Header{"Authorization": {want}}, h)
	})
}
