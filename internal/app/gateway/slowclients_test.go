package gateway

import (
	"bufio"
	"crypto/rand"
	"fmt"
	"io"
	"net/http"
	"runtime"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/hapaxkv/hapax/internal/app/gateway/memory"
)

// longText has no period that is a power of two, so that parts in a wrong order show.
var longText = strings.Repeat(rand.Text()+"-", 37_000)

// forEachProtocol runs a test in a bubble. An HTTP/2 client buffers little, as a slow network does.
func forEachProtocol(t *testing.T, s *service, file string, test func(*testing.T, *running)) {
	for _, protocol := range []string{"HTTP1", "HTTP2"} {
		t.Run(protocol, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				g := startInBubble(t, s, nil, file)
				if protocol == "HTTP2" {
					g.useHTTP2()
					g.client.Transport.(*http.Transport).HTTP2 = &http.HTTP2Config{MaxReceiveBufferPerStream: 64 << 10}
				}
				test(t, g)
			})
		})
	}
}

// post returns when the response begins.
func (g *running) post(key string, body io.Reader) (*http.Response, error) {
	r, _ := http.NewRequest(http.MethodPost, g.url, body)
	r.Header.Set("Idempotency-Key", key)
	return g.client.Do(r)
}

func liveBytes() int {
	var m runtime.MemStats
	runtime.GC()
	runtime.ReadMemStats(&m)
	return int(m.HeapAlloc)
}

// It is not parallel, because it measures the heap.
func TestSlowReadersHoldNoMemoryAndNoPlace(t *testing.T) {
	const readers = 8
	file := "max-operations: 1\n" + oneRoute(shared)
	forEachProtocol(t, newService(t, echo), file, func(t *testing.T, g *running) {
		g.do("POST /", longText, "Idempotency-Key: warm").is(t, 200, "")
		for _, replayed := range []string{"", "true"} {
			before := liveBytes()
			var slow []*http.Response
			for i := range readers {
				res, err := g.post(fmt.Sprint(i), strings.NewReader(longText))
				require.NoError(t, err)
				require.Equal(t, replayed, res.Header.Get("Idempotency-Replayed"))
				slow = append(slow, res)
			}
			time.Sleep(time.Second)
			require.Zero(t, g.budgets.Buffers.UsedBytes())
			require.Less(t, liveBytes()-before, readers*len(longText)/2, "something still refers to the bodies")
			g.pay("other"+replayed).is(t, 200, "amount=1")
			for _, res := range slow {
				require.True(t, answerOf(res, nil).is(t, 200, "").body == longText)
			}
			until(t, func() bool { return g.budgets.Files.UsedBytes() == 0 })
		}
	})
}

func TestASlowReaderOfAResponseThatIsTooLongToStore(t *testing.T) {
	t.Parallel()
	forEachProtocol(t, newService(t, echo), oneRoute(shared+", max-response: 1048575"), func(t *testing.T, g *running) {
		r, _ := http.NewRequest(http.MethodPost, g.url+"/long", nil)
		r.Header.Set("Idempotency-Key", "k")
		res, err := g.client.Do(r)
		require.NoError(t, err)
		require.Zero(t, g.budgets.Operations.Taken())
		require.True(t, answerOf(res, nil).is(t, 200, "").body == megabyte)
		until(t, func() bool { return g.budgets.Buffers.UsedBytes() == 0 })
	})
}

func TestASlowReaderWithoutAFile(t *testing.T) {
	t.Parallel()
	forEachProtocol(t, newService(t, echo), "max-buffer-memory: 8MB\n"+oneRoute(shared), func(t *testing.T, g *running) {
		fill(&g.budgets.Files)
		readLate := func(meanwhile func()) answer {
			res, err := g.post("k", strings.NewReader(longText))
			require.NoError(t, err)
			meanwhile()
			time.Sleep(time.Second)
			return answerOf(res, nil)
		}
		require.True(t, readLate(func() {}).is(t, 200, "").body == longText)
		var free func()
		require.Zero(t, readLate(func() { free = fill(&g.budgets.Buffers) }).status, "it must not stay in a budget that is overdrawn")
		free()
		require.True(t, readLate(func() {}).is(t, 200, "").body == longText)
	})
}

// fill overdraws a budget.
func fill(b *memory.Budget) (free func()) {
	one, two := someShare(b), someShare(b)
	one.Force(1 << 40)
	two.Force(1 << 40)
	return func() {
		one.ShrinkTo(0)
		two.ShrinkTo(0)
	}
}

func TestSlowUploadsHoldNoMemoryAndNoPlace(t *testing.T) {
	t.Parallel()
	s := newService(t, echo)
	forEachProtocol(t, s, "max-operations: 1\nmax-buffer-memory: 4MB\n"+oneRoute(shared), func(t *testing.T, g *running) {
		const fastBytes = 900_000
		upload := func(key string) <-chan answer {
			body := io.MultiReader(strings.NewReader(longText[:fastBytes]), steady{strings.NewReader(longText[fastBytes:]), 2000, time.Second})
			defer time.Sleep(3500 * time.Millisecond)
			return g.inBackground(func() answer { return answerOf(g.post(key, body)) })
		}
		slow := []<-chan answer{upload("1"), upload("2"), upload("3")}
		require.Zero(t, g.budgets.Buffers.UsedBytes())
		require.Greater(t, g.budgets.Files.UsedBytes(), 3*fastBytes)
		g.do("POST /", longText, "Idempotency-Key: fast").is(t, 200, "")

		free := fill(&g.budgets.Files) // the rest of each body must arrive in memory
		g.budgets.Buffers.SetMax(100 << 20)
		for _, done := range append(slow, upload("4")) {
			require.True(t, (<-done).is(t, 200, "").body == longText)
		}
		free()
		require.True(t, (<-upload("5")).is(t, 200, "").body == longText)
		until(t, func() bool { return g.budgets.Buffers.UsedBytes()+g.budgets.Files.UsedBytes() == 0 })
	})
}

func TestAClientMustKeepAPace(t *testing.T) {
	t.Parallel()
	forEachProtocol(t, newService(t, echo), oneRoute(shared), func(t *testing.T, g *running) {
		upload := func(key string, bytesPerStep int) answer {
			const step = 990 * time.Millisecond // a write at the moment of the timeout could fail before the answer is read
			return answerOf(g.post(key, steady{strings.NewReader(longText[:20_000]), bytesPerStep, step}))
		}
		upload("a", 500).is(t, 200, "")
		upload("b", 300).is(t, 408, "slow-client")
	})
	s := newService(t, echo)
	synctest.Test(t, func(t *testing.T) { // a stream of HTTP/2 has a deadline for each frame
		g := startInBubble(t, s, nil, oneRoute(shared))
		download := func(bytesPerSecond int) answer {
			c, _ := g.open(postHead + "Content-Length: 20000\r\n\r\n" + longText[:20_000])
			return answerOf(http.ReadResponse(bufio.NewReader(steady{c, bytesPerSecond, time.Second}), nil))
		}
		download(500).is(t, 200, longText[:20_000])
		require.Zero(t, download(300).status)
	})
}
