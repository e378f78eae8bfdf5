package gateway

import (
	"cmp"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/hapaxkv/hapax/internal/app/inbox"
	"github.com/hapaxkv/hapax/internal/app/webhook"
)

// hookAt sends an event whose id is its body.
func (g *running) hookAt(path, id string, headers ...string) answer {
	return g.do("POST "+path, id, append(headers, signed(id, id)...)...)
}

// telling is a service that passes on the path and the body of each request.
func telling(t *testing.T) (*service, chan string) {
	got := make(chan string, 20)
	return newService(t, func(_ http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		got <- r.URL.Path + " " + string(body)
	}), got
}

func TestEventsFollowTheirURLToANewRoute(t *testing.T) {
	t.Parallel()
	const ordered = withInbox + ", order-by: 'header:Customer'"
	shared := newStore(t)
	s, got := telling(t)
	g := startOn(t, shared, s.URL, oneRoute(ordered))
	g.hookAt("/stripe", "delivered").is(t, 200, "")
	require.Equal(t, "/stripe delivered", <-got)
	g.settled(0, 1, 0)
	g.setPaused(true)
	g.hookAt("/stripe", "first", "Customer: 1").is(t, 200, "")
	g.hookAt("/gone", "lost").is(t, 200, "")
	g.stop()

	g = startOn(t, shared, s.URL, oneRoute(ordered+", path: /stripe"))
	g.resume("/stripe")
	g.hookAt("/stripe", "delivered").is(t, 200, "")
	g.logged("route=/stripe .*sender_id=delivered outcome=duplicate")
	g.hookAt("/stripe", "second", "Customer: 1").is(t, 200, "")
	g.logged("sender_id=second outcome=in-progress .*an earlier event of its order is in the inbox /")
	g.setPaused(false)
	require.Equal(t, []string{"/stripe first", "/stripe second"}, []string{<-got, <-got})
	g.logged("sender_id=lost outcome=blocked .*hapax inbox move")
	g.hookAt("/stripe", "first").is(t, 200, "")
	g.logged("route=/stripe .*sender_id=first outcome=duplicate")
	require.EqualValues(t, 3, s.runs.Load())
	require.NotContains(t, g.out.String(), "run again")
}

func TestAReloadGivesSomeURLsToAnotherUpstream(t *testing.T) {
	t.Parallel()
	rest, gotRest := telling(t)
	tenant, gotTenant := telling(t)
	g := start(t, rest, oneRoute(withInbox))
	g.setPaused(true)
	g.hookAt("/a", "1").is(t, 200, "")
	g.hookAt("/b", "2").is(t, 200, "")
	g.reload(rest, "routes: [{upstream: UPSTREAM, "+withInbox+"}, {path: /a, upstream: '"+tenant.URL+"', "+withInbox+"}]")
	g.logged("The inbox is on. route=/a")
	until(t, func() bool { return g.deliveries.Running() == 2 }) // that of the old configuration has ended
	g.setPaused(false)
	require.Equal(t, []string{"/a 1", "/b 2"}, []string{<-gotTenant, <-gotRest})
}

func TestADuplicateRunsOnceDuringAChangeOfTheRoute(t *testing.T) {
	t.Parallel()
	shared, s := newStore(t), newService(t, nil)
	before := startOn(t, shared, s.URL, oneRoute(github))
	after := startOn(t, shared, s.URL, oneRoute(github+", path: /stripe"))
	before.hookAt("/stripe", "a").is(t, 201, "run 1")
	after.hookAt("/stripe", "a").is(t, 200, "")
	after.hookAt("/stripe", "b").is(t, 201, "run 2")
	before.hookAt("/stripe", "b").is(t, 200, "")
}

// sends signs the body as the sender of the first route does.
func (g *running) sends(body string) answer {
	r, _, err := g.config.Routes[0].Webhook.NewRequest(g.t.Context(), g.url+"/", webhook.Sample{Body: body}, time.Now())
	require.NoError(g.t, err)
	return answerOf(g.client.Do(r))
}

func TestStripeGetsTheDecisionOfTheService(t *testing.T) {
	t.Parallel()
	s := newService(t, func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Stripe-Version", "2025-03-31")
		fmt.Fprint(w, `{"approved":true}`)
	})
	g := start(t, s, oneRoute("webhook: stripe, secret-env: SECRET, inbox: true"))
	for range 2 {
		a := g.sends(`{"id":"evt_1","type":"issuing_authorization.request"}`).is(t, 200, `{"approved":true}`)
		require.Equal(t, "2025-03-31", a.header.Get("Stripe-Version"))
	}
	require.EqualValues(t, 1, s.runs.Load())
	require.Empty(t, g.sends(`{"id":"evt_2","type":"issuing_authorization.created"}`).is(t, 200, "").body)
	g.settled(0, 1, 0)
}

func TestACustomSenderGetsTheBodyThatItNeeds(t *testing.T) {
	t.Parallel()
	shared, s := newStore(t), newService(t, nil)
	for i, c := range [][2]string{{"Hello API Event Received", "text/plain"}, {`{"ok":true}`, "application/json"}} {
		g := startOn(t, shared, s.URL, oneRoute(fmt.Sprintf("webhook: custom, secret-env: S, id: 'body:id', signature-header: S, inbox: true, prefix: p%d, ack-body: '%s'", i, c[0])))
		for range 2 {
			a := g.sends(`{"id":"1"}`).is(t, 200, "")
			require.Equal(t, c[0], a.body)
			require.Contains(t, a.header.Get("Content-Type"), c[1])
		}
	}
}

func TestTheServiceGetsItsCredentialsOnlyWithSignedRequests(t *testing.T) {
	t.Parallel()
	shared, file := newStore(t), filepath.Join(t.TempDir(), "credentials")
	require.NoError(t, os.WriteFile(file, []byte("Bearer hush\n"), 0o600))
	s := newService(t, func(w http.ResponseWriter, r *http.Request) {
		fmt.Fprint(w, "got ", strings.TrimPrefix(cmp.Or(r.Header.Get("X-Key"), "nothing"), "Bearer "))
	})
	route := githubInbox + ", challenge-methods: GET, pass-if: 'header:Ping=*', upstream-header: X-Key, upstream-secret-file: " + file
	g := startOn(t, shared, s.URL, oneRoute(route))
	g.hookAt("/", "a", "X-Key: the sender's").is(t, 200, "")
	g.settled(0, 1, 0)
	require.Equal(t, []string{"Bearer hush"}, s.last.Load().Header["X-Key"])
	entry, event := g.entry()
	require.Equal(t, []any{inbox.Delivered, "got [hidden]", ""}, []any{entry.State, entry.Attempts[0].Answer, event.Header.Get("X-Key")})
	g.hookAt("/", "b", "Ping: 1").is(t, 200, "got hush")
	g.do("GET /", "").is(t, 200, "got nothing")
	require.NotContains(t, g.out.String(), "hush")
	startOn(t, shared, s.URL, oneRoute(route+", inbox: false")).hookAt("/", "c").is(t, 200, "got hush")
}

func (g *running) resume(route string) {
	g.t.Helper()
	require.NoError(g.t, g.inboxes.SetPaused(g.t.Context(), route, false))
}
