package gateway

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// useUserOfV04 gives the next gateways the permissions from the manual of v0.4, which lack the registry.
func (f *fleet) useUserOfV04() {
	f.useUser("~httpidem:* +dedup +limit +ping +info ~hapax-inbox:* +eval +evalsha +@sortedset +@hash +@set +time +exists +pttl +del")
}

func TestARotationWithTheUserOfV04(t *testing.T) {
	type step struct {
		service, secrets string
		reloads          bool
	}
	for name, c := range map[string]struct {
		steps    []step
		delivers bool
	}{
		"both were listed": {[]step{{secrets: "a"}, {secrets: "b a"}, {secrets: "b"}}, true},
		"two rotations":    {[]step{{secrets: "a"}, {secrets: "b a"}, {secrets: "c b"}, {secrets: "c"}}, true},
		"a reload":         {[]step{{secrets: "a"}, {secrets: "b", reloads: true}, {secrets: "b"}}, true},
		"one name":         {[]step{{service: "shop", secrets: "a"}, {service: "shop", secrets: "b"}}, true},
		"never together":   {[]step{{secrets: "a"}, {secrets: "c b"}, {secrets: "c"}}, false},
		"another name":     {[]step{{service: "shop", secrets: "a b"}, {service: "staging", secrets: "b"}}, false},
	} {
		t.Run(name, func(t *testing.T) {
			withFleet(t, func(f *fleet) {
				routeOf := func(s step) string {
					route := f.inbox("/", strings.Fields(s.secrets)...)
					if s.service != "" {
						route += ", service: " + s.service
					}
					return route
				}
				f.useUserOfV04()
				g := f.start(routeOf(c.steps[0]))
				g.logged("The store cannot remember the routes")
				f.setPaused(true, "/")
				g.event("/", "e", "a")
				for _, s := range c.steps[1:] {
					if s.reloads {
						g.reload(f.upstream, fileOf(routeOf(s)))
					} else {
						g = f.restart(g, routeOf(s))
					}
				}
				f.setPaused(false, "/")
				if c.delivers {
					f.ranOnce("e")
				} else {
					f.ranOnce()
					g.logged("outcome=blocked .*may be another service's")
				}
			})
		})
	}
}

func TestARotationIsRolledBack(t *testing.T) {
	withFleet(t, func(f *fleet) {
		stable, canary := f.start(f.inbox("/, service: shop", "a")), f.start(f.inbox("/, service: shop", "b", "a"))
		f.setPaused(true, "/")
		canary.event("/", "e", "b")
		canary.stop()
		require.NoError(f, stable.registry.Renew())
		f.setPaused(false, "/")
		f.ranOnce("e")
		require.Empty(f, f.alarms())
	})
}
