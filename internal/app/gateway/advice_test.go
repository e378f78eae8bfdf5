package gateway

import (
	"net/http"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestAForeign500UnderACPNamesTheSettingThatFreesItsKey(t *testing.T) {
	t.Parallel()
	s := obeying(t, nil)
	g := start(t, s, oneRoute("scope: shared, profile: acp"))
	g.pay("a", "Status: 500").is(t, 500, "run 1")
	require.Contains(t, g.logged(`level=WARN .*`), "nothing-done-on: [500]")
	g.reload(s, oneRoute("scope: shared, profile: acp, nothing-done-on: [500]"))
	g.pay("b", "Status: 500").is(t, 500, "run 1")
	g.pay("b").is(t, 200, "run 2")
}

func TestAnEmptyParameterNamesTheRouteThatAcceptsIt(t *testing.T) {
	t.Parallel()
	const routes = "routes:\n- {upstream: UPSTREAM, pass: true}\n- {upstream: UPSTREAM, path: '/orders/{id}', scope: shared}\n"
	s := newService(t, nil)
	g := start(t, s, routes)
	g.do("POST /orders/", "").is(t, 400, "#ambiguous-path")
	require.Regexp(t, `a route for /orders .*optional: true`, g.logged(`status=400 .*`))
	require.NotContains(t, g.out.String(), "level=WARN")
	g = start(t, s, routes+"- {upstream: UPSTREAM, path: /orders, scope: shared, optional: true}")
	g.do("POST /orders/", "").is(t, 201, "run 1")
}

func TestOnlyACallerThatEndsInAMissingIDIsRefused(t *testing.T) {
	t.Parallel()
	s := newService(t, nil)
	const user = "scope: 'header:User', status-path: /status"
	g := start(t, s, fileOf(user, user+"2, path: /optional, optional: true, key-from: 'body:id'", user+"3, path: /verbatim, verbatim-scope: true"))
	for _, caller := range []string{"null:user_2abc", "tenant:None:user:7", "ann.null", "user:Nonesuch"} {
		g.pay("order:1042:customer:None", "User: "+caller).is(t, 201, "run")
	}
	for _, caller := range []string{"User: tenant:7:user:None", "User: undefined"} {
		g.pay("k", caller).is(t, 403, "#unknown-caller")
		g.do("GET /status/k", "", caller).is(t, 403, "#unknown-caller")
		g.do("POST /optional", `{"id":"k"}`, caller).is(t, 403, "#unknown-caller")
	}
	require.EqualValues(t, 4, s.runs.Load())
	g.logged(`status=403 .*the caller has undefined in place of its id.*verbatim-scope: true`)
	g.do("POST /optional", `{}`, "User: undefined").is(t, 201, "run 5")
	for range 2 {
		g.do("POST /verbatim", "", "User: undefined", "Idempotency-Key: k").is(t, 201, "run 6")
	}
}

func TestAnAttemptKeepsTheTargetOfARedirect(t *testing.T) {
	t.Parallel()
	for status, want := range map[int]string{http.StatusPermanentRedirect: "Location: /elsewhere\ngot a ", http.StatusCreated: "got a "} {
		s, _ := answering(t, status)
		g := start(t, s, oneRoute(withInbox))
		g.accepts("a")
		until(t, func() bool { entry, _ := g.entry(); return entry.Count > 0 })
		entry, _ := g.entry()
		require.Equal(t, want, entry.Attempts[0].Answer)
	}
}

func TestAReusedKeyLeadsToTheFirstOperation(t *testing.T) {
	t.Parallel()
	g := start(t, newService(t, nil), oneRoute(shared))
	g.pay("k").is(t, 201, "run 1")
	conflict := g.do("POST /pay", "amount=1&currency=eur", "Idempotency-Key: k").is(t, 422, "An operation with this key exists")
	require.NotContains(t, conflict.body, "Use a new key")
}
