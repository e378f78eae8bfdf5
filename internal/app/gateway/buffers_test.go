package gateway

import (
	"io"
	"net/http"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/hapaxkv/hapax/internal/app/gateway/memory"
)

var megabyte = strings.Repeat("x", 1<<20)

// echo answers with the body, or with a megabyte at /long.
func echo(w http.ResponseWriter, r *http.Request) {
	w.Header().Set("Connection", "close")
	body, _ := io.ReadAll(r.Body)
	if r.URL.Path == "/long" {
		body = []byte(megabyte)
	}
	_, _ = w.Write(body)
}

func TestAFullBudgetRefusesOnlyLargeRequestsAndRunsNothing(t *testing.T) {
	t.Parallel()
	s := newService(t, echo)
	synctest.Test(t, func(t *testing.T) {
		g := startInBubble(t, s, nil, "max-buffer-memory: 4MB\n"+oneRoute(shared))
		others := &memory.Share{Budget: &g.buffers}
		others.Force(3 << 20)
		chunked := func() answer {
			r, _ := http.NewRequest(http.MethodPost, g.url, io.MultiReader(strings.NewReader(megabyte)))
			r.Header.Set("Idempotency-Key", "k")
			return answerOf(g.client.Do(r))
		}
		began := time.Now()
		g.do("POST /pay", megabyte, "Idempotency-Key: k").is(t, 503, "too-busy")
		require.GreaterOrEqual(t, time.Since(began), bufferPatience)
		chunked().is(t, 503, "too-busy")
		require.Zero(t, s.runs.Load())

		require.Len(t, g.do("POST /long", "a", "Idempotency-Key: long").is(t, 200, "").body, 1<<20, "an operation that has begun ends")
		g.do("POST /long", "a", "Idempotency-Key: long").is(t, 503, "too-busy")
		time.AfterFunc(bufferPatience/2, func() { others.ShrinkTo(0) })
		require.Len(t, g.do("POST /long", "a", "Idempotency-Key: long").is(t, 200, "").body, 1<<20)
		require.Len(t, chunked().is(t, 200, "").body, 1<<20)
		require.EqualValues(t, 2, s.runs.Load())
		until(t, func() bool { return g.buffers.UsedBytes() == 0 })
	})
}

func TestAResponseWithoutMemoryWaitsInAFileForTheStore(t *testing.T) {
	t.Parallel()
	s := newService(t, echo)
	synctest.Test(t, func(t *testing.T) {
		g := startInBubble(t, s, nil, "max-buffer-memory: 4MB\n"+oneRoute(shared))
		others, writers := &memory.Share{Budget: &g.buffers}, &memory.Share{Budget: &g.writes}
		others.GrowTo(t.Context(), memory.Begun, 3<<20, 0)
		writers.Force(writeBytes)
		(&memory.Share{Budget: &g.writes}).Force(1)
		first := make(chan answer)
		go func() { first <- g.do("POST /long", "a", "Idempotency-Key: k") }()
		time.Sleep(2 * responsePatience)
		require.Less(t, g.buffers.UsedBytes(), 4<<20)
		g.do("POST /pay", "a", "Idempotency-Key: short").is(t, 200, "a")

		writers.ShrinkTo(0)
		require.True(t, (<-first).is(t, 200, "").body == megabyte)
		others.ShrinkTo(0)
		until(t, func() bool { return g.buffers.UsedBytes() == 0 && g.writes.UsedBytes() == 1 })
		require.True(t, g.do("POST /long", "a", "Idempotency-Key: k").is(t, 200, "").body == megabyte)
		require.EqualValues(t, 2, s.runs.Load())
	})
}

func TestClientsThatAnnounceBodiesDoNotStarveOthers(t *testing.T) {
	t.Parallel()
	s := newService(t, echo)
	synctest.Test(t, func(t *testing.T) {
		g := startInBubble(t, s, nil, "max-buffer-memory: 4MB\n"+oneRoute(shared))
		for _, sent := range []int{0, 1, 5000, 5000} {
			g.open(postHead + "Content-Length: 1000000\r\n\r\n" + megabyte[:sent])
		}
		synctest.Wait()
		require.Greater(t, g.buffers.UsedBytes(), 2_000_000)
		g.do("POST /pay", megabyte, "Idempotency-Key: k").is(t, 200, "xxx")
	})
}

func TestABodyMayBeLargerThanTheBudget(t *testing.T) {
	t.Parallel()
	s := newService(t, echo)
	g := start(t, s, "max-buffer-memory: 100KB\n"+`routes:
- {upstream: UPSTREAM, scope: shared}
- {upstream: UPSTREAM, path: /hooks, inbox: true, `+github+`}`)
	idle := func() { until(t, func() bool { return g.buffers.UsedBytes() == 0 }) }
	for range 2 {
		require.Len(t, g.do("POST /pay", megabyte, "Idempotency-Key: k").is(t, 200, "").body, 1<<20)
		idle()
	}
	g.do("POST /hooks", megabyte, signed("e", megabyte)...).is(t, 200, "")
	g.logged(`msg=delivery .*status=200`)
	idle()
	require.EqualValues(t, 2, s.runs.Load())
}
