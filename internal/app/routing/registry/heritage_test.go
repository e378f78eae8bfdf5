package registry

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/hapaxkv/hapax/internal/app/routing"
	"github.com/hapaxkv/hapax/internal/testkit/testsize"
)

// at returns a route with an inbox for each path. Settings may follow the path.
func at(paths ...string) (routes []string) {
	for _, path := range paths {
		if !strings.Contains(path, "secret-env") {
			path += ", secret-env: A"
		}
		routes = append(routes, "{webhook: stripe, inbox: true, path: "+path+"}")
	}
	return routes
}

// caller returns the name in the id of an event that is sent to a path of the host a, or "".
func (g *gateway) caller(path string) string {
	r, err := g.config.Find("a", path, "POST")
	if err != nil {
		return ""
	}
	return r.Heritage.EventName(r.Host+r.Stem(), r.IDScope, routing.Endpoint{Host: "a", Path: path, Target: path}, "key").Caller
}

func TestAURLKeepsItsIDsThroughAllChangesOfTheRoutes(t *testing.T) {
	testsize.Slow(t)
	layouts := [][]string{
		at("/"), at("/h"), at("/h/a", "/h/b"), at("/h", "/h/a"), at("'/h/{tenant}'"), at("'/{x}/a'"), at("/h, host: a"), at("/h/a/live", "/x"),
	}
	paths := []string{"/h", "/h/a", "/h/b", "/h/a/live", "/x/a"}
	for i := range len(layouts) * len(layouts) {
		for _, reloads := range []bool{false, true} {
			m, callers := newMemory(), map[string]string{}
			steps := [][]string{layouts[i/len(layouts)], layouts[i%len(layouts)], layouts[i*3%7], layouts[i*3%7]}
			g := start(t, m, steps[0]...)
			for _, routes := range steps {
				if !reloads || g.reload(routes...) != nil { // it is refused if a sender has to change its URL
					g.stop()
					g = rollBack(t, m, routes...)
				}
				for _, path := range paths {
					if caller := g.caller(path); callers[path] == "" {
						callers[path] = caller
					} else if caller != "" {
						require.Equal(t, callers[path], caller, "%s in %v", path, steps)
					}
				}
			}
		}
	}
}

func TestWhoTakesOverAURL(t *testing.T) {
	for _, c := range []struct {
		first, second string
		follows       bool
	}{
		{"/", "/h", true},
		{"/, service: shop", "/h, service: shop, secret-env: B, upstream: 'http://new'", true},
		{"/", "/h, secret-env: B", false},
		{"/", "/h, upstream: 'http://other'", false},
		{"/, service: shop", "/h, service: staging", false},
		{"/", "/h, prefix: other", false},
		{"/x", "/h", false},
	} {
		m := newMemory()
		route := at(c.first)[0]
		if !strings.Contains(route, "service") {
			route = unnamed(route)
		}
		first, second := start(t, m, route), rollBack(t, m, at(c.second)...)
		require.Equal(t, c.follows, second.caller("/h") == "webhook:/", "%+v", c)
		require.Equal(t, c.follows, len(second.config.Routes[0].EarlierInboxes()) > 0, "%+v", c)
		if c.follows {
			require.Equal(t, []string{"/"}, second.View().ForeignInboxes, "the first still runs")
			first.stop()
			require.Empty(t, second.warnings())
			require.Empty(t, second.View().ForeignInboxes)
		}
	}
}

func TestEachServiceTakesItsOwnInboxAlong(t *testing.T) {
	m := newMemory()
	production, staging := start(t, m, at("/, service: p")...), start(t, m, at("/, service: s")...)
	require.NoError(t, staging.reload(at("/h, service: s")...))
	production.stop()
	production = start(t, m, at("/h, service: p")...)
	require.Empty(t, production.warnings())
	require.NotContains(t, staging.warnings(), "A change of the routes")
	require.Equal(t, []string{"/"}, production.config.Routes[0].EarlierInboxes())
	require.Equal(t, []string{"httpidem:s:/"}, staging.config.Routes[0].EarlierInboxes())

	delete(m.values, routesKey) // as after 30 days, when only the heirs remember
	require.Empty(t, production.warnings())
	require.Equal(t, "httpidem:new:/", start(t, m, at("/, service: new")...).inbox())
}

func TestAChangeThatEventsCannotFollowIsRefused(t *testing.T) {
	g := start(t, newMemory(), at("/, id-scope: route")...)
	require.ErrorContains(t, g.reload(at("/h, id-scope: route")...), "requests to /h have path '/h' in place of '/'")
	newer := newMemory()
	newer.values[routesKey] = []byte(`{"version":2}`)
	require.ErrorContains(t, start(t, newer, at("/")...).reload(at("/h")...), "in place of '/'")
}

func TestAServiceRemembersItsSecrets(t *testing.T) {
	m := newMemory()
	nameOf := func(secret string) string { return read(t, at("/, secret-env: "+secret)...).Layout()[0].Secrets[0] }
	g := start(t, m, at("/")...)
	start(t, m, at("/, secret-env: S, service: staging")...).stop()
	require.NoError(t, g.reload(append(at("/, secret-env: B"), "confirm-change: "+routing.SecretCode(nameOf("OLD")))...))
	for _, route := range []string{"/, secret-env: C", "/h, secret-env: C", "/h, secret-env: C"} {
		g.stop()
		g = start(t, m, at(route)...)
	}
	for secret, want := range map[string]bool{"OLD": true, "A": true, "B": true, "C": true, "S": false, "UNSEEN": false} {
		require.Equal(t, want, g.config.Layout()[0].MaySign(nameOf(secret)), secret)
	}
	require.True(t, routing.Place{Alone: true}.MaySign(nameOf("UNSEEN")))
}

func TestAStartWarnsIfTheRoutesAreLost(t *testing.T) {
	m := newMemory()
	var quick *gateway
	m.beforeSwap = func() { quick = start(t, m, at("/")...) }
	first := start(t, m, at("/")...)
	require.Empty(t, first.warnings()+quick.warnings(), "a new store has lost nothing")
	require.Equal(t, quick.View().StoreID, first.View().StoreID)
	first.stop()
	start(t, m, at("/h")...).stop()
	saved := m.values[routesKey]

	delete(m.values, routesKey)
	require.Contains(t, start(t, m, at("/h")...).warnings(), "duplicates of its earlier events run again")
	m.values[routesKey] = saved
	g := start(t, m, at("/h")...)
	require.Equal(t, []string{"", "webhook:/"}, []string{g.warnings(), g.caller("/h")})
}
