package reconcile

import (
	"net/url"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/hapaxkv/hapax/internal/app/gateway/attempt"
	"github.com/hapaxkv/hapax/internal/app/gateway/settings"
	"github.com/hapaxkv/hapax/internal/app/gateway/upstream"
	"github.com/hapaxkv/hapax/internal/app/store"
	"github.com/hapaxkv/hapax/internal/clientkit/digest"
	"github.com/hapaxkv/hapax/internal/clientkit/httpop"
	"github.com/hapaxkv/hapax/internal/clientkit/operation"
)

func routeOf(service string) *attempt.Route {
	at := upstream.Service{URL: &url.URL{Scheme: "http", Host: "127.0.0.1:3000"}}
	rt := &attempt.Route{Route: &settings.Route{Service: service, Upstream: at, Reconciler: at}, Name: "/"}
	rt.Operations = &httpop.Service{Origin: Origin(rt)}
	return rt
}

func TestOriginsOfARollingUpgrade(t *testing.T) {
	rc := &Reconciler{Route: routeOf("shop")}
	released := digest.Of("hapax-gateway-origin-v1", "/", "shop")[:16] // all that v0.4 writes, and looks for at the end
	require.True(t, strings.HasSuffix(rc.Operations.Origin, released))
	require.True(t, rc.began(operation.NewID()+released))
	for _, attemptID := range []string{"", operation.NewID(), operation.NewID() + "0123456789abcdef", strings.Repeat("a", 100)} {
		_, err := parseOrigin(rc.Operations.Origin).sameService(originOf(attemptID))
		require.NoError(t, err, "a retry asks about %q", attemptID)
		require.False(t, rc.began(attemptID), attemptID)
	}
}

func TestARoundGivesEachQuestionAChance(t *testing.T) {
	var r round
	for _, id := range []string{"early", "late"} {
		for range maxRound {
			r.add(store.Unknown{Key: id})
		}
	}
	require.Len(t, r.questions, maxRound)
	for _, id := range []string{"early", "late"} {
		require.Contains(t, r.questions, store.Unknown{Key: id})
	}
}
