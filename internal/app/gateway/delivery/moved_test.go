package delivery_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/hapaxkv/hapax/internal/app/gateway/delivery"
	"github.com/hapaxkv/hapax/internal/app/inbox"
)

// withWaitingEvent starts a gateway with the routes /hooks and /billing. The first is paused, and has the event e.
func (f *fleet) withWaitingEvent() (*gateway, inbox.Ref) {
	g := f.start(besideBilling("/hooks")...)
	f.setPaused(true, "/hooks")
	return g, g.event("/hooks/gh", "e")
}

func besideBilling(path string) []string { return []string{hooks(path), hooks("/billing")} }

// beginMove leaves an event as the first step of hapax inbox move does.
func (f *fleet) beginMove(e inbox.Ref) {
	f.mark(e, inbox.Dead, inbox.Ref{Route: "/billing", ID: "copy"})
}

// mark lets an event name its copy.
func (f *fleet) mark(e inbox.Ref, state inbox.State, to inbox.Ref) {
	entry, _ := f.entry(e)
	require.NoError(f, f.store.Inbox().SetAside(f.Context(), e.Route, e.ID, entry.Mark(), inbox.Mark{State: state, Problem: to.Note()}))
}

// forgetDelivered leaves an inbox as an eviction does.
func (f *fleet) forgetDelivered(route string) {
	page, _, err := f.store.Inbox().List(f.Context(), route, inbox.Filter{State: inbox.Delivered}, "", 1)
	require.NoError(f, err)
	f.apply(inbox.Drop, inbox.Ref{Route: route, ID: page[0].ID})
}

func TestAMovedEventRunsOnce(t *testing.T) {
	forEach(t, map[string]func(*fleet, *gateway){
		"the source gets another path": func(f *fleet, g *gateway) {
			f.move("/hooks", "/billing")
			f.setPaused(false, "/hooks")
			f.restart(g, besideBilling("/hooks/gh")...).event("/hooks/gh", "e")
		},
		"both inboxes have it and the older one is moved": func(f *fleet, g *gateway) {
			f.restart(g, besideBilling("/hooks/gh")...).event("/hooks/gh", "e")
			f.move("/hooks", "/billing")
			f.setPaused(false, "/hooks", "/hooks/gh")
		},
		"both inboxes have it and the newer one is moved": func(f *fleet, g *gateway) {
			f.restart(g, besideBilling("/hooks/gh")...).event("/hooks/gh", "e")
			f.move("/hooks/gh", "/billing")
			f.setPaused(false, "/hooks", "/hooks/gh")
		},
		"it moves to the route that has its URL now": func(f *fleet, g *gateway) {
			f.restart(g, besideBilling("/hooks/gh")...)
			f.move("/hooks", "/hooks/gh")
			f.setPaused(false, "/hooks/gh")
		},
		"it moves to another URL of that route": func(f *fleet, g *gateway) {
			g = f.restart(g, besideBilling("/hooks/gh")...)
			f.move("/hooks", "/hooks/gh/v2")
			f.setPaused(false, "/hooks/gh")
			g.event("/hooks/gh", "e")
		},
		"its copy is evicted": func(f *fleet, g *gateway) {
			f.move("/hooks", "/billing")
			f.ranOnce("e")
			f.forgetDelivered("/billing")
			f.setPaused(false, "/hooks")
			f.restart(g, besideBilling("/hooks/gh")...).event("/hooks/gh", "e")
		},
		"it moves back and the mark on its way is evicted": func(f *fleet, g *gateway) {
			f.setPaused(true, "/billing")
			f.move("/hooks", "/billing")
			f.restart(g, besideBilling("/hooks/gh")...)
			f.move("/billing", "/hooks/gh")
			f.forgetDelivered("/billing")
			f.setPaused(false, "/hooks/gh")
		},
		"it moves back after a duplicate": func(f *fleet, g *gateway) {
			f.setPaused(true, "/billing")
			f.move("/hooks", "/billing")
			f.setPaused(false, "/hooks")
			f.restart(g, besideBilling("/hooks/gh")...).event("/hooks/gh", "e")
			f.ranOnce()
			f.move("/billing", "/hooks/gh")
		},
		"the store does not tell whether it was moved": func(f *fleet, g *gateway) {
			f.move("/hooks", "/billing")
			f.setPaused(false, "/hooks")
			g = f.restart(g, besideBilling("/hooks/gh")...)
			g.inject("Get /hooks", failWith(errNoAnswer))
			g.event("/hooks/gh", "e")
			f.ranOnce("e")
			g.heal()
		},
	}, func(f *fleet, play func(*fleet, *gateway)) {
		g, _ := f.withWaitingEvent()
		play(f, g)
		f.ranOnce("e")
		all, err := f.store.Inbox().Routes(f.Context())
		require.NoError(f, err)
		for _, s := range all {
			require.Zero(f, s.Waiting+s.Dead, s.Route)
		}
	})
}

func TestADuplicateWaitsForAnInterruptedMove(t *testing.T) {
	withFleet(t, func(f *fleet) {
		g, e := f.withWaitingEvent()
		f.beginMove(e)
		f.setPaused(false, "/hooks")
		g = f.restart(g, besideBilling("/hooks/gh")...)
		g.event("/hooks/gh", "e")
		g.event("/hooks/gh", "other")
		f.ranOnce("other")
		f.holds("/hooks/gh", states{waiting: 1, delivered: 1})
		require.NotEmpty(f, f.lines("outcome=blocked .*run it again"))
	})
}

func TestADuplicateIsSettledOnceItsEventHasACopy(t *testing.T) {
	forEach(t, map[string]func(*fleet, *gateway, inbox.Ref){
		"the move was interrupted after the copy": func(f *fleet, g *gateway, e inbox.Ref) {
			f.mark(e, inbox.Dead, g.event("/billing", "copy"))
		},
		"the copy has the same id under another prefix": func(f *fleet, _ *gateway, e inbox.Ref) {
			f.mark(e, inbox.Delivered, inbox.Ref{Route: "billing:/hooks", ID: e.ID})
		},
	}, func(f *fleet, move func(*fleet, *gateway, inbox.Ref)) {
		g, e := f.withWaitingEvent()
		move(f, g, e)
		f.setPaused(false, "/hooks")
		f.restart(g, besideBilling("/hooks/gh")...).event("/hooks/gh", "e")
		f.holds("/hooks/gh", states{delivered: 1})
		require.NotContains(f, f.service.bodies(), "e")
	})
}

func TestAReplayRunsAlthoughADuplicateWasMoved(t *testing.T) {
	withFleet(t, func(f *fleet) {
		g, duplicate := f.withWaitingEvent()
		g = f.restart(g, besideBilling("/hooks/gh")...)
		f.setPaused(false, "/hooks/gh")
		e := g.event("/hooks/gh", "e")
		f.beginMove(duplicate)
		f.apply(inbox.Retry, e)
		f.ranOnce("e", "e")
	})
}

func TestARequestToARouteWithoutAnInboxLearnsThatItsEventWasMoved(t *testing.T) {
	withFleet(t, func(f *fleet) {
		g, e := f.withWaitingEvent()
		f.move("/hooks", "/billing")
		g.stop()
		g = f.newGateway()
		next := g.join(inboxOff(hooks("/hooks")), hooks("/billing"))
		require.NoError(f, next.set.Open()) // requests arrive from now on
		rt := next.find("/hooks")
		require.True(f, delivery.IsMoved(rt.ConfirmRequest(e.ID)()))
		require.NoError(f, rt.ConfirmRequest("another id")())
	})
}

func TestARouteThatNeverHadAnInboxDoesNotLookForMoves(t *testing.T) {
	withFleet(t, func(f *fleet) {
		g := f.start(inboxOff(hooks("/")))
		g.inject(everything, failWith(errNoAnswer))
		require.NoError(f, g.find("/").ConfirmRequest("id")())
	})
}
