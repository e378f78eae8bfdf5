package upstream

import (
	"fmt"
	"io"
	"net"
	"net/http"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// tokenBucket is ASP.NET Core's limiter: it counts every request, and refuses with a bare 503. It holds 5 tokens, and
// gets this many after each period.
func tokenBucket(perPeriod int, period time.Duration) behaviour {
	var mu sync.Mutex
	var tokens int
	var filledAt time.Time
	take := func() bool {
		mu.Lock()
		defer mu.Unlock()
		if filledAt.IsZero() {
			tokens, filledAt = 5, time.Now()
		}
		for ; time.Since(filledAt) >= period; filledAt = filledAt.Add(period) {
			tokens = min(5, tokens+perPeriod)
		}
		had := tokens > 0
		tokens = max(0, tokens-1)
		return had
	}
	return func(f *fake, c net.Conn, r *http.Request) bool {
		if isGreeting(r) || take() {
			return likeUvicorn(f, c, r)
		}
		_, _ = io.ReadAll(r.Body)
		fmt.Fprint(c, empty(503))
		return true
	}
}

func TestProbesLeaveTheTokensOfAServiceThatShedsLoad(t *testing.T) {
	for _, bucket := range []behaviour{tokenBucket(1, 200*time.Millisecond), tokenBucket(5, time.Second)} {
		inBubble(t, bucket, func(t *testing.T, f *fake) {
			for range 200 {
				pay(t, f.once)
				time.Sleep(100 * time.Millisecond)
			}
			require.GreaterOrEqual(t, f.runs.Load(), int64(95), "of about 100 tokens")
		})
	}
}

// stopping is a service that still accepts connections, but serves no new one. It would lose a payment.
func stopping(t *testing.T, f *fake) {
	t.Helper()
	closeIdle(f.once)
	f.become(closing)
	require.ErrorIs(t, send(f.once, "a"), errUnreachable)
}

func TestADrainingServiceGetsItsProbes(t *testing.T) {
	shedding := answering(likeUvicorn, empty(503))
	for name, c := range map[string]struct {
		usual  behaviour
		before func(*testing.T, *fake)
	}{
		"a 503 on a connection in use": {likeUvicorn, func(t *testing.T, f *fake) {
			pay(t, f.once)
			f.next <- shedding
			pay(t, f.once)
		}},
		"a 500 after a probe":  {answering(likeUvicorn, empty(500)), func(t *testing.T, f *fake) { pay(t, f.once) }},
		"no limit counts Go's": {answering(likeGo, empty(503)), func(t *testing.T, f *fake) { pay(t, f.once) }},
		"a second without a 503": {shedding, func(t *testing.T, f *fake) {
			pay(t, f.once)
			f.become(likeUvicorn)
			time.Sleep(sheddingTime / 2)
			pay(t, f.once)
			time.Sleep(sheddingTime / 2)
		}},
		"a restart since the 503": {shedding, func(t *testing.T, f *fake) {
			pay(t, f.once)
			f.become(likeUvicorn)
			f.down.Store(true)
			time.AfterFunc(time.Millisecond, func() { f.down.Store(false) })
			pay(t, f.once)
		}},
	} {
		t.Run(name, func(t *testing.T) {
			inBubble(t, c.usual, func(t *testing.T, f *fake) {
				c.before(t, f)
				stopping(t, f)
			})
		})
	}
}

func TestEach503ProlongsThePauseOfProbes(t *testing.T) {
	inBubble(t, answering(likeUvicorn, empty(503)), func(t *testing.T, f *fake) {
		pay(t, f.once)
		before := f.probes.Load()
		for range 5 {
			time.Sleep(sheddingTime - 1)
			pay(t, f.once)
		}
		require.Equal(t, before, f.probes.Load())
	})
}
