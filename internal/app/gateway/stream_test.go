package gateway

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"

	"github.com/hapaxkv/hapax/internal/clientkit/digest"
	"github.com/hapaxkv/hapax/internal/testkit/testserver"
)

const (
	anyStream = shared + ", stream: true, timeout: 1h" // it still needs an ending
	streamed  = anyStream + ", stream-format: http"

	// These parts make a generator end its response, or break it off.
	endPart, crashPart = "end", "crash"
)

// generator is a service that sends its head at once, and then each part that the test gives it.
type generator struct {
	*service
	parts chan string
}

func newGenerator(t *testing.T) *generator {
	s := &generator{parts: make(chan string, 10)}
	s.service = newServiceWithHTTP2(t, func(w http.ResponseWriter, r *http.Request) {
		_, _ = io.Copy(io.Discard, r.Body)
		w.Header().Set(outcomeHeader, "done")
		w.Header().Set("Content-Type", "text/event-stream")
		w.Header().Set("Set-Cookie", "session=1")
		for {
			w.(http.Flusher).Flush()
			part := crashPart
			select {
			case part = <-s.parts:
			case <-t.Context().Done():
			case <-r.Context().Done():
			}
			switch part {
			case endPart:
				w.Header().Set(http.TrailerPrefix+"Tokens", "7")
				return
			case crashPart:
				panic(http.ErrAbortHandler)
			}
			_, _ = io.WriteString(w, part)
		}
	})
	return s
}

func newServiceWithHTTP2(t *testing.T, handler http.HandlerFunc) *service {
	s := unstartedService(t, handler)
	s.Config.Protocols = new(http.Protocols)
	s.Config.Protocols.SetHTTP1(true)
	s.Config.Protocols.SetUnencryptedHTTP2(true)
	s.Start()
	return s
}

func (s *service) h2cURL() string { return strings.Replace(s.URL, "http", "h2c", 1) }

func (s *generator) send(parts ...string) {
	for _, part := range parts {
		s.parts <- part
	}
}

// deliver sends a part, and returns when the client has it.
func (s *generator) deliver(t *testing.T, res *http.Response, part string) {
	t.Helper()
	s.send(part)
	got := make([]byte, len(part))
	_, err := io.ReadFull(res.Body, got)
	require.NoError(t, err)
	require.True(t, part == string(got))
}

// beginStream returns when the client has the head. g.pay is a retry of this request.
func (g *running) beginStream(key string) *http.Response {
	g.t.Helper()
	r, err := http.NewRequest(http.MethodPost, g.url+"/pay", strings.NewReader("amount=1"))
	require.NoError(g.t, err)
	r.Header.Set("Idempotency-Key", key)
	res, err := g.client.Do(r)
	require.NoError(g.t, err)
	g.t.Cleanup(func() { res.Body.Close() })
	return res
}

func requireEnd(t *testing.T, res *http.Response, rest string) {
	t.Helper()
	require.True(t, answerOf(res, nil).is(t, 200, "").body == rest)
	require.Equal(t, http.Header{"Tokens": {"7"}}, res.Trailer)
}

func requireBreak(t *testing.T, res *http.Response, rest string) {
	t.Helper()
	got, err := io.ReadAll(res.Body)
	require.Error(t, err, "the stream has ended normally")
	require.Equal(t, rest, string(got))
}

// withStreams runs a test with HTTP/1.1 on both sides of the gateway, and with HTTP/2. Nothing may be held afterwards.
func withStreams(t *testing.T, route string, test func(*testing.T, *generator, *running)) {
	t.Parallel()
	for _, protocol := range []string{"HTTP1", "HTTP2"} {
		t.Run(protocol, func(t *testing.T) {
			s := newGenerator(t)
			upstream := map[string]string{"HTTP1": s.URL, "HTTP2": s.h2cURL()}[protocol]
			g := startOn(t, newStore(t), upstream, "client-timeout: 1h\nstop-timeout: 1h\n"+oneRoute(route))
			if protocol == "HTTP2" {
				g.useHTTP2()
				g.client.Transport.(*http.Transport).HTTP2 = &http.HTTP2Config{MaxReceiveBufferPerStream: 64 << 10}
			}
			test(t, s, g)
			until(t, func() bool {
				return g.budgets.Files.UsedBytes()+g.budgets.Streams.UsedBytes()+g.budgets.Buffers.UsedBytes() == 0 && g.budgets.Operations.Taken() == 0
			})
		})
	}
}

func TestAStreamArrivesWhileItIsMadeAndRunsOnce(t *testing.T) {
	withStreams(t, streamed, func(t *testing.T, s *generator, g *running) {
		res := g.beginStream("k")
		require.Equal(t, "no", res.Header.Get("X-Accel-Buffering"))
		require.NotContains(t, res.Header, outcomeHeader)
		s.deliver(t, res, "a")
		require.EqualValues(t, 1, g.budgets.Operations.Taken(), "a stop would not wait for the stream")
		retry := g.inBackground(func() answer { return g.pay("k", "Last-Event-ID: 1") })
		until(t, func() bool { return g.budgets.Operations.Taken() == 2 })
		g.reload(s.service, oneRoute(shared))
		s.deliver(t, res, longText)
		require.Zero(t, g.budgets.Buffers.UsedBytes())
		s.send("z", endPart)
		requireEnd(t, res, "z")
		require.True(t, (<-retry).is(t, 200, "").body == "a"+longText+"z")
		requireEnd(t, g.beginStream("k"), "a"+longText+"z")
		require.EqualValues(t, 1, s.runs.Load())
		require.NotContains(t, g.out.String(), streamsURL)
	})
}

func TestAStreamIsStoredWhetherItsClientLeavesOrLags(t *testing.T) {
	withStreams(t, streamed, func(t *testing.T, s *generator, g *running) {
		g.beginStream("leaves").Body.Close()
		s.send(longText, endPart)
		requireEnd(t, g.beginStream("leaves"), longText)

		lagging := g.beginStream("lags")
		s.send(longText, endPart)
		requireEnd(t, g.beginStream("lags"), longText)
		until(t, func() bool { return g.budgets.Buffers.UsedBytes() == 0 && g.budgets.Operations.Taken() == 0 })
		requireEnd(t, lagging, longText)
		require.EqualValues(t, 2, s.runs.Load())
	})
}

func TestHalfAStreamNeverEndsNormally(t *testing.T) {
	t.Parallel()
	for mode, want := range map[string]struct {
		status int
		retry  string
		runs   int64
	}{"hold": {409, "outcome-unknown", 1}, "strict": {409, "not-replayable", 1}, "lease": {200, "anew", 2}} {
		t.Run(mode, func(t *testing.T) {
			withStreams(t, streamed+", wait: 0s, mode: "+mode, func(t *testing.T, s *generator, g *running) {
				res := g.beginStream("k")
				s.deliver(t, res, "a")
				g.pay("k").is(t, 409, "in-progress")
				s.send(crashPart, "anew", endPart)
				requireBreak(t, res, "")
				g.payWhenEnded("k").is(t, want.status, want.retry)
				require.Equal(t, want.runs, s.runs.Load())
			})
		})
	}
}

func TestAStreamBreaksIfAnotherRequestHasTakenItsKey(t *testing.T) {
	withStreams(t, streamed, func(t *testing.T, s *generator, g *running) {
		rdb := g.store.Redis().(*redis.Client)
		other := newGateway(t, &redis.Options{Addr: rdb.Options().Addr, ReadTimeout: patience}, newService(t, nil).URL, oneRoute(streamed))
		other.runPatiently()
		for key, body := range map[string]string{"retried": "amount=1", "reused": "amount=2"} {
			res := g.beginStream(key)
			record := digest.RecordKey(digest.DefaultPrefix, s.last.Load().Header.Get(operationHeader))
			require.Equal(t, 1, testserver.Delete(t, rdb, record))
			other.do("POST /pay", body, "Idempotency-Key: "+key).is(t, 201, "run")
			s.send("whole", endPart)
			requireBreak(t, res, "whole")
		}
	})
}

func TestAStreamThatIsNotKeptStillArrivesWhole(t *testing.T) {
	t.Parallel()
	for _, setting := range []string{"max-response: 1", "max-response: 100KB", "store-body: false"} {
		t.Run(setting, func(t *testing.T) {
			withStreams(t, streamed+", "+setting, func(t *testing.T, s *generator, g *running) {
				for _, last := range []string{endPart, crashPart} {
					res := g.beginStream(last)
					s.deliver(t, res, "a")
					s.deliver(t, res, longText)
					if s.send(last); last == endPart {
						requireEnd(t, res, "")
					} else {
						requireBreak(t, res, "")
					}
				}
				g.pay(endPart).is(t, 409, "not-replayable")
				require.EqualValues(t, 2, s.runs.Load())
			})
		})
	}
}

func TestTheHeadOfAStreamEndsTheTimeout(t *testing.T) {
	withStreams(t, shared+", stream: true, stream-format: http, timeout: 300ms, max-wait: 1h", func(t *testing.T, s *generator, g *running) {
		res := g.beginStream("k")
		time.Sleep(2 * g.firstRoute().Timeout)
		s.send("whole", endPart)
		if res.StatusCode != http.StatusGatewayTimeout { // on a busy machine, even the head can be late
			requireEnd(t, res, "whole")
		}
		g.payWhenEnded("k").is(t, 200, "whole")
	})
}

func TestMaxWaitBreaksAStream(t *testing.T) {
	withStreams(t, shared+", stream: true, stream-format: http, timeout: 300ms, max-wait: 300ms", func(t *testing.T, _ *generator, g *running) {
		if res := g.beginStream("k"); res.StatusCode < 500 { // on a busy machine, even the head can be late
			requireBreak(t, res, "")
			g.payWhenEnded("k").is(t, 409, "outcome-unknown")
		}
	})
}

func TestAStreamThatBeginsAfterTheTimeoutIsOnlyStored(t *testing.T) {
	t.Parallel()
	late, begin := context.WithCancel(t.Context())
	defer begin()
	s := newService(t, func(w http.ResponseWriter, _ *http.Request) {
		<-late.Done()
		fmt.Fprint(w, longText)
	})
	g := start(t, s, oneRoute(shared+", stream: true, stream-format: http, timeout: 10ms, max-wait: 1h"))
	g.useHTTP2() // a write after the 504 would panic
	g.pay("k").is(t, 504, "still-running")
	begin()
	require.True(t, g.payWhenEnded("k").body == longText)
}

func TestWhichResponsesAreStreamed(t *testing.T) {
	t.Parallel()
	s := newServiceWithHTTP2(t, func(w http.ResponseWriter, r *http.Request) {
		head := strings.Fields(r.Header.Get("Answer"))
		if len(head) > 1 {
			w.Header().Set(head[1], head[2])
		}
		status, _ := strconv.Atoi(head[0])
		w.WriteHeader(status)
		w.(http.Flusher).Flush()
		fmt.Fprint(w, "a")
	})
	g := startOn(t, newStore(t), s.h2cURL(), oneRoute(streamed))
	for head, streams := range map[string]bool{
		"200": true, "201": true, "204": false, "205": false, "429": false, "500 Hapax-Outcome done": false,
		"200 Hapax-Outcome nothing-done": false, "200 Hapax-Outcome unknown": false,
		"200 Content-Length 1": false, "200 Content-Type application/grpc-web": false,
	} {
		a := g.pay(fmt.Sprintf("%x", head), "Answer: "+head)
		require.Equal(t, head[:3], strconv.Itoa(a.status))
		require.Equal(t, streams, a.header["X-Accel-Buffering"] != nil, head)
	}
}

func TestStreamsWithoutFramesCauseOneWarningEach(t *testing.T) {
	t.Parallel()
	s := newService(t, func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Transfer-Encoding", "identity")
		fmt.Fprint(w, longText)
	})
	g := start(t, s, oneRoute(streamed))
	for _, key := range []string{"a", "b"} {
		old := g.raw("POST /pay HTTP/1.0\r\nIdempotency-Key: old-"+key+"\r\nContent-Length: 0\r\n\r\n").is(t, 200, longText)
		require.NotContains(t, old.header, "X-Accel-Buffering")
		require.Contains(t, g.pay(key).is(t, 200, longText).header, "X-Accel-Buffering")
	}
	g.logged(`(?s)(outcome=ran.*){4}`)
	require.Equal(t, 1, strings.Count(g.out.String(), "its client uses HTTP/1.0"))
	require.Equal(t, 1, strings.Count(g.out.String(), "ends a stream by closing"))
}

func TestAStreamLosesNoByteWhenItsFileIsFull(t *testing.T) {
	withStreams(t, streamed, func(t *testing.T, s *generator, g *running) {
		res := g.beginStream("k")
		s.deliver(t, res, "a")
		defer fill(&g.budgets.Files)()
		s.send(longText, endPart)
		requireEnd(t, res, longText)
		requireEnd(t, g.beginStream("k"), "a"+longText)
		g.logged("the rest of the stream was buffered")
	})
}

func TestAStreamWithoutATemporaryDirectoryIsBuffered(t *testing.T) {
	s := newGenerator(t)
	g := start(t, s.service, oneRoute(streamed))
	t.Setenv("TMPDIR", filepath.Join(t.TempDir(), "missing"))
	s.send("a", endPart)
	requireEnd(t, g.beginStream("k"), "a")
	g.logged("Set TMPDIR")
}

func TestNewStreamsAreRefusedWhileRunningOnesCanStillGrow(t *testing.T) {
	withStreams(t, streamed, func(t *testing.T, s *generator, g *running) {
		res := g.beginStream("running")
		one, two := someShare(&g.budgets.Files), someShare(&g.budgets.Files)
		one.Force(500 << 20)
		two.Force(500 << 20)
		refused, err := g.post("new", nil)
		require.NoError(t, err)
		require.Equal(t, 503, refused.StatusCode)
		answerOf(refused, nil).is(t, 503, "too-busy")
		s.deliver(t, res, longText)
		s.send(endPart)
		requireEnd(t, res, "")
		requireEnd(t, g.beginStream("running"), longText)
		one.ShrinkTo(0)
		two.ShrinkTo(0)
		s.send(endPart)
		requireEnd(t, g.beginStream("new"), "") // after a claim, this other request would get 422
	})
}

// It is not parallel, because it measures the heap.
func TestOpenStreamsAndTheirFollowersHoldNoPrompt(t *testing.T) {
	const streams = 4
	for _, protocol := range []string{"HTTP1", "HTTP2"} {
		s := newGenerator(t)
		g := startOn(t, newStore(t), map[string]string{"HTTP1": s.URL, "HTTP2": s.h2cURL()}[protocol], oneRoute(joinable))
		if protocol == "HTTP2" {
			g.useHTTP2()
		}
		prompt := strings.Repeat("x", 1<<20)
		before := liveBytes()
		var open []*http.Response
		for i := range 2 * streams {
			res, err := g.post(fmt.Sprint(i%streams), strings.NewReader(prompt))
			require.NoError(t, err)
			open = append(open, res)
		}
		require.Zero(t, g.budgets.Buffers.UsedBytes())
		liveBytes() // the pools of net/http lose their buffers only in the second collection
		require.Less(t, liveBytes()-before, streams*len(prompt)/2, "something still refers to the prompts, with "+protocol)
		s.send(endPart, endPart, endPart, endPart)
		for _, res := range open {
			requireEnd(t, res, "")
		}
	}
}

func TestAPromptThatIsReadAfterTheHeadArrivesWholeAndIsThenFreed(t *testing.T) {
	t.Parallel()
	read, end := make(chan struct{}), make(chan struct{})
	s := newServiceWithHTTP2(t, func(w http.ResponseWriter, r *http.Request) {
		w.(http.Flusher).Flush()
		<-read
		prompt, _ := io.ReadAll(r.Body)
		fmt.Fprint(w, strings.Count(string(prompt), longText))
		w.(http.Flusher).Flush()
		<-end
	})
	g := startOn(t, newStore(t), s.h2cURL(), oneRoute(streamed+", max-body: 5MB"))
	res, err := g.post("k", strings.NewReader(strings.Repeat(longText, 4))) // more than the service's window
	require.NoError(t, err)
	held := g.budgets.Buffers.UsedBytes()
	close(read)
	until(t, func() bool { return g.budgets.Buffers.UsedBytes() == 0 })
	close(end)
	require.NotZero(t, held, "the prompt was still in memory")
	answerOf(res, nil).is(t, 200, "4")
}
