package delivery_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/hapaxkv/hapax/internal/app/inbox"
	"github.com/hapaxkv/hapax/internal/app/routing/registry"
	"github.com/hapaxkv/hapax/internal/testkit/testserver"
)

func TestEventsFollowTheirURLToANewRoute(t *testing.T) {
	withFleet(t, func(f *fleet) {
		g := f.start(hooks("/"))
		g.event("/gh", "delivered")
		f.setPaused(true, "/")
		g.event("/gh", "waiting")
		g.event("/gone", "homeless")
		g = f.restart(g, hooks("/gh"))
		f.setPaused(false, "/", "/gh")
		g.event("/gh", "delivered")
		g.event("/gh", "waiting")
		f.ranOnce("delivered", "waiting")
		require.Equal(f, []string{"/", "/gh"}, f.service.headers(routeHeader))
		f.holds("/", states{waiting: 1, delivered: 2})
		f.holds("/gh", states{delivered: 2})
		require.NotEmpty(f, f.lines("sender_id=homeless outcome=blocked .*hapax inbox move"))
	})
}

func TestARouteKeepsTheEventsThatNoOtherInherits(t *testing.T) {
	withFleet(t, func(f *fleet) {
		g := f.start(hooks("/"))
		f.setPaused(true, "/")
		g.event("/a", "a", "Customer: 1")
		g.event("/b", "b", "Customer: 1")
		g.event("/passes", "c", "Customer: 1")
		f.restart(g, hooks("/"), hooks("/a"), "path: /passes, pass: true", "confirm-change: change-efa8b2b7")
		f.setPaused(false, "/")
		f.ranOnce("a", "b", "c")
		require.Equal(f, []string{"/a", "/", "/"}, f.service.headers(routeHeader))
	})
}

// withEarlierInbox stores events in the paused inbox /, and then gives the URL /gh to a new route that is not paused.
func (f *fleet) withEarlierInbox(store func(*gateway)) *gateway {
	g := f.start(hooks("/"))
	f.setPaused(true, "/")
	store(g)
	g = f.restart(g, hooks("/"), hooks("/gh, retry-for: 1s"))
	f.setPaused(false, "/gh")
	return g
}

func TestAnEventWaitsForThoseOfItsOrderInAnEarlierInbox(t *testing.T) {
	withFleet(t, func(f *fleet) {
		g := f.withEarlierInbox(func(g *gateway) {
			g.event("/gh", "no order")
			g.event("/other", "another route's", "Customer: 2")
			g.event("/gh", "first", "Customer: 1")
			g.event("/gh", "second", "Customer: 1")
		})
		g.event("/gh", "third", "Customer: 1")
		g.event("/gh", "another order", "Customer: 2")
		g.event("/gh", "no order either")
		f.wait(5 * time.Second)
		f.got("another order", "no order either")

		f.setPaused(false, "/")
		f.wait(2 * time.Second)
		var ordered []string
		for _, r := range f.service.all() {
			if r.Header.Get("Customer") == "1" {
				ordered = append(ordered, r.body)
			}
		}
		require.Equal(f, []string{"first", "second", "third"}, ordered)
	})
}

func TestTheOrderHoldsWhileBothInboxesGetEvents(t *testing.T) {
	withFleet(t, func(f *fleet) {
		old := f.start(hooks("/"))
		next := f.start(hooks("/gh"))
		next.event("/gh", "1", "Customer: 1")
		f.wait(2 * time.Second)
		f.setPaused(true, "/", "/gh")
		next.event("/gh", "2", "Customer: 1")
		old.event("/gh", "3", "Customer: 1")
		next.event("/gh", "4", "Customer: 1")
		f.setPaused(false, "/gh")
		f.ranOnce("1", "2")
		f.setPaused(false, "/")
		f.wait(2 * time.Second)
		f.got("1", "2", "3", "4")
	})
}

func TestTheOrderHoldsWhileTheEarlierInboxCannotBeRead(t *testing.T) {
	forEach(t, map[string]string{"its list": "List /", "its event": "Get /"}, func(f *fleet, calls string) {
		g := f.withEarlierInbox(func(g *gateway) { g.event("/gh", "first", "Customer: 1") })
		g.inject(calls, failWith(errNoAnswer))
		g.event("/gh", "second", "Customer: 1")
		f.wait(5 * time.Second)
		f.got()
		g.heal()
		f.setPaused(false, "/")
		f.wait(2 * time.Second)
		f.got("first", "second")
	})
}

func TestAnEventThatCannotBeDeliveredHoldsBackNoneInALaterInbox(t *testing.T) {
	forEach(t, map[string]func(*fleet, *gateway, inbox.Ref){
		"it is dropped":       func(f *fleet, _ *gateway, e inbox.Ref) { f.apply(inbox.Drop, e) },
		"it is a dead letter": func(f *fleet, _ *gateway, e inbox.Ref) { f.beginMove(e) },
		"it is damaged":       func(_ *fleet, g *gateway, _ inbox.Ref) { g.inject("Get /", failWith(inbox.ErrMalformed)) },
		"its body is lost":    func(f *fleet, _ *gateway, _ inbox.Ref) { f.loseBodies("/") },
	}, func(f *fleet, end func(*fleet, *gateway, inbox.Ref)) {
		var first inbox.Ref
		g := f.withEarlierInbox(func(g *gateway) { first = g.event("/gh", "first", "Customer: 1") })
		g.event("/gh", "other", "Customer: 2") // the gateway has read the list now
		end(f, g, first)
		g.event("/gh", "second", "Customer: 1")
		f.got("other", "second")
	})
}

func TestAPauseFollowsItsURLsOnce(t *testing.T) {
	withFleet(t, func(f *fleet) {
		g, _ := f.withWaitingEvent()
		g = f.restart(g, besideBilling("/hooks/gh")...)
		g.event("/hooks/gh", "new")
		f.ranOnce()
		f.logged(1, "The inbox is paused, because .* route=/hooks/gh from=/hooks")

		f.setPaused(false, "/hooks/gh")
		f.wait(20 * time.Second)
		f.restart(g, besideBilling("/hooks/gh")...).event("/hooks/gh", "resumed")
		f.ranOnce("new", "resumed")
	})
}

func TestAnInboxWaitsUntilItKnowsWhetherItInheritsAPause(t *testing.T) {
	forEach(t, map[string]string{"no heartbeat": "Heartbeat", "no status": "Routes", "no pause": "SetPaused"}, func(f *fleet, calls string) {
		old, _ := f.withWaitingEvent()
		old.stop()
		g := f.newGateway()
		g.inject(calls, failWith(errNoAnswer))
		g.start(besideBilling("/hooks/gh")...).event("/hooks/gh", "new")
		f.ranOnce()
		g.heal()
		f.wait(20 * time.Second)
		f.got()
		f.setPaused(false, "/hooks/gh")
		f.ranOnce("new")
	})
}

func TestThePauseOfATenantThatLeavesStopsNoOther(t *testing.T) {
	withFleet(t, func(f *fleet) {
		g := f.start(hooks("/"), hooks("/acme"))
		f.setPaused(true, "/acme")
		g.reload(hooks("/"))
		g.event("/other", "e")
		f.ranOnce("e")
		f.logged(1, "that pause does not hold their new events.* from=/acme")
	})
}

func TestAPauseStaysAwayFromOtherURLs(t *testing.T) {
	withFleet(t, func(f *fleet) {
		g := f.start(hooks("/hooks"))
		f.start(hooks("/")).stop() // through this canary, /hooks becomes an earlier route of every path
		f.setPaused(true, "/hooks")
		g.reload(besideBilling("/hooks")...)
		g.event("/billing", "e")
		f.ranOnce("e")
	})
}

func TestAPauseSurvivesACrashDuringItsHandover(t *testing.T) {
	forEach(t, map[string]string{"the same path": "/hooks/gh", "yet another": "/hooks/gh/v2"}, func(f *fleet, path string) {
		g, _ := f.withWaitingEvent()
		g.stop()
		f.newGateway().join(besideBilling("/hooks/gh")...)
		f.start(besideBilling(path)...).event(path, "new")
		f.ranOnce()
	})
}

// loseBodies leaves an inbox as if the bodies of its events had expired.
func (f *fleet) loseBodies(route string) {
	for _, key := range f.rdb.Keys(f.Context(), "hapax-inbox:{"+route+"}*").Val() {
		if f.rdb.Type(f.Context(), key).Val() == "string" {
			testserver.Delete(f, f.rdb, key)
		}
	}
}

func TestAHandoverNeedsOnlyTheGroupsOfItsInboxes(t *testing.T) {
	withFleet(t, func(f *fleet) {
		f.start(hooks("/hooks"), hooks("/far")).stop()
		g := f.newGateway()
		g.inject(farGroup, failWith(errNoAnswer))
		g.start(hooks("/hooks/gh"), hooks("/far")).event("/hooks/gh", "e")
		f.ranOnce("e")
	})
}

func TestAnEarlierInboxIsLeftToTheGatewaysThatHaveItsRoute(t *testing.T) {
	withFleet(t, func(f *fleet) {
		g := f.start(hooks("/"))
		g.event("/gh", "a")
		f.restart(g, hooks("/gh"))
		rolledBack := f.start(hooks("/, retry-for: 1s"))
		f.wait(registry.RenewEvery)
		rolledBack.inject("Exchange", failWith(errNoAnswer))
		e := rolledBack.event("/other", "b")
		f.ranOnce("a")
		entry, _ := f.entry(e)
		require.Zero(f, entry.Failures, "the gateway that lacks its URL has taken it")
		rolledBack.heal()
		f.ranOnce("a", "b")
	})
}

func TestAReplayInAnEarlierInboxBlocksNoneOfItsOrder(t *testing.T) {
	withFleet(t, func(f *fleet) {
		g := f.start(hooks("/"))
		first := g.event("/gh", "first", "Customer: 1")
		f.setPaused(true, "/")
		g.event("/gh", "second", "Customer: 1")
		f.apply(inbox.Retry, first) // it goes behind the second, although it is older
		f.restart(g, hooks("/gh"))
		f.setPaused(false, "/")
		f.wait(2 * time.Second)
		f.got("first", "second", "first")
	})
}
