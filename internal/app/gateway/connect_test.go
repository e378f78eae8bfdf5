package gateway

import (
	"context"
	"fmt"
	"net"
	"net/http"
	"sync"
	"testing"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"

	"github.com/hapaxkv/hapax/internal/app/inbox"
	"github.com/hapaxkv/hapax/internal/clientkit/digest"
	"github.com/hapaxkv/hapax/internal/testkit/testserver"
)

// silentListener accepts a connection, and gives it to its server only after wake.
type silentListener struct {
	net.Listener
	noteConnection func()
	awake          chan struct{}
}

func (l silentListener) Accept() (net.Conn, error) {
	c, err := l.Listener.Accept()
	l.noteConnection()
	<-l.awake
	return c, err
}

// silentService leaves the gateway's greeting without an answer until wake.
func silentService(t *testing.T, handler http.HandlerFunc) (s *service, connected <-chan struct{}, wake func()) {
	s = unstartedService(t, handler)
	first, awake := make(chan struct{}), make(chan struct{})
	s.Listener = silentListener{s.Listener, sync.OnceFunc(func() { close(first) }), awake}
	s.Start()
	wake = sync.OnceFunc(func() { close(awake) })
	t.Cleanup(wake)
	return s, first, wake
}

// startImpatient runs a gateway that releases a claim as soon as it must connect.
func startImpatient(t *testing.T, store *testserver.Server, s *service, file string) *running {
	g := newGateway(t, &redis.Options{Addr: store.Addr, ReadTimeout: patience, DialTimeout: patience}, s.URL, file)
	for _, rt := range g.routes {
		rt.service.Timeout, rt.attempts.ConnectPatience = patience, 0
	}
	g.run(new(net.Dialer).DialContext, func(ctx context.Context) error { return g.Run(ctx, Host{Hangups: g.hangups}) })
	return g
}

// If the first gateway crashed while it connects, the retry at the second one would run too.
func TestARequestHoldsNoClaimWhileItConnects(t *testing.T) {
	t.Parallel()
	for _, mode := range []string{"hold", "strict"} {
		store, file := newStore(t), oneRoute("scope: shared, mode: "+mode)
		silent, connected, wake := silentService(t, nil)
		first, second := startImpatient(t, store, silent, file), startOn(t, store, newService(t, nil).URL, file)
		waiting := first.inBackground(func() answer { return first.pay("k") })
		<-connected
		second.payWhenEnded("k").is(t, 201, "run 1")
		wake()
		require.Equal(t, "true", (<-waiting).is(t, 201, "run 1").header.Get("Idempotency-Replayed"), mode)
		require.Zero(t, silent.runs.Load(), mode)
	}
}

// With idem-protect, the gateway cannot free a strict key. So a request keeps its claim while it connects, and then runs.
func TestARequestKeepsAProtectedClaimWhileItConnects(t *testing.T) {
	t.Parallel()
	s, connected, wake := silentService(t, nil)
	g := startImpatient(t, newStore(t, "--idem-protect", "yes"), s, oneRoute("scope: shared, mode: strict"))
	waiting := g.inBackground(func() answer { return g.pay("k") })
	<-connected
	wake()
	(<-waiting).is(t, 201, "run 1")
	require.Equal(t, "true", g.pay("k").is(t, 201, "run 1").header.Get("Idempotency-Replayed"))
	require.EqualValues(t, 1, s.runs.Load())
}

func TestRequestsThatHaveReleasedTheirClaimRunOnce(t *testing.T) {
	t.Parallel()
	s, connected, wake := silentService(t, func(w http.ResponseWriter, r *http.Request) { fmt.Fprint(w, r.Header.Get(fenceHeader)) })
	g := startImpatient(t, newStore(t), s, oneRoute("scope: shared, mode: hold, wait: 1m"))
	var copies []<-chan answer
	for range 4 {
		copies = append(copies, g.inBackground(func() answer { return g.pay("k") }))
	}
	<-connected
	until(t, func() bool { return g.budgets.Operations.Taken() == 4 && g.runner.Drain(t.Context()) == nil })
	wake()
	for _, c := range copies {
		require.Equal(t, (<-c).is(t, 200, "").body, s.last.Load().Header.Get(fenceHeader))
	}
	require.EqualValues(t, 1, s.runs.Load())
}

func TestADeliveryConnectsBeforeItClaims(t *testing.T) {
	t.Parallel()
	s, connected, wake := silentService(t, nil)
	g := start(t, s, oneRoute(withInbox+", mode: hold"))
	g.accepts("a")
	<-connected
	entry, _ := g.entry()
	require.False(t, g.runner.Guards(digest.RecordKey(g.config.Routes[0].Prefix, entry.ID)))
	wake()
	g.settled(0, 1, 0)
	require.Equal(t, entry.ID, s.last.Load().Header.Get(operationHeader))
}

// The gateway takes the event, and is frozen for longer than its lease. Meanwhile a move parks the event, and finds no operation.
func TestALateDeliveryLeavesAMovedEventAlone(t *testing.T) {
	t.Parallel()
	for _, moves := range []bool{true, false} {
		s, connected, wake := silentService(t, nil)
		g := newGateway(t, &redis.Options{Addr: newStore(t).Addr, ReadTimeout: patience, DialTimeout: patience}, s.URL, oneRoute(withInbox+", mode: hold"))
		rt := g.firstRoute()
		rt.service.Timeout = patience
		rt.Lease = 0 // of the inbox. The operation has its own in rt.service
		g.run(new(net.Dialer).DialContext, func(ctx context.Context) error { return g.Run(ctx, Host{}) })
		g.accepts("a")
		<-connected
		if entry, _ := g.entry(); moves {
			require.NoError(t, g.inboxes.SetAside(t.Context(), "/", entry.ID, entry.Mark(), inbox.Mark{State: inbox.Dead, Problem: inbox.Ref{Route: "/b", ID: "b"}.Note()}))
		}
		wake()
		require.Equal(t, map[bool]string{true: "stalled", false: "accepted"}[moves], g.logged(`msg=delivery .*?outcome=(\S+)`))
		require.Equal(t, moves, s.runs.Load() == 0)
	}
}

// This is like return 444 in nginx.
func TestAServiceThatRejectsOneEventIsNotUnreachable(t *testing.T) {
	t.Parallel()
	s := newService(t, func(_ http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/closes" {
			panic(http.ErrAbortHandler)
		}
	})
	g := start(t, s, oneRoute(withInbox+", mode: hold"))
	g.do("POST /closes", "a", signed("a", "a")...).is(t, 200, "")
	require.Equal(t, "failed", g.logged(`msg=delivery .*?outcome=(\S+) .*path=/closes`))
	g.accepts("b")
	g.settled(1, 1, 0)
}
