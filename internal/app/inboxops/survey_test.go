package inboxops

import (
	"context"
	"encoding/json"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/hapaxkv/hapax/internal/app/inbox"
	"github.com/hapaxkv/hapax/internal/app/inbox/intakelog"
	"github.com/hapaxkv/hapax/internal/app/routing"
	"github.com/hapaxkv/hapax/internal/app/store"
	"github.com/hapaxkv/hapax/internal/app/store/storetest"
	"github.com/hapaxkv/hapax/internal/app/webhook"
)

// oneValue is a store with one key, for one writer.
type oneValue struct {
	store.Values
	value []byte
}

func (v *oneValue) Get(context.Context, string) ([]byte, error) { return v.value, nil }

// holdRefusal dates the refusal before any event of the test. The paced clock of the store falls behind ours under load.
func (v *oneValue) holdRefusal(t *testing.T, status int, reason, path string) {
	at := time.Now().Add(-refusalsCountFor / 2)
	var err error
	v.value, err = json.Marshal(intakelog.Log{Refused: 1, Refusals: []intakelog.Refusal{{Status: status, Reason: reason, Count: 1, First: at, Last: at, Path: path}}})
	require.NoError(t, err)
}

func TestARouteIsGreenOnlyWhileNothingNeedsAPerson(t *testing.T) {
	other, _ := open(t)
	b, values := storetest.Open(t, other.Store), &oneValue{}
	is := func(condition string) Route {
		t.Helper()
		routes, err := NewSurveyor(b.Store, values).Survey(t.Context(), b.Route+"/{tenant}")
		require.NoError(t, err)
		require.Equal(t, condition, routes[0].Condition())
		return routes[0]
	}
	waits := func() map[string]string {
		found, _, err := List(t.Context(), b.Store, Selection{Route: b.Route}, 0, nil)
		require.NoError(t, err)
		codes := map[string]string{}
		for _, e := range found {
			codes[e.ID] = e.Wait().Code
		}
		return codes
	}
	values.holdRefusal(t, 405, "a wrong method", "/hooks")
	is(Delivering)
	values.holdRefusal(t, 401, "it fits no secret", "/hooks")
	is(Refusing)
	b.Put("a:x", "b:x", "c")
	is(Delivering)

	w := b.Worker("w")
	w.Take()
	w.Report("a:x", inbox.Waiting, time.Hour).Report("c", inbox.Dead, 0).Take()
	f := is(Failing).Failures
	require.Equal(t, []any{1, "/hooks", "invoice paid", 1, 1, "the answer"}, []any{len(f), f[0].ShortURL, f[0].Type, f[0].Waiting, f[0].Dead, f[0].Detail})

	b.Put("blocked")
	w.Take()
	w.Report("blocked", inbox.Waiting, time.Hour).Reports[0].Progress.Problem = "the outcome is unknown"
	w.Take()
	require.Equal(t, "1 event cannot be sent. Because of order-by, 1 later event must wait too.", is(Blocked).Explanation())

	b.Put("hangs")
	w.Number = time.Now().Add(-time.Hour).UnixMicro()
	w.Take()
	b.Put("new")
	is(Hanging)
	require.Equal(t, map[string]string{"a:x": "retry", "b:x": "order", "c": "", "blocked": "blocked", "hangs": "answer", "new": "place"}, waits())
	require.Contains(t, plan(b, inbox.Retry, Selection{Names: []string{"evt b:x"}}).Consequences()[1], "must still wait for an earlier one")

	unseen, seen := plan(b, inbox.Drop, Selection{Names: []string{"evt new"}}), plan(b, inbox.Drop, Selection{Names: []string{"evt hangs"}})
	require.Equal(t, []string{"new"}, w.Take())
	require.Equal(t, inbox.ErrRunning, unseen.Apply(t.Context(), b.Store, nil).Refused[0].Err)
	require.Contains(t, seen.Consequences()[0], "MAY STILL TAKE EFFECT")
	require.Equal(t, Outcome{Done: 1}, seen.Apply(t.Context(), b.Store, nil))
}

func TestOnlyAnEventOfTheSamePathSettlesASignedRefusal(t *testing.T) {
	other, _ := open(t)
	for _, c := range []struct{ reason, path, want string }{
		{"it fits no secret", "/hooks/acme", Refusing},
		{"it fits no secret", "/", Refusing},
		{"it fits no secret", "/hooks", Delivering},
		{"header:Stripe-Signature " + webhook.ErrUnsigned.Error(), "/wp-login.php", Delivering},
	} {
		b, values := storetest.Open(t, other.Store), &oneValue{}
		values.holdRefusal(t, 401, c.reason, c.path)
		b.Put("for /hooks")
		routes, err := NewSurveyor(b.Store, values).Survey(t.Context(), b.Route)
		require.NoError(t, err)
		require.Equal(t, c.want, routes[0].Condition(), c.path)
	}
}

func TestTheSettingsOfAReplacedRouteDoNotCount(t *testing.T) {
	place := routing.Place{Stores: true, Naming: map[string]string{"prefix": "httpidem:", "path": "/hooks"},
		Earlier: []string{"/"}}
	require.True(t, isReplaced([]routing.Layout{{place}}, "/"))
	require.False(t, isReplaced([]routing.Layout{{place}}, "/hooks"))
	require.False(t, isReplaced(nil, "/"))
}

func TestTheOutageAfterACrashDoesNotHideItsCause(t *testing.T) {
	crash := inbox.Attempt{At: time.Unix(1, 0), Answer: "net/http: Transport failed to read from server: EOF"}
	down := inbox.Attempt{At: time.Unix(2, 0), Answer: "the service has not begun the request: EOF"}
	event := func(url string, attempts ...inbox.Attempt) (e Event) {
		e.URL, e.Attempts = url, attempts
		return e
	}
	f := troublesIn([]Event{event("/crash", crash, down), event("/crash", down), event("/good", down)}).Failures
	require.Contains(t, f[0].Detail, "the service has crashed")
	require.Equal(t, down.Answer, f[1].Detail)
}

func TestPagesJoinTheRoutesAndSkipNothing(t *testing.T) {
	b, _ := open(t)
	storetest.Open(t, b.Store).Put("other")
	b.Put("last")
	for newestFirst, want := range map[bool][]string{false: {"dead", "delivered", "waiting", "other", "last"}, true: {"last", "other", "waiting", "delivered", "dead"}} {
		var got []string
		for s, more := (Selection{NewestFirst: newestFirst}), true; more && len(got) < 10; {
			page, hasMore, err := List(t.Context(), b.Store, s, 2, nil)
			require.NoError(t, err)
			got, more, s.After = append(got, idsOf(page)...), hasMore, page[len(page)-1].Cursor()
		}
		require.Equal(t, want, got)
	}
	require.Equal(t, []string{`No event has the URL "/hook". Events have "/hooks".`},
		WhyNone(t.Context(), b.Store, Selection{URLs: []string{"/hook"}, Types: []string{"invoice paid"}}))
}
