package registry

import (
	"encoding/json"
	"io"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
)

const (
	day        = 24 * time.Hour
	otherScope = "{path: /pay, scope: authorization}"
	refunds    = "{path: /refund, scope: shared}"
)

// unused says that the routes with these paths get no request.
func (g *gateway) unused(paths ...string) *gateway {
	g.idle = paths
	return g
}

// rewriteAsV05 drops what a gateway of v0.5 does not know.
func (m *memory) rewriteAsV05(t *testing.T) {
	var d struct {
		Version int              `json:"version"`
		Entries []map[string]any `json:"entries"`
	}
	require.NoError(t, json.Unmarshal(m.values[routesKey], &d))
	require.Equal(t, 1, d.Version)
	for _, e := range d.Entries {
		delete(e, "usage")
	}
	m.values[routesKey], _ = json.Marshal(d)
}

func TestARouteCountsWhileItCanHaveRecords(t *testing.T) {
	idle := func(t *testing.T, m *memory, routes ...string) *gateway {
		return start(t, m, routes...).unused("/pay")
	}
	for name, c := range map[string]struct {
		counts time.Duration
		past   func(*testing.T, *memory)
	}{
		"no request":            {0, func(t *testing.T, m *memory) { idle(t, m, payments).stop() }},
		"only on another route": {0, func(t *testing.T, m *memory) { idle(t, m, payments, refunds).stop() }},
		"a request":             {day, func(t *testing.T, m *memory) { start(t, m, payments).stop() }},
		"a crash":               {day, func(t *testing.T, m *memory) { idle(t, m, payments) }},
		"none in two gateways": {0, func(t *testing.T, m *memory) {
			defer idle(t, m, payments).stop()
			idle(t, m, payments).stop()
		}},
		"a request in one of two gateways": {day, func(t *testing.T, m *memory) {
			defer idle(t, m, payments).stop()
			start(t, m, payments).stop()
		}},
		"a crash of one of two gateways": {day, func(t *testing.T, m *memory) {
			idle(t, m, payments)
			idle(t, m, payments).stop()
		}},
		"a request during the stop": {day, func(t *testing.T, m *memory) {
			g := idle(t, m, payments)
			g.stop()
			idle(t, m, payments, refunds).stop()
			g.NoteRequests(t.Context(), g.config, []int{0})
		}},
		"a request before a deploy that shortens the retention": {7 * day, func(t *testing.T, m *memory) {
			start(t, m, "{path: /pay, scope: shared, retention: 7d}").stop()
			idle(t, m, payments, refunds).stop()
		}},
		"a request before a reload while the store is down": {day, func(t *testing.T, m *memory) {
			g := start(t, m, payments)
			m.down = io.EOF
			require.NoError(t, g.reload(payments))
			m.down = nil
			g.warnings()
			g.unused("/pay").stop()
		}},
		"a request before a reload while the store is full": {day, func(t *testing.T, m *memory) {
			g := start(t, m, payments)
			m.refuses = io.EOF
			require.NoError(t, g.reload(payments))
			m.refuses = nil
			g.warnings()
			g.unused("/pay").stop()
		}},
		"a gateway of v0.5": {30 * day, func(t *testing.T, m *memory) {
			g := idle(t, m, payments)
			m.rewriteAsV05(t)
			g.warnings()
			g.stop()
		}},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				m := newMemory()
				c.past(t, m)
				var g *gateway
				if c.counts == 0 {
					g = start(t, m, otherScope)
				} else {
					refusalOf(t, m, otherScope)
					g = rollBack(t, m, otherScope)
					time.Sleep(c.counts - time.Minute)
					require.Contains(t, g.warnings(), "scope 'authorization' in place of 'shared'")
					time.Sleep(3 * time.Minute)
				}
				require.Empty(t, g.warnings())
			})
		})
	}
}

func TestAChangeIsUndone(t *testing.T) {
	m := newMemory()
	start(t, m, payments).stop()
	wrong := rollBack(t, m, otherScope).unused("/pay")
	require.NotEmpty(t, wrong.warnings())
	require.NoError(t, wrong.reload(payments))
	require.Empty(t, wrong.warnings())
	require.Error(t, wrong.reload(otherScope), "the first gateway has made records")
	wrong.stop()

	start(t, m, otherScope).unused("/pay").stop()
	back := start(t, m, payments)
	require.Empty(t, back.warnings())
	start(t, m, otherScope).stop()
	require.Contains(t, back.warnings(), "scope 'shared' in place of 'authorization'", "this time there was a request")
}

func TestAReloadWithoutRequestsIsRefusedIfOthersMayHaveHadSome(t *testing.T) {
	m := newMemory()
	g, other := start(t, m, payments).unused("/pay"), start(t, m, payments).unused("/pay")
	require.Error(t, g.reload(otherScope))
	other.stop()
	require.NoError(t, g.reload(otherScope))

	m.values[routesKey] = []byte(`{"version":2}`)
	require.Error(t, start(t, m, payments).unused("/pay").reload(otherScope))
}

func TestTenStartsWithoutARequest(t *testing.T) {
	m := newMemory()
	for _, route := range []string{
		"{scope: shared}", "{scope: authorization}", "{scope: shared, mode: lease}", "{scope: shared, prefix: p}", passes, "{webhook: stripe, secret-env: A}",
		hook("secret-env: A"), hook("secret-env: B, upstream: 'http://b'"), "{webhook: stripe, secret-env: A, inbox: true}", "{scope: shared, profile: stripe}",
	} {
		g := start(t, m, route).unused("/", "/h")
		require.Empty(t, g.View().Warnings, route)
		g.stop()
	}
}

func TestACanaryProtectsAFurtherPath(t *testing.T) {
	m := newMemory()
	stable := start(t, m, passes, payments)
	canary := func() *gateway { return start(t, m, passes, payments, refunds) }
	first, second := canary().unused("/refund"), canary().unused("/refund")
	require.Empty(t, stable.warnings()+first.warnings()+start(t, m, passes, payments).warnings())
	first.stop()
	require.Empty(t, stable.warnings())
	second.stop()
	require.Empty(t, stable.warnings())

	require.Contains(t, refusalOf(t, m, passes), "/pay pass without protection", "this canary protects less")
	canary().stop()
	require.Contains(t, stable.warnings(), "/refund pass without protection", "retries of its requests run again")
}

func TestWhichNewRouteIsAChange(t *testing.T) {
	const stripe, github = "{webhook: stripe, secret-env: A, inbox: true}", "{path: /gh, webhook: github, secret-env: G, inbox: true}"
	const custom = "{webhook: custom, id: 'body:id', signature-header: S, secret-env: G}"
	for name, c := range map[string]struct {
		before, after []string
		changes       bool
	}{
		"a second sender":                 {[]string{stripe}, []string{stripe, github}, false},
		"it goes again":                   {[]string{stripe, github}, []string{stripe}, false},
		"it gets another path":            {[]string{stripe, github}, []string{stripe, hook("secret-env: G")}, true},
		"a second custom sender":          {[]string{custom}, []string{custom, "{path: /b, webhook: custom, id: 'body:n', signature-header: T, secret-env: B}"}, false},
		"another description of a sender": {[]string{custom}, []string{custom, github}, true},
		"one tenant after another":        {at("/a"), at("/b, secret-env: B"), false},
		"a tenant gets another path":      {at("/a"), at("/b"), true},
		"a path beside a protected one":   {[]string{payments}, []string{payments, "{path: /v2, scope: authorization}"}, false},
		"a path below a protected one":    {[]string{payments}, []string{payments, "{path: /pay/v2, scope: authorization}"}, true},
	} {
		err := start(t, newMemory(), c.before...).reload(c.after...)
		require.Equal(t, c.changes, err != nil, "%s: %v", name, err)
	}
}

func TestAConfirmationCanBeRemovedAfterAMinute(t *testing.T) {
	for _, changed := range []string{"/a, prefix: p", "/a, id-scope: route", "/b"} {
		for _, crashes := range []bool{false, true} {
			synctest.Test(t, func(t *testing.T) {
				m := newMemory()
				old := start(t, m, append(at("/a"), refunds)...)
				refused := old.reload(at(changed)...)
				require.Error(t, refused)
				g := start(t, m, append(at(changed), confirmation(refused.Error()))...)
				require.Empty(t, old.warnings()+g.warnings(), changed)
				if !crashes {
					old.stop()
				}
				for range 5 {
					time.Sleep(RenewEvery)
					g.warnings()
				}
				time.Sleep(RenewEvery)
				g.stop()
				g = start(t, m, at(changed)...)
				require.Empty(t, g.warnings(), changed)
				require.ErrorContains(t, g.reload(append(at(changed), passes)...), "/refund pass", "only the confirmed route is forgotten")
				require.Error(t, g.reload(at("/a")...), "the way back is a change of its own")
			})
		}
	}
}

func TestWhichInboxHandsOverItsURLs(t *testing.T) {
	m := newMemory()
	g := start(t, m, at("/")...)
	for _, step := range []struct {
		routes []string
		want   []Handover
	}{
		{at("/h"), []Handover{{To: "/h", From: []string{"/"}}}},
		{at("/h"), nil},
		{at("/"), []Handover{{To: "/", From: []string{"/h"}}}},
		{at("/", "/t"), []Handover{{To: "/t", From: []string{"/"}}}},
		{at("/", "/t"), nil},
		{at("/"), []Handover{{To: "/", From: []string{"/t"}, Merged: true}}},
	} {
		g.stop()
		g = start(t, m, step.routes...)
		require.Equal(t, step.want, g.Handovers(), step.routes)
		for _, h := range step.want {
			EndHandovers(t.Context(), m, h.To)
		}
	}
}
