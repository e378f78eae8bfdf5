package delivery_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/hapaxkv/hapax/internal/app/gateway/attempt"
	"github.com/hapaxkv/hapax/internal/clientkit/digest"
	"github.com/hapaxkv/hapax/internal/clientkit/operation"
)

var full = failWith(replyError("OOM command not allowed"))

// awaitStall waits until the first claim has given up.
func (f *fleet) awaitStall() {
	f.Helper()
	for began := time.Now(); f.lines("outcome=stalled") == nil; f.wait(100 * time.Millisecond) {
		require.Less(f, time.Since(began), time.Minute, f.log.String())
	}
}

func TestAGroupThatIsDownDelaysOnlyItsOwnEvents(t *testing.T) {
	forEach(t, map[string]fault{
		"it is silent":        hang,
		"it has no leader":    failWith(replyError("CLUSTERDOWN no leader")),
		"it has another node": failWith(replyError("MOVED 1 127.0.0.1:0")),
	}, func(f *fleet, outage fault) {
		g := f.start(hooks("/, concurrency: 1, retry-for: 1s"))
		g.inject(farGroup, outage)
		g.events("far 1")
		f.awaitStall()
		g.events("far 2", "far 3", "a")
		f.got("a")
		f.wait(20 * time.Second)
		g.events("b")
		f.got("a", "b")
		f.logged(1, "A group of the store does not answer")
		f.logged(1, "outcome=stalled")

		g.heal()
		f.wait(10 * time.Second)
		f.ranOnce("a", "b", "far 1", "far 2", "far 3")
		f.logged(1, "The group of the store answers again")
	})
}

func TestAnEventWaitsForTheGroupOfItsOlderRecord(t *testing.T) {
	withFleet(t, func(f *fleet) {
		g := f.start(hooks("/, concurrency: 1"))
		g.inject(farGroup, hang)
		for i := range 3 {
			rt, e := g.eventFor("/", fmt.Sprint(i))
			f.events.Store(digest.RecordKey(digest.DefaultPrefix, g.claimOf(rt, e).Older.ID), farGroup)
			if g.add(rt, e); i == 0 {
				f.awaitStall()
			}
		}
		g.events("a")
		f.got("a")
		g.heal()
		f.wait(10 * time.Second)
		f.ranOnce("a", "0", "1", "2")
	})
}

func TestAnEventWithoutAnOlderRecordNeedsOnlyItsOwnGroup(t *testing.T) {
	withFleet(t, func(f *fleet) {
		f.events.Store(digest.RecordKey(digest.DefaultPrefix, ""), farGroup)
		g := f.start(hooks("/"))
		g.inject(farGroup, hang)
		g.events("far")
		f.awaitStall()
		rt, e := g.eventFor("/", "a")
		e.OlderKey = ""
		g.add(rt, e)
		f.got("a")
	})
}

func TestAGroupThatAnswersIsNotDown(t *testing.T) {
	forEach(t, map[string]map[string]fault{
		"it is full":              {"Claim far 1": full, "Look far 1": hang},
		"it has missed one claim": {"Claim far 1": hang},
		"one record is damaged":   {"Claim far 1": hang, "Look far 1": failWith(operation.ErrBroken)},
	}, func(f *fleet, faults map[string]fault) {
		g := f.start(hooks("/, retry-delay: 1m"))
		for calls, fault := range faults {
			g.inject(calls, fault)
		}
		g.events("far 1")
		f.awaitStall()
		g.events("far 2")
		f.got("far 2")
		f.logged(0, "group of the store")
	})
}

func TestWhichRefusalsOfAClaimStopTheWholeInbox(t *testing.T) {
	type refusal struct {
		event            string
		fault            fault
		hasGroups, stops bool
	}
	forEach(t, map[string]refusal{
		"the store is full":         {"e", full, false, true},
		"the inbox's group is full": {"e", full, true, true},
		"another group is full":     {"far", full, true, false},
		"the gateway has no memory": {"far", failWith(operation.Marked{Mark: operation.ErrRefused, Err: attempt.ErrManyReplies}), true, true},
		"one row is locked":         {"e", hang, false, false},
	}, func(f *fleet, c refusal) {
		g := f.newGateway()
		if !c.hasGroups {
			g.host.GroupOf = nil // as with PostgreSQL
		}
		g.start(hooks("/")).inject("Claim "+c.event, c.fault)
		g.events(c.event)
		f.awaitStall()
		g.events("other")
		require.Equal(f, c.stops, len(f.service.all()) == 0)
	})
}
