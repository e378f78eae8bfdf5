package delivery_test

import (
	"context"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/hapaxkv/hapax/internal/app/gateway/attempt"
	"github.com/hapaxkv/hapax/internal/app/gateway/delivery"
	"github.com/hapaxkv/hapax/internal/app/inbox"
	"github.com/hapaxkv/hapax/internal/app/ops"
	"github.com/hapaxkv/hapax/internal/app/webhook"
	"github.com/hapaxkv/hapax/internal/clientkit/digest"
	"github.com/hapaxkv/hapax/internal/clientkit/httpop"
	"github.com/hapaxkv/hapax/internal/clientkit/operation"
	"github.com/hapaxkv/hapax/internal/clientkit/stored"
)

func TestAnEventIsDeliveredAtOnceAndOnlyOnce(t *testing.T) {
	forEach(t, modes, func(f *fleet, mode string) {
		g := f.start(hooks("/, " + mode))
		e := g.event("/shop?order=1", "e", "X-Own: kept", delivery.AttemptHeader+": 7")
		f.got("e")
		r := f.service.all()[0]
		require.Equal(f, []string{"/shop?order=1", "kept", e.ID, "1", "2026-02-01T00:00:00.001Z"}, []string{
			r.RequestURI, r.Header.Get("X-Own"), r.Header.Get(attempt.OperationHeader), r.Header.Get(delivery.AttemptHeader), r.Header.Get(delivery.ReceivedHeader),
		})

		g.event("/shop?order=1", "e")
		f.apply(inbox.Drop, e) // now only the operation knows the event
		g.event("/shop?order=1", "e")
		f.ranOnce("e")
		f.holds("/", states{delivered: 1})
		f.logged(1, "level=INFO msg=delivery .*sender_id=e outcome=accepted attempt=1 status=200")
		f.logged(1, "level=INFO msg=delivery .*sender_id=e outcome=duplicate")
		f.logged(0, alarm)
	})
}

func TestAFailedDeliveryIsRetriedUntilTheServiceAcceptsIt(t *testing.T) {
	withFleet(t, func(f *fleet) {
		f.service.answer(http.StatusInternalServerError, "card 4242 is hidden")
		e := f.start(hooks("/")).event("/pay?token=hidden", "e")
		f.wait(900 * time.Millisecond)
		f.got("e")
		f.wait(400 * time.Millisecond)
		f.got("e", "e")
		f.service.answer(http.StatusNoContent, "")
		f.wait(time.Minute)
		require.Equal(f, []string{"1", "2", "3"}, f.service.headers(delivery.AttemptHeader))
		require.Equal(f, []string{e.ID, e.ID, e.ID}, f.service.headers(attempt.OperationHeader))
		entry, _ := f.entry(e)
		require.Equal(f, inbox.Delivered, entry.State)
		require.Equal(f, "card 4242 is hidden", entry.Attempts[0].Answer)
		f.logged(2, `level=WARN .*sender_id=e outcome=failed attempt=\d status=500 .*retry_in_ms=\d+ .*path=/pay `)
		f.logged(0, "hidden")
	})
}

func TestADeadLetterWaitsForTheOperator(t *testing.T) {
	withFleet(t, func(f *fleet) {
		f.service.answer(http.StatusTemporaryRedirect, "moved", "Location: /login")
		e := f.start(hooks("/, retry-for: 5s")).event("/", "e")
		f.wait(4900 * time.Millisecond)
		f.holds("/", states{waiting: 1})
		f.wait(200 * time.Millisecond)
		f.holds("/", states{dead: 1})
		f.logged(1, `level=ERROR msg="The event is a dead letter.* event=`+e.ID)
		entry, _ := f.entry(e)
		require.Equal(f, "Location: /login\nmoved", entry.Attempts[0].Answer)

		f.service.answer(http.StatusCreated, "ok", "Location: /orders/1")
		f.wait(time.Minute)
		require.Len(f, f.service.all(), entry.Count, "no redirect is followed, and no dead letter is sent")
		f.apply(inbox.Retry, e)
		f.wait(time.Second)
		f.holds("/", states{delivered: 1})
		entry, _ = f.entry(e)
		require.Equal(f, "ok", entry.Attempts[entry.Count-1].Answer)
	})
}

func TestAReplayIsANewOperation(t *testing.T) {
	withFleet(t, func(f *fleet) {
		e := f.start(hooks("/")).event("/", "e")
		f.apply(inbox.Retry, e)
		f.ranOnce("e", "e")
		ids := f.service.headers(attempt.OperationHeader)
		require.NotEqual(f, ids[0], ids[1])
	})
}

func TestAnEventThatAnEarlierReleaseHasRunIsADuplicateUntilItIsReplayed(t *testing.T) {
	withFleet(t, func(f *fleet) {
		g := f.start(hooks("/"))
		rt, e := g.eventFor("/", "e")
		claim := g.claimOf(rt, e)
		claim.ID, claim.Older = claim.Older.ID, httpop.Older{}
		op, _ := claim.Begin()
		_, err := op.End(operation.Finished, (&stored.Response{Status: http.StatusOK}).Encode())
		require.NoError(f, err)

		ref := g.add(rt, e)
		f.ranOnce()
		f.apply(inbox.Retry, ref)
		f.ranOnce("e")
	})
}

func TestTheInboxObeysRetryAfter(t *testing.T) {
	type header struct {
		value string
		quiet time.Duration
	}
	forEach(t, map[string]header{
		"seconds":  {"20", 19 * time.Second},
		"a date":   {"Sun, 01 Feb 2026 00:00:20 GMT", 19 * time.Second},
		"negative": {"-5", 0},
		"no time":  {"soon", 0},
	}, func(f *fleet, c header) {
		f.service.answer(http.StatusTooManyRequests, "", "Retry-After: "+c.value)
		f.start(hooks("/")).events("e")
		f.service.answer(http.StatusOK, "")
		f.wait(c.quiet)
		f.got("e")
		f.ranOnce("e", "e")
	})
}

func TestTheLogSaysThatARetryMayComeEarlier(t *testing.T) {
	withFleet(t, func(f *fleet) {
		f.service.answer(http.StatusInternalServerError, "")
		f.start(hooks("/")).events("e")
		f.wait(time.Minute)
		require.Greater(f, len(f.service.all()), 8, "the backoff alone allows six attempts")
		f.logged(1, `attempt=8 .*retry_in_ms=\d+ may_retry_earlier=true`)
		f.logged(0, "attempt=1 .*may_retry_earlier")
	})
}

func TestAFailedEventHoldsBackOnlyThoseOfItsOrder(t *testing.T) {
	withFleet(t, func(f *fleet) {
		g := f.start(hooks("/"))
		f.service.answer(http.StatusInternalServerError, "")
		g.event("/", "first", "Customer: 1")
		f.service.answer(http.StatusOK, "")
		g.event("/", "second", "Customer: 1")
		g.event("/", "other", "Customer: 2")
		f.got("first", "other")
		f.wait(2 * time.Second)
		f.got("first", "other", "first", "second")
	})
}

func TestABacklogWaitsForItsServiceInOrder(t *testing.T) {
	forEach(t, modes, func(f *fleet, mode string) {
		restart, route := f.stopService(), hooks("/, retry-for: 1s, "+mode)
		g, names := f.start(route), strings.Split("abcde", "")
		for _, name := range names {
			g.event("/", name, "Customer: 1")
		}
		f.wait(20 * time.Second)
		f.holds("/", states{waiting: len(names)})
		g.reload(route)
		require.True(f, g.find("/").Down())

		restart()
		f.wait(5 * time.Second)
		f.got(names...)
		require.False(f, g.find("/").Down())
		f.logged(1, "The service is down")
		f.logged(1, "The service is back")
		require.NotEmpty(f, f.lines(`outcome=unreachable .*reason=".*dial unix`))
	})
}

func TestADeliveryHoldsNoClaimWhileItsServiceIsUnreachable(t *testing.T) {
	withFleet(t, func(f *fleet) {
		f.stopService()
		g := f.start(hooks("/, mode: hold"))
		g.inject("Claim", failWith(operation.ErrBroken))
		g.events("e")
		f.wait(5 * time.Second)
		f.logged(1, "outcome=unreachable attempt=3")
		f.logged(0, "outcome=blocked")
	})
}

func TestABrokenConnectionCountsAsAFailure(t *testing.T) {
	withFleet(t, func(f *fleet) {
		f.service.handle(func(http.ResponseWriter, *http.Request) { panic(http.ErrAbortHandler) })
		g := f.start(hooks("/, retry-for: 3s"))
		g.events("e")
		require.False(f, g.find("/").Down())
		f.wait(4 * time.Second)
		f.holds("/", states{dead: 1})
	})
}

func TestAnUnknownOutcomeIsNotDeliveredAgainUntilItIsResolved(t *testing.T) {
	withFleet(t, func(f *fleet) {
		g := f.start(hooks("/, mode: hold"))
		f.service.answer(http.StatusOK, "", attempt.OutcomeHeader+": unknown")
		e := g.event("/", "e")
		f.service.answer(http.StatusOK, "")
		f.wait(5 * time.Second)
		g.events("other")
		f.got("e", "other")
		entry, _ := f.entry(e)
		require.Contains(f, entry.Problem, "Resolve it with hapax ops")

		stuck, err := ops.List(f.Context(), f.store.Operations(), ops.Filter{}, nil)
		require.NoError(f, err)
		require.NoError(f, ops.Resolve(f.Context(), f.store.Operations(), stuck[0].Key, stuck[0].Version, ops.Decision{}))
		f.wait(10 * time.Second)
		f.got("e", "other", "e")
		f.holds("/", states{delivered: 2})
	})
}

func (g *gateway) claimOf(rt *route, e *inbox.Event) *httpop.Claim {
	r, err := http.NewRequestWithContext(g.f.Context(), e.Method, "http://"+e.Host+e.URI, nil)
	require.NoError(g.f, err)
	return new(rt.ClaimOf(r, &webhook.Event{Key: e.Key, OlderKey: e.OlderKey, Target: e.Target}))
}

// begin claims the operation of an event, as a gateway without an inbox does.
func (g *gateway) begin(rt *route, e *inbox.Event) *operation.Operation {
	op, _ := g.claimOf(rt, e).Begin()
	require.Equal(g.f, operation.Run, op.Outcome)
	return op
}

func TestAnEventWaitsForAnotherAttemptWithItsOperation(t *testing.T) {
	for ending, want := range map[operation.Ending][]string{operation.Finished: {"other"}, operation.NothingDone: {"other", "e"}} {
		t.Run(string(ending), func(t *testing.T) {
			withFleet(t, func(f *fleet) {
				g := f.start(hooks("/, retry-for: 1s, concurrency: 1, wait: 20s"))
				rt, e := g.eventFor("/", "e")
				op := g.begin(rt, e)
				g.add(rt, e)
				g.events("other")
				f.wait(5 * time.Second)
				f.got("other")
				_, err := op.End(ending, (&stored.Response{Status: http.StatusOK}).Encode())
				require.NoError(f, err)
				f.ranOnce(want...)
				f.holds("/", states{delivered: 2})
				f.logged(0, alarm)
			})
		})
	}
}

func TestADamagedEventBecomesADeadLetterAndDelaysNoOther(t *testing.T) {
	withResult := func(result string) func(*gateway, *route, *inbox.Event) {
		return func(g *gateway, rt *route, e *inbox.Event) {
			op := g.begin(rt, e)
			_, err := op.End(operation.Finished, []byte(result))
			require.NoError(g.f, err)
		}
	}
	forEach(t, map[string]func(*gateway, *route, *inbox.Event){
		"its URL is malformed":         func(_ *gateway, _ *route, e *inbox.Event) { e.URI = "%" },
		"it is of another sender":      func(_ *gateway, _ *route, e *inbox.Event) { e.Secret = "9" + e.Secret },
		"its result is malformed":      withResult("no response"),
		"its result is in a new store": withResult(stored.MovedMark),
		"its key has another request": func(g *gateway, rt *route, e *inbox.Event) {
			claim := g.claimOf(rt, e)
			claim.Fingerprint = strings.Repeat("0", len(claim.Fingerprint))
			op, _ := claim.Begin()
			_, err := op.End(operation.Finished, nil)
			require.NoError(g.f, err)
		},
		"its key has no record": func(g *gateway, _ *route, e *inbox.Event) {
			require.NoError(g.f, g.f.rdb.Set(g.f.Context(), digest.RecordKey(digest.DefaultPrefix, e.ID), "no record", 0).Err())
		},
		"its record is unreadable": func(g *gateway, _ *route, _ *inbox.Event) {
			g.inject("Claim damaged", failWith(replyError("UNREADABLE a result file is damaged")))
		},
		"it causes a panic": func(g *gateway, _ *route, _ *inbox.Event) {
			g.inject("Claim damaged", func(context.Context) error { panic("a bug") })
		},
	}, func(f *fleet, damage func(*gateway, *route, *inbox.Event)) {
		g := f.start(hooks("/, retry-for: 2s"))
		rt, e := g.eventFor("/", "damaged")
		damage(g, rt, e)
		damaged := g.add(rt, e)
		g.events("other")
		f.got("other")
		f.wait(20 * time.Second)
		f.got("other")
		f.holds("/", states{delivered: 1, dead: 1})
		entry, _ := f.entry(damaged)
		require.NotEmpty(f, entry.Problem)
	})
}

func TestAnEventThatWasFoundForgedIsNeverSent(t *testing.T) {
	withFleet(t, func(f *fleet) {
		g := f.start(hooks("/"))
		g.inject("Exchange", failWith(errNoAnswer))
		e := g.event("/", "e")
		turn := inbox.Turn{Worker: "other", Number: 1, Lease: time.Second, Running: 1}
		_, err := f.store.Inbox().Exchange(f.Context(), "/", turn)
		require.NoError(f, err)
		turn.Number, turn.Running = 2, 0
		turn.Reports = []inbox.Report{{ID: e.ID, Turn: 1, State: inbox.Waiting, Progress: inbox.Progress{Problem: webhook.ErrForged.Error()}}}
		_, err = f.store.Inbox().Exchange(f.Context(), "/", turn)
		require.NoError(f, err)
		g.heal()
		f.ranOnce()
		require.NotEmpty(f, f.lines("outcome=blocked .*probably forged"))
	})
}

func TestAStoreThatGrantsNoClaimUsesUpNoneOfRetryFor(t *testing.T) {
	forEach(t, map[string]fault{
		"it is silent":              hang,
		"it is full":                full,
		"the gateway has no memory": failWith(operation.Marked{Mark: operation.ErrRefused, Err: attempt.ErrManyReplies}),
	}, func(f *fleet, refusal fault) {
		g := f.start(hooks("/, retry-for: 1s"))
		g.inject("Claim", refusal)
		g.events("e")
		f.wait(20 * time.Second)
		f.got()
		g.heal()
		f.wait(10 * time.Second)
		f.got("e")
		require.Equal(f, []string{"1"}, f.service.headers(delivery.AttemptHeader))
	})
}
