package gateway

import (
	"strings"
	"testing"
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

func TestAMovedEventRunsOnceAfterItsInboxIsTurnedOff(t *testing.T) {
	withFleet(t, func(f *fleet) {
		g, routes := f.withWaitingEvent(), f.besideBilling("/hooks")
		f.move("/hooks", "/billing")
		f.restart(g, strings.Replace(routes[0], "inbox: true", "inbox: false", 1), routes[1]).event("/hooks/gh", "e", "a")
		f.ranOnce("e")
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
