package delivery_test

import (
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/hapaxkv/hapax/internal/app/gateway/delivery"
	"github.com/hapaxkv/hapax/internal/app/inbox"
	"github.com/hapaxkv/hapax/internal/clientkit/operation"
)

const day = 24 * time.Hour

// payments is a route without webhooks.
const payments = "path: /pay, scope: shared, service: shop"

func TestOnlyAnUnfitStoreStopsTheStart(t *testing.T) {
	withFleet(t, func(f *fleet) {
		g := f.newGateway()
		set := g.join(hooks("/"), inboxOff(hooks("/off"))).set
		g.inject(everything, failWith(inbox.ErrUnfit))
		require.ErrorIs(f, set.Open(), inbox.ErrUnfit)
		g.inject(everything, hang)
		began := time.Now()
		require.NoError(f, set.Open())
		require.Equal(f, operation.DefaultTimeout, time.Since(began), "it waits for a silent store only once")
	})
}

func TestAnInboxThatIsOffDeliversWhatItStillHas(t *testing.T) {
	forEach(t, map[string]string{"at once": "", "after an outage": "Routes", "when it knows whose they are": "Values"}, func(f *fleet, calls string) {
		old := f.start(hooks("/"))
		f.setPaused(true, "/")
		old.events("e")
		old.stop()
		f.setPaused(false, "/")
		g := f.newGateway()
		next := g.join(inboxOff(hooks("/")))
		if calls != "" {
			g.inject(calls, failWith(errNoAnswer))
		}
		g.run(next)
		if calls != "" {
			f.ranOnce()
			g.heal()
			f.wait(delivery.WatchInterval)
		}
		f.got("e")
		f.wait(2 * inbox.UnattendedAfter)
		require.False(f, f.status("/").Unattended)
	})
}

func TestAnInboxThatIsOffLeavesTheEventsOfAnotherService(t *testing.T) {
	withFleet(t, func(f *fleet) {
		staging := f.newGateway()
		next := staging.join(inboxOff(hooks("/, service: staging"))) // its view lacks production
		production := f.start(hooks("/, service: production"))
		production.inject("Exchange", failWith(errNoAnswer))
		production.events("e")
		staging.run(next)
		f.ranOnce()
		require.Zero(f, staging.Running())
	})
}

func TestAGatewayWithoutInboxesLeavesTheStoreAlone(t *testing.T) {
	forEach(t, map[string]string{"it may look": "~* +@all", "it may not": "~httpidem:* +dedup +ping +info"}, func(f *fleet, rules string) {
		f.useUser(rules)
		g := f.start(payments, inboxOff(hooks("/hooks")))
		var looks atomic.Int64
		g.inject("Routes", count(&looks))
		f.wait(time.Minute)
		require.Zero(f, looks.Load()+g.Running())
		f.logged(0, alarm)
	})
}

func TestAnInboxWorksOnceItsUserHasGotAMissingPermission(t *testing.T) {
	withFleet(t, func(f *fleet) {
		g := f.newGateway()
		g.inject("Routes", failWith(replyError("NOPERM this user may not read the routes")))
		g.start(hooks("/")).heal()
		f.addUnannounced(g.eventFor("/", "e"))
		f.ranOnce("e")
	})
}

func TestDeliveredEventsAreForgottenAfterTheirRetention(t *testing.T) {
	withFleet(t, func(f *fleet) {
		g := f.start(hooks("/, retention: 1m, max-wait: 30s"))
		g.events("delivered")
		f.wait(50 * time.Second)
		f.holds("/", states{delivered: 1})
		f.setPaused(true, "/")
		g.events("waiting")
		f.wait(30 * time.Second)
		f.holds("/", states{waiting: 1})
		f.logged(0, alarm)
	})
}

func TestTheEventsOfARemovedRouteAreNamedOnce(t *testing.T) {
	withFleet(t, func(f *fleet) {
		const warning = "undelivered events of a route that this gateway lacks"
		canary := f.start(payments, hooks("/hooks, service: shop"))
		f.setPaused(true, "/hooks")
		canary.event("/hooks", "e")
		stable := f.start(payments)
		f.wait(delivery.WatchInterval)
		f.logged(0, alarm)

		canary.stop()
		f.wait(inbox.UnattendedAfter + delivery.WatchInterval)
		f.logged(1, warning)
		stable.reload(payments)
		f.start("scope: shared, service: billing, prefix: 'billing:'")
		f.logged(1, warning) // neither a reload nor another service repeats it
	})
}

func TestAnUndeliveredEventDoesNotExpire(t *testing.T) {
	forEach(t, map[string]string{"its route is paused": hooks("/hooks, service: shop"), "its route is gone": payments}, func(f *fleet, route string) {
		g := f.start(hooks("/hooks, service: shop"))
		f.setPaused(true, "/hooks")
		g.event("/hooks", "e")
		g.stop()
		for range 6 { // the days between pass without gateways, whose polls would take too long
			f.wait(10 * day)
			f.start(route).stop()
		}
		f.setPaused(false, "/hooks")
		f.start(hooks("/hooks, service: shop"))
		f.got("e")
	})
}

func TestLostBodiesAreReported(t *testing.T) {
	withFleet(t, func(f *fleet) {
		route := hooks("/, retry-for: 1s")
		g := f.start(route)
		f.setPaused(true, "/")
		g.events("lost")
		g.stop()
		f.wait(40 * day)
		g = f.start(route)
		require.EqualValues(f, 1, g.lostEvents.Load())
		f.logged(1, "level=ERROR .*have lost their bodies")

		g.events("whole")
		f.setPaused(false, "/")
		f.ranOnce("whole")
		f.holds("/", states{delivered: 1, dead: 1})
		require.NotEmpty(f, f.lines("outcome=blocked .*"+inbox.ErrNoBody.Error()))
		f.restart(g, route)
		f.logged(1, "The inbox has dead letters")
	})
}

func TestAFailingWatchWarnsOnce(t *testing.T) {
	forEach(t, map[string][2]string{
		"the heartbeat": {"Heartbeat", "Cannot look after the inboxes"},
		"tidying":       {"Tidy", "Cannot tidy the inbox"},
	}, func(f *fleet, c [2]string) {
		f.start(hooks("/")).stop()
		g := f.newGateway()
		g.inject(c[0], failWith(errNoAnswer))
		g.start(hooks("/")).events("e")
		f.wait(2 * delivery.WatchInterval)
		f.got("e")
		f.logged(1, c[1])
	})
}
