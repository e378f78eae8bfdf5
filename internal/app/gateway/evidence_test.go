package gateway

import (
	"net/http"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/hapaxkv/hapax/internal/app/ops"
	"github.com/hapaxkv/hapax/internal/app/routing/registry"
)

const scopeWarning = "scope 'authorization' in place of 'shared'"

func TestRecordsFromBeforeTheRegistryCount(t *testing.T) {
	for _, mode := range []string{"hold", "strict"} {
		t.Run(mode, func(t *testing.T) {
			withFleet(t, func(f *fleet) {
				shop, other := "service: shop, prefix: 'a:[b]', mode: "+mode, "service: other, prefix: 'a:'"
				g := f.start(shop + ", scope: shared")
				g.do("POST /", "pay", "Idempotency-Key: k").is(f.T, http.StatusOK, "")
				g.stop()
				f.forgetGateways()

				f.restart(f.start(other+", scope: shared"), other+", scope: authorization")
				require.Empty(f, f.alarms())
				f.restart(f.start(shop+", scope: shared"), shop+", scope: authorization")
				require.Contains(f, f.alarms(), scopeWarning)
			})
		})
	}
}

func TestAnUnknownOutcomeCountsUntilItIsResolved(t *testing.T) {
	withFleet(t, func(f *fleet) {
		const route = "retention: 1m, unknown-on: [502], scope: "
		f.status.Store(http.StatusBadGateway)
		g := f.start(route + "shared")
		g.do("POST /", "pay", "Idempotency-Key: k")
		g = f.restart(g, route+"shared")
		time.Sleep(2 * time.Minute)
		g.reload(f.upstream, fileOf(route+"authorization"))
		require.Contains(f, g.logged("Refused to reload.*"), scopeWarning)
		f.gateways = nil // their logs have the warning already
		g = f.restart(g, route+"authorization")
		require.Contains(f, f.alarms(), scopeWarning)

		stuck, err := ops.List(f.Context(), f.store.Operations(), ops.Filter{}, nil)
		require.NoError(f, err)
		g.do("POST /", "pay", "Idempotency-Key: later", "Authorization: a") // retries find this one
		time.Sleep(2 * registry.RenewEvery)
		require.NotEmpty(f, g.registry.View().Warnings)
		require.NoError(f, ops.Resolve(f.Context(), f.store.Operations(), stuck[0].Key, stuck[0].Version, ops.Decision{}))
		time.Sleep(2 * registry.RenewEvery)
		require.Empty(f, g.registry.View().Warnings)
	})
}

func TestAUserWhoMayNotSearchTrustsOnlyAnEmptyStore(t *testing.T) {
	withFleet(t, func(f *fleet) {
		rules := []string{"on", ">p", "~httpidem:*", "+dedup", "+limit", "+get", "+set", "+ping", "+info", "+exists", "(~hapax-gateways:* +get +set)"}
		require.NoError(f, f.rdb.ACLSetUser(f.Context(), "gateway", rules...).Err())
		f.options.Username, f.options.Password = "gateway", "p"
		g := f.restart(f.start("scope: authorization"), "scope: shared")
		require.Empty(f, f.alarms())

		g.do("POST /", "pay", "Idempotency-Key: k").is(f.T, http.StatusOK, "")
		g.stop()
		f.forgetGateways()
		f.restart(f.start("scope: shared"), "scope: authorization")
		require.Contains(f, f.alarms(), scopeWarning)
	})
}
