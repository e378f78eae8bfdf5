package delivery_test

import (
	"context"
	"fmt"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/hapaxkv/hapax/internal/app/inbox"
)

// addUnannounced stores an event as a gateway does that dies right afterwards.
func (f *fleet) addUnannounced(rt *route, e *inbox.Event) {
	_, err := f.store.Inbox().Add(f.Context(), rt.Inbox.Name(), e)
	require.NoError(f, err)
}

func TestEachOfManyRoutesFindsTheEventsOfOtherGateways(t *testing.T) {
	withFleet(t, func(f *fleet) {
		var routes, paths []string
		for i := range 40 {
			paths = append(paths, fmt.Sprint("/tenant/", i))
			routes = append(routes, hooks(paths[i]))
		}
		g := f.start(routes...)
		var turns atomic.Int64
		g.inject("Exchange", count(&turns))
		f.wait(time.Second)
		require.Zero(f, turns.Load(), "an empty inbox takes no turn")
		for _, path := range paths {
			f.addUnannounced(g.eventFor(path, path))
		}
		f.wait(300 * time.Millisecond)
		require.Len(f, f.service.all(), 32, "more routes make no poll longer")
		f.ranOnce(paths...)
	})
}

func TestEventsAreFoundAlthoughThePollsFail(t *testing.T) {
	withFleet(t, func(f *fleet) {
		g := f.start(hooks("/"))
		g.inject("Backlogged", failWith(errNoAnswer))
		f.addUnannounced(g.eventFor("/", "e"))
		f.ranOnce("e")
	})
}

func TestAnEmptyInboxNoticesThatTheStoreIsBack(t *testing.T) {
	withFleet(t, func(f *fleet) {
		g := f.start(hooks("/"))
		g.inject(everything, failWith(errNoAnswer))
		f.wait(time.Second)
		g.heal()
		f.wait(time.Second)
		g.events("e")
		f.got("e")
	})
}

func TestASilentGroupDelaysNoInboxOfAnother(t *testing.T) {
	withFleet(t, func(f *fleet) {
		g := f.newGateway()
		g.inject(farGroup, hang)
		g.start(hooks("/far"), hooks("/near"))
		f.addUnannounced(g.eventFor("/near", "a"))
		f.ranOnce("a")
		f.wait(2 * inbox.UnattendedAfter)
		require.False(f, f.status("/near").Unattended)
	})
}

func TestAGroupThatFallsSilentGetsOnePollAtATime(t *testing.T) {
	withFleet(t, func(f *fleet) {
		g := f.start(hooks("/far"), hooks("/near"))
		var polls atomic.Int64
		g.inject("Backlogged /far", func(ctx context.Context) error {
			polls.Add(1)
			return hang(ctx)
		})
		f.wait(time.Second)
		f.addUnannounced(g.eventFor("/near", "e"))
		f.ranOnce("e")
		require.EqualValues(f, 1, polls.Load())
	})
}
