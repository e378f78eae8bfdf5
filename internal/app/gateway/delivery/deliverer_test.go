package delivery_test

import (
	"context"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/hapaxkv/hapax/internal/app/gateway/delivery"
	"github.com/hapaxkv/hapax/internal/app/inbox"
)

// count is a fault that only counts.
func count(calls *atomic.Int64) fault {
	return func(context.Context) error {
		calls.Add(1)
		return nil
	}
}

func delayBy(d time.Duration) fault {
	return func(context.Context) error {
		time.Sleep(d)
		return nil
	}
}

func TestAFaultOfTheStoreLosesNoEventAndRepeatsNone(t *testing.T) {
	type outage struct {
		calls string
		fault fault
	}
	outages := map[string]outage{}
	for _, calls := range []string{"Exchange", "Deliveries", "Reports", "Claim", "Complete", everything} {
		outages[calls+" fails"], outages[calls+" hangs"] = outage{calls, failWith(errNoAnswer)}, outage{calls, hang}
	}
	forEach(t, outages, func(f *fleet, c outage) {
		g := f.start(hooks("/, retry-for: 1s"))
		g.inject(c.calls, c.fault)
		g.events("a", "b")
		f.wait(10 * time.Second)
		g.heal()
		f.wait(time.Minute)
		f.ranOnce("a", "b")
		f.holds("/", states{delivered: 2})
	})
}

func TestAnOutageIsLoggedOnceAndNewEventsDoNotFloodTheStore(t *testing.T) {
	withFleet(t, func(f *fleet) {
		g := f.start(hooks("/"))
		var turns atomic.Int64
		g.inject("Exchange", func(context.Context) error { return fmt.Errorf("turn %d has failed", turns.Add(1)) })
		g.events("a", "b", "c")
		require.EqualValues(f, 1, turns.Load())
		f.wait(time.Second)
		g.heal()
		f.ranOnce("a", "b", "c")
		f.logged(1, "Deliveries wait for the store")
		f.logged(1, "Deliveries go on")
	})
}

func TestAReportThatTheStoreDefersIsRepeated(t *testing.T) {
	withFleet(t, func(f *fleet) {
		g := f.start(hooks("/"))
		g.inject("Reports", once(failWith(errRowsLocked)))
		e := g.event("/", "e")
		f.ranOnce("e")
		entry, _ := f.entry(e)
		require.Equal(f, []any{inbox.Delivered, 1}, []any{entry.State, entry.Count})
	})
}

func TestASlowDeliveryKeepsItsEvent(t *testing.T) {
	withFleet(t, func(f *fleet) {
		route := hooks("/, lease: 150ms")
		g := f.start(route)
		f.start(route)
		g.slowDown(3 * time.Second)
		g.events("e")
		f.wait(4 * time.Second)
		f.got("e")
		f.logged(1, "msg=delivery")
	})
}

func TestAnEventThatComesAgainWhileItRunsIsNotBegunTwice(t *testing.T) {
	withFleet(t, func(f *fleet) {
		g, other := f.start(hooks("/")), f.start(hooks("/"))
		g.slowDown(10 * time.Second)
		g.events("e")
		g.inject("Exchange", failWith(errNoAnswer))
		f.wait(7 * time.Second)
		other.stop()
		tries := len(f.lines("outcome=in-progress"))
		require.NotZero(f, tries, "the other gateway has taken the event back")
		g.heal()
		f.wait(2 * time.Second)
		f.logged(tries, "outcome=in-progress")
		f.wait(10 * time.Second)
		f.got("e")
		f.holds("/", states{delivered: 1})
	})
}

func TestAnotherGatewayDeliversTheEventsOfOneThatHasCrashed(t *testing.T) {
	forEach(t, map[string]func(*gateway){
		"before the request": func(g *gateway) { g.slowDown(time.Minute) },
		"before the report":  func(g *gateway) { g.inject("Reports", failWith(errNoAnswer)) },
	}, func(f *fleet, stall func(*gateway)) {
		route := hooks("/, lease: 2s")
		g := f.start(route)
		f.start(route)
		stall(g)
		e := g.event("/", "e")
		g.crash()
		f.wait(30 * time.Second)
		f.got("e")
		entry, _ := f.entry(e)
		require.Equal(f, []any{inbox.Delivered, inbox.CutOff}, []any{entry.State, entry.Attempts[0].Answer})
	})
}

func TestAGatewayThatWasFrozenAsksWhetherItsEventStillWaits(t *testing.T) {
	type change struct {
		make  func(*fleet, *gateway, inbox.Ref)
		sends bool
	}
	forEach(t, map[string]change{
		"it does":        {func(*fleet, *gateway, inbox.Ref) {}, true},
		"it was dropped": {make: func(f *fleet, _ *gateway, e inbox.Ref) { f.apply(inbox.Drop, e) }},
		"it was moved":   {make: func(f *fleet, _ *gateway, e inbox.Ref) { f.beginMove(e) }},
		"the store does not tell": {make: func(_ *fleet, g *gateway, _ inbox.Ref) {
			g.inject("Get", failWith(errNoAnswer))
			g.inject("Exchange", failWith(errNoAnswer))
		}},
	}, func(f *fleet, c change) {
		g := f.start(hooks("/"))
		g.inject("Deliveries", once(delayBy(10*time.Second)))
		e := g.event("/", "e")
		f.wait(9 * time.Second)
		c.make(f, g, e)
		f.wait(3 * time.Second)
		require.Equal(f, c.sends, len(f.service.all()) == 1)
		require.Equal(f, c.sends, f.lines("outcome=stalled") == nil)
	})
}

func TestConcurrencyCountsForAllGatewaysAndNoOtherRoute(t *testing.T) {
	withFleet(t, func(f *fleet) {
		routes := []string{hooks("/, concurrency: 2"), hooks("/other")}
		one, two := f.start(routes...), f.start(routes...)
		one.slowDown(time.Second)
		two.slowDown(time.Second)
		one.events("a", "b", "c")
		two.events("d", "e", "a")
		f.wait(500 * time.Millisecond)
		require.Equal(f, 2, one.underWay()+two.underWay())
		two.event("/other", "f")
		require.Equal(f, 3, one.underWay()+two.underWay())
		f.wait(2 * time.Second)
		f.ranOnce("a", "b", "c", "d", "e", "f")
	})
}

func TestLargeEventsAreLoadedOnlyAsFarAsTheMemoryAllows(t *testing.T) {
	type limit struct{ bodyBytes, budgetBytes, atOnce int }
	forEach(t, map[string]limit{
		"two fit":              {20_000, 100_000, 2},
		"none fits":            {20_000, 1000, 1},
		"small ones need none": {1000, 1000, 4},
	}, func(f *fleet, c limit) {
		g := f.start(hooks("/"))
		g.host.Buffers.SetMax(c.budgetBytes)
		g.slowDown(time.Second)
		f.setPaused(true, "/")
		for _, name := range []string{"a", "b", "c", "d"} {
			g.event("/"+name, strings.Repeat(name, c.bodyBytes))
		}
		f.setPaused(false, "/")
		f.wait(900 * time.Millisecond)
		require.Equal(f, c.atOnce, g.underWay())
		f.wait(4 * time.Second)
		f.holds("/", states{delivered: 4})
		require.Zero(f, g.host.Buffers.UsedBytes()+g.host.Writes.UsedBytes())
	})
}

func TestAGatewayThatHasSeenNoEventAssumesLargeOnes(t *testing.T) {
	withFleet(t, func(f *fleet) {
		g := f.start(hooks("/"))
		f.setPaused(true, "/")
		g.events("a", "b", "c", "d")
		g = f.restart(g, hooks("/"))
		g.host.Buffers.SetMax(4 << 20)
		g.inject("Deliveries", once(delayBy(time.Second)))
		f.setPaused(false, "/")
		f.wait(500 * time.Millisecond)
		f.holds("/", states{waiting: 2, running: 2})
		f.ranOnce("a", "b", "c", "d")
	})
}

func TestEventsWaitWhileTheStoreIsNotTheRightOne(t *testing.T) {
	withFleet(t, func(f *fleet) {
		g := f.start(hooks("/"))
		g.hasOtherStore.Store(true)
		g.events("e")
		f.ranOnce()
		g.hasOtherStore.Store(false)
		f.ranOnce("e")
	})
}

func TestAStopEndsTheDeliveriesThatRunAndBeginsNoOther(t *testing.T) {
	withFleet(t, func(f *fleet) {
		route := hooks("/, concurrency: 1")
		g := f.start(route)
		g.slowDown(time.Second)
		g.events("a", "b")
		g.stop()
		f.got("a")
		f.holds("/", states{waiting: 1, delivered: 1})
		f.start(route)
		f.got("a", "b")
		f.logged(0, alarm)
	})
}

func TestAStopLeavesNoEventWithTheGateway(t *testing.T) {
	type outage struct {
		calls string
		fault error
		want  states
	}
	forEach(t, map[string]outage{
		"a reply was lost":      {"Deliveries", errNoAnswer, states{waiting: 1}},
		"a report was lost":     {"Reports", errNoAnswer, states{delivered: 1}},
		"a report was deferred": {"Reports", errRowsLocked, states{delivered: 1}},
	}, func(f *fleet, c outage) {
		g := f.start(hooks("/"))
		g.inject(c.calls, once(failWith(c.fault)))
		g.events("e")
		f.holds("/", states{running: 1})
		g.stop()
		f.holds("/", c.want)
	})
}

func TestAStopDoesNotWaitLongForASilentStore(t *testing.T) {
	withFleet(t, func(f *fleet) {
		g := f.start(hooks("/"))
		g.inject("Reports", failWith(errNoAnswer))
		g.events("e")
		g.inject("Reports", hang)
		began := time.Now()
		g.stop()
		require.Less(f, time.Since(began), g.config.StopTimeout)
	})
}

func TestADeliveryThatAStopCutsOffUsesUpNoneOfRetryFor(t *testing.T) {
	withFleet(t, func(f *fleet) {
		route := hooks("/, retry-for: 1s")
		g := f.start(route)
		g.slowDown(time.Minute)
		g.events("e")
		f.wait(2 * time.Second)
		g.beginStop()
		g.abort()
		f.restart(g, route)
		f.got("e")
		f.logged(1, "outcome=stalled")
	})
}

func TestAReloadLetsADeliveryEnd(t *testing.T) {
	withFleet(t, func(f *fleet) {
		g := f.start(hooks("/, concurrency: 1"))
		g.slowDown(time.Second)
		g.events("a", "b")
		g.reload(hooks("/, concurrency: 2"))
		require.Equal(f, 2, g.underWay())
		f.ranOnce("a", "b")
		require.Equal(f, []string{"1", "1"}, f.service.headers(delivery.AttemptHeader))
		require.EqualValues(f, 1, g.Running())
	})
}

func TestAnErasedEventStillStopsItsDuplicates(t *testing.T) {
	withFleet(t, func(f *fleet) {
		g := f.start(hooks("/, keep-delivered: false"))
		entry, event := f.entry(g.event("/", "e"))
		require.True(f, entry.Erased && event == nil)
		g.event("/", "e")
		f.ranOnce("e")
	})
}
