package registry

import (
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/hapaxkv/hapax/internal/testkit/testsize"
)

// TestMeasureManyRoutes logs how long the registry takes for changes of 500 routes.
func TestMeasureManyRoutes(t *testing.T) {
	testsize.OnlyLong(t)
	for _, service := range []string{"service: shop, ", ""} {
		m := newMemory()
		tenants := func(first int, host string) (routes []string) {
			for i := first; i < first+500; i++ {
				routes = append(routes, fmt.Sprintf("{%s%spath: /t/%d, webhook: github, inbox: true, secret-env: S%[3]d}", service, host, i))
			}
			return routes
		}
		measure := func(name string, do func()) {
			began := time.Now()
			do()
			t.Logf("%s%s: %v, %d kB", service, name, time.Since(began), len(m.values[routesKey])/1000)
		}
		var g *gateway
		measure("start", func() { g = start(t, m, tenants(0, "")...) })
		for first := range 6 {
			measure(fmt.Sprint("tenants replaced: ", first), func() { require.NoError(t, g.reload(tenants(first, "")...)) })
		}
		measure("renewal", func() { g.warnings() })
		measure("another host", func() { require.NoError(t, g.reload(tenants(5, "host: example.com, ")...)) })
	}
}
