package gateway

import (
	"context"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"

	"github.com/hapaxkv/hapax/internal/clientkit/operation"
	"github.com/hapaxkv/hapax/internal/testkit/testserver"
)

// abandoning is a store on which the first attempt at each operation never ends, as if its gateway were cut off.
type abandoning struct {
	operation.Store
	*claimLog
}

type claimLog struct {
	mu       sync.Mutex
	comeBack map[string]func() error // by key: stores the result of the first attempt
	claims   []loggedClaim
	instead  func() (operation.Record, error) // if set, it answers the claims
}

type loggedClaim struct {
	attempt string
	kind    operation.Kind
	at      time.Time
}

func (s abandoning) Claim(ctx context.Context, q *operation.Request, a operation.Attempt) (operation.Record, error) {
	s.mu.Lock()
	instead := s.instead
	s.mu.Unlock()
	if instead != nil {
		return instead()
	}
	got, err := s.Store.Claim(ctx, q, a)
	s.mu.Lock()
	defer s.mu.Unlock()
	s.claims = append(s.claims, loggedClaim{a.ID, got.Kind, time.Now()})
	return got, err
}

func (s abandoning) Complete(ctx context.Context, q *operation.Request, own operation.Record, result []byte) error {
	s.mu.Lock()
	known := s.comeBack[q.Key] != nil
	if !known {
		s.comeBack[q.Key] = func() error { return s.Store.Complete(context.Background(), q, own, result) }
	}
	s.mu.Unlock()
	if !known {
		return operation.ErrBroken
	}
	return s.Store.Complete(ctx, q, own, result)
}

func (abandoning) Renew(context.Context, *operation.Request, operation.Record, time.Duration) error {
	return operation.ErrBroken
}

// await returns the first claim that has got this answer.
func (l *claimLog) await(t *testing.T, kind operation.Kind) loggedClaim {
	t.Helper()
	for range 6000 {
		l.mu.Lock()
		claims := l.claims
		l.mu.Unlock()
		if i := slices.IndexFunc(claims, func(c loggedClaim) bool { return c.kind == kind }); i >= 0 {
			return claims[i]
		}
		time.Sleep(100 * time.Millisecond)
	}
	t.Fatal("no claim gets ", kind)
	return loggedClaim{}
}

// answerFor gives this answer to all claims for some time.
func (l *claimLog) answerFor(d time.Duration, reply operation.Reply, err error) {
	l.mu.Lock()
	l.instead = func() (operation.Record, error) { return operation.Record{Reply: reply}, err }
	l.mu.Unlock()
	time.Sleep(d)
	l.mu.Lock()
	l.instead = nil
	l.mu.Unlock()
}

func wrapStore(rt *route, wrap func(operation.Store) operation.Store) {
	rt.service.Store = wrap(rt.service.Store)
}

// startAbandoning runs a gateway in a bubble, on a store that is abandoning.
func startAbandoning(t *testing.T, s *service, route string) (*running, *claimLog) {
	time.Sleep(time.Until(time.Date(2026, 2, 1, 0, 0, 0, 0, time.UTC)))
	g := newGateway(t, &redis.Options{Addr: "127.0.0.1:0", Dialer: testserver.StartSteered(t).Dial, Protocol: 2, PoolSize: 1000}, s.URL, oneRoute(route))
	log := &claimLog{comeBack: map[string]func() error{}}
	wrapStore(g.firstRoute(), func(store operation.Store) operation.Store { return abandoning{store, log} })
	front := testserver.NewPipes()
	t.Cleanup(func() { time.Sleep(patience) })
	g.run(front.Dial, func(ctx context.Context) error { return g.ServeOn(ctx, front) })
	return g, log
}

// closing is a service for a gateway in a bubble. As a reconciler, it says that nothing was done.
func closing(t *testing.T) *service {
	return newService(t, func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Connection", "close")
		if r.URL.Path == "/reconcile" {
			w.Header().Set(outcomeHeader, "nothing-done")
		}
	})
}

func TestARetryTakesOverAfterItsClientHasLeft(t *testing.T) {
	t.Parallel()
	s := closing(t)
	synctest.Test(t, func(t *testing.T) {
		g, log := startAbandoning(t, s, shared+", mode: lease")
		g.pay("k")
		time.Sleep(time.Minute)
		g.client.Timeout = time.Second
		g.pay("k").is(t, 0, "deadline exceeded")
		log.await(t, operation.Lapsed)
		require.EqualValues(t, 1, s.runs.Load())
		time.Sleep(operation.MaxGrace)
		require.EqualValues(t, 2, s.runs.Load())
	})
}

func TestAShutdownEndsTheWaitForAnOwner(t *testing.T) {
	t.Parallel()
	s := closing(t)
	synctest.Test(t, func(t *testing.T) {
		g, log := startAbandoning(t, s, shared+", mode: lease")
		g.pay("k")
		time.Sleep(time.Minute)
		retry := g.inBackground(func() answer { return g.pay("k") })
		log.await(t, operation.Lapsed)
		g.Gateway.stop()
		(<-retry).is(t, http.StatusConflict, "#in-progress")
		require.EqualValues(t, 1, s.runs.Load())
	})
}

func TestOneRetryIsEnoughAfterTwoDeadOwners(t *testing.T) {
	t.Parallel()
	for _, route := range []string{", mode: lease", ", mode: lease, wait: 20s", ", reconcile: /reconcile"} {
		s := closing(t)
		synctest.Test(t, func(t *testing.T) {
			g, log := startAbandoning(t, s, shared+route)
			for _, wantSeconds := range []int{0, 10, 10} {
				runs, began := s.runs.Load(), time.Now()
				got := g.pay("k")
				require.Greater(t, s.runs.Load(), runs, "%s: %+v", route, got)
				require.LessOrEqual(t, int(time.Since(began).Seconds()), wantSeconds, route)
				log.mu.Lock()
				clear(log.comeBack) // so the next owner dies too
				log.mu.Unlock()
				time.Sleep(3 * time.Minute) // the background has then asked the reconciler, and does not wait beside the retry
			}
		})
	}
}

func TestARetryOutlastsAFailoverInTheGracePeriod(t *testing.T) {
	t.Parallel()
	ownGrace, renewed := operation.Reply{Kind: operation.Running, LeaseLeft: 2 * time.Second}, operation.Reply{Kind: operation.Running, LeaseLeft: 30 * time.Second}
	for name, test := range map[string]struct {
		store       func(*claimLog)
		want        int
		mostSeconds int
	}{
		"restart": {func(l *claimLog) {
			l.answerFor(15*time.Second, operation.Reply{}, operation.ErrUnreached)
			l.answerFor(10*time.Second, ownGrace, nil)
		}, http.StatusOK, 36},
		"failover": {func(l *claimLog) {
			l.answerFor(8*time.Second, operation.Reply{}, operation.ErrNoReply)
			l.answerFor(10*time.Second, ownGrace, nil)
		}, http.StatusOK, 29},
		"the store stays away": {func(l *claimLog) { l.answerFor(time.Minute, operation.Reply{}, operation.ErrUnreached) }, http.StatusServiceUnavailable, 31},
		"the owner is back":    {func(l *claimLog) { l.answerFor(time.Minute, renewed, nil) }, http.StatusConflict, 1},
	} {
		s := closing(t)
		synctest.Test(t, func(t *testing.T) {
			g, log := startAbandoning(t, s, shared+", mode: lease")
			g.pay("k")
			time.Sleep(time.Minute)
			var took time.Duration
			retry := g.inBackground(func() answer {
				defer func(began time.Time) { took = time.Since(began) }(time.Now())
				return g.pay("k")
			})
			log.await(t, operation.Lapsed)
			test.store(log)
			require.Equal(t, test.want, (<-retry).status, name)
			require.LessOrEqual(t, int(took.Seconds()), test.mostSeconds, name)
		})
	}
}

// The first claim of a delivery holds a connection, and does not wait. The next one must go on in its place.
func TestOneDeliveryWaitsOutTheGracePeriod(t *testing.T) {
	t.Parallel()
	s := newService(t, func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Connection", "close")
		w.Header().Set(outcomeHeader, "unknown")
	})
	synctest.Test(t, func(t *testing.T) {
		g, log := startAbandoning(t, s, github+", inbox: true, mode: hold")
		g.accepts("a")
		first, last := log.await(t, operation.Lapsed), log.await(t, operation.Unknown)
		require.Equal(t, first.attempt, last.attempt)
		require.InDelta(t, operation.MaxGrace, last.at.Sub(first.at), float64(time.Second))
		require.EqualValues(t, 1, s.runs.Load())
	})
}

func TestTheBackgroundGivesOwnersTheirGracePeriod(t *testing.T) {
	t.Parallel()
	s := closing(t)
	synctest.Test(t, func(t *testing.T) {
		const dead = 20
		g, log := startAbandoning(t, s, shared+", reconcile: /reconcile")
		g.pay("alive")
		comeBack := log.comeBack[g.firstRoute().Prefix+"{"+s.last.Load().Header.Get(operationHeader)+"}"]
		for i := range dead {
			g.pay(fmt.Sprint(i))
		}
		log.await(t, operation.Lapsed)
		time.Sleep(operation.MaxGrace - time.Second)
		require.NotContains(t, g.out.String(), "msg=reconciler")
		require.NoError(t, comeBack())
		time.Sleep(3 * time.Second)
		require.Equal(t, dead, strings.Count(g.out.String(), "said=nothing-done"), "all operations wait at the same time")
		require.Equal(t, "true", g.pay("alive").header.Get("Idempotency-Replayed"))
	})
}
