package gateway

import (
	"net/http"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/hapaxkv/hapax/internal/snapshot/results"
)

func TestTheLogExplainsAResultThatARescueHasLost(t *testing.T) {
	t.Parallel()
	g := start(t, newService(t, func(http.ResponseWriter, *http.Request) {}), oneRoute("scope: shared"))
	g.pay("k").is(t, 200, "")
	rdb := g.store.Redis()
	records := rdb.Keys(t.Context(), "httpidem:{*}").Val()
	require.Len(t, records, 1)
	require.NoError(t, rdb.Do(t.Context(), "set", records[0], results.Placeholder(results.Dedup), "keepttl").Err())

	g.pay("k").is(t, 503, "store-unavailable")
	g.logged("BADRECORD .* missing since a rescue.*rescue.md#if-results-are-missing")
}
