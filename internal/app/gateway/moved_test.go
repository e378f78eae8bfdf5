package gateway

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/hapaxkv/hapax/internal/app/inbox"
	"github.com/hapaxkv/hapax/internal/app/routing/registry"
	"github.com/hapaxkv/hapax/internal/app/store"
)

// withWaitingEvent starts a gateway with the routes /hooks and /billing. The first is paused, and has the event e.
func (f *fleet) withWaitingEvent() *running {
	g := f.start(f.besideBilling("/hooks")...)
	f.setPaused(true, "/hooks")
	g.event("/hooks/gh", "e", "a")
	return g
}

func (f *fleet) besideBilling(path string) []string {
	return []string{f.inbox(path, "a"), f.inbox("/billing", "a")}
}

func TestAMovedEventRunsOnce(t *testing.T) {
	for name, play := range map[string]func(*fleet, *running){
		"the source gets another path": func(f *fleet, g *running) {
			f.move("/hooks", "/billing")
			f.setPaused(false, "/hooks")
			f.restart(g, f.besideBilling("/hooks/gh")...).event("/hooks/gh", "e", "a")
		},
		"the inbox of the source is turned off": func(f *fleet, g *running) {
			f.move("/hooks", "/billing")
			routes := f.besideBilling("/hooks")
			f.restart(g, strings.Replace(routes[0], "inbox: true", "inbox: false", 1), routes[1]).event("/hooks/gh", "e", "a")
		},
		"both inboxes have it and the older one is moved": func(f *fleet, g *running) {
			f.restart(g, f.besideBilling("/hooks/gh")...).event("/hooks/gh", "e", "a")
			f.move("/hooks", "/billing")
			f.setPaused(false, "/hooks", "/hooks/gh")
		},
		"both inboxes have it and the newer one is moved": func(f *fleet, g *running) {
			f.restart(g, f.besideBilling("/hooks/gh")...).event("/hooks/gh", "e", "a")
			f.move("/hooks/gh", "/billing")
			f.setPaused(false, "/hooks", "/hooks/gh")
		},
		"it moves to the route that has its URL now": func(f *fleet, g *running) {
			f.restart(g, f.besideBilling("/hooks/gh")...)
			f.move("/hooks", "/hooks/gh")
			f.setPaused(false, "/hooks/gh")
		},
		"its copy is evicted": func(f *fleet, g *running) {
			f.move("/hooks", "/billing")
			f.ranOnce("e")
			f.forgetDelivered("/billing")
			f.setPaused(false, "/hooks")
			f.restart(g, f.besideBilling("/hooks/gh")...).event("/hooks/gh", "e", "a")
		},
		"it moves back and the mark on its way is evicted": func(f *fleet, g *running) {
			f.setPaused(true, "/billing")
			f.move("/hooks", "/billing")
			f.restart(g, f.besideBilling("/hooks/gh")...)
			f.move("/billing", "/hooks/gh")
			f.forgetDelivered("/billing")
			f.setPaused(false, "/hooks/gh")
		},
		"it moves back after a duplicate": func(f *fleet, g *running) {
			f.setPaused(true, "/billing")
			f.move("/hooks", "/billing")
			f.setPaused(false, "/hooks")
			f.restart(g, f.besideBilling("/hooks/gh")...).event("/hooks/gh", "e", "a")
			f.ranOnce()
			f.move("/billing", "/hooks/gh")
		},
	} {
		t.Run(name, func(t *testing.T) {
			withFleet(t, func(f *fleet) {
				play(f, f.withWaitingEvent())
				f.ranOnce("e")
			})
		})
	}
}

func TestADuplicateWaitsForAnInterruptedMove(t *testing.T) {
	withFleet(t, func(f *fleet) {
		g, inboxes := f.withWaitingEvent(), f.store.Inbox()
		page, _, err := inboxes.List(f.Context(), "/hooks", inbox.Filter{}, "", 1)
		require.NoError(f, err)
		parked := inbox.Mark{State: inbox.Dead, Problem: inbox.Ref{Route: "/billing", ID: "copy"}.Note()}
		require.NoError(f, inboxes.SetAside(f.Context(), "/hooks", page[0].ID, page[0].Mark(), parked))
		f.setPaused(false, "/hooks")
		g = f.restart(g, f.besideBilling("/hooks/gh")...)
		g.event("/hooks/gh", "e", "a")
		g.event("/hooks/gh", "other", "a")
		f.ranOnce("other")
		g.logged("outcome=blocked .*run it again")
	})
}

func TestAPauseFollowsItsURLs(t *testing.T) {
	withFleet(t, func(f *fleet) {
		g := f.restart(f.withWaitingEvent(), f.besideBilling("/hooks/gh")...)
		g.event("/hooks/gh", "new", "a")
		f.ranOnce()
		g.logged("The inbox is paused, because .* route=/hooks/gh from=/hooks")

		f.setPaused(false, "/hooks/gh")
		g = f.restart(g, f.besideBilling("/hooks/gh")...)
		g.event("/hooks/gh", "resumed", "a")
		f.ranOnce("new", "resumed")
		f.setPaused(false, "/hooks")
		f.ranOnce("e", "new", "resumed")

		f.setPaused(true, "/hooks/gh")
		g.reload(f.upstream, fileOf(f.besideBilling("/hooks")...))
		g.event("/hooks/gh", "rolled back", "a")
		f.ranOnce("e", "new", "resumed")
	})
}

func TestThePauseOfATenantThatLeavesStopsNoOther(t *testing.T) {
	withFleet(t, func(f *fleet) {
		g := f.start(f.inbox("/", "a"), f.inbox("/acme", "a"))
		f.setPaused(true, "/acme")
		g.reload(f.upstream, fileOf(f.inbox("/", "a")))
		g.event("/other", "e", "a")
		f.ranOnce("e")
		g.logged("that pause does not hold their new events.* from=/acme")
	})
}

func TestAPauseStaysAwayFromOtherURLs(t *testing.T) {
	withFleet(t, func(f *fleet) {
		g := f.start(f.inbox("/hooks", "a"))
		f.start(f.inbox("/", "a")).stop() // through this canary, /hooks becomes an earlier route of every path
		f.setPaused(true, "/hooks")
		g.reload(f.upstream, fileOf(f.besideBilling("/hooks")...))
		g.event("/billing", "e", "a")
		f.ranOnce("e")
	})
}

func TestAPauseSurvivesACrashDuringItsHandover(t *testing.T) {
	for _, path := range []string{"/hooks/gh", "/hooks/gh/v2"} {
		t.Run(path, func(t *testing.T) {
			withFleet(t, func(f *fleet) {
				f.withWaitingEvent().stop()
				crashed := newGateway(f.T, new(f.options), f.upstream.URL, fileOf(f.besideBilling("/hooks/gh")...))
				_, err := registry.New(f.store.Values(), store.Evidence{Store: f.store}).Join(f.Context(), crashed.config)
				require.NoError(f, err)
				f.start(f.besideBilling(path)...).event(path, "new", "a")
				f.ranOnce()
			})
		})
	}
}

// forgetDelivered leaves an inbox as an eviction does.
func (f *fleet) forgetDelivered(route string) {
	page, _, err := f.store.Inbox().List(f.Context(), route, inbox.Filter{State: inbox.Delivered}, "", 1)
	require.NoError(f, err)
	require.NoError(f, f.store.Inbox().Apply(f.Context(), route, inbox.Drop, inbox.Delivered, page[0].ID)[0])
}
