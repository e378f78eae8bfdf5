package gateway

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/hapaxkv/hapax/internal/clientkit/digest"
	"github.com/hapaxkv/hapax/internal/clientkit/operation"
	"github.com/hapaxkv/hapax/internal/testkit/testserver"
	"github.com/hapaxkv/hapax/internal/testkit/testsize"
)

const joinable = streamed + ", stream-join: true"

// join returns when a retry has the head, and the bytes so far.
func (g *running) join(key, soFar string) *http.Response {
	g.t.Helper()
	res := g.beginStream(key)
	require.Equal(g.t, "true", res.Header.Get("Idempotency-Replayed"))
	got, err := io.ReadAll(io.LimitReader(res.Body, int64(len(soFar))))
	require.NoError(g.t, err)
	require.True(g.t, soFar == string(got))
	return res
}

func TestARetryJoinsTheRunningStream(t *testing.T) {
	withStreams(t, joinable+", wait: 0s", func(t *testing.T, s *generator, g *running) {
		first := g.beginStream("k")
		require.Contains(t, first.Header, "Set-Cookie")
		s.deliver(t, first, "a")
		first.Body.Close()
		g.reload(s.service, oneRoute(joinable))

		follower, lagging, leaving := g.join("k", "a"), g.join("k", ""), g.join("k", "a")
		require.Equal(t, "no", follower.Header.Get("X-Accel-Buffering"))
		require.Equal(t, "text/event-stream", follower.Header.Get("Content-Type"))
		require.NotContains(t, follower.Header, "Set-Cookie")
		require.NotContains(t, follower.Header, outcomeHeader)
		require.EqualValues(t, 1, g.budgets.Operations.Taken())
		require.Equal(t, 4, g.budgets.Streams.UsedBytes())
		leaving.Body.Close()
		until(t, func() bool { return g.budgets.Streams.UsedBytes() == 3 })

		s.deliver(t, follower, longText)
		s.send("z", endPart)
		requireEnd(t, follower, "z")
		requireEnd(t, g.beginStream("k"), "a"+longText+"z")
		requireEnd(t, lagging, "a"+longText+"z")
		require.EqualValues(t, 1, s.runs.Load())
		g.logged("(?s)(outcome=joined.*){3}")
	})
}

func TestOnlyTheSameRequestOfTheSameCallerJoins(t *testing.T) {
	withStreams(t, "scope: authorization, stream: true, stream-format: http, stream-join: true, timeout: 1h, wait: 0s", func(t *testing.T, s *generator, g *running) {
		begin := func(caller, body string) *http.Response {
			r, _ := http.NewRequest(http.MethodPost, g.url+"/pay", strings.NewReader(body))
			r.Header = http.Header{"Idempotency-Key": {"k"}, "Authorization": {caller}}
			res, err := g.client.Do(r)
			require.NoError(t, err)
			t.Cleanup(func() { res.Body.Close() })
			return res
		}
		alice := begin("alice", "amount=1")
		s.deliver(t, alice, "for alice")
		require.Equal(t, 422, begin("alice", "amount=2").StatusCode)
		host := strings.TrimPrefix(g.url, "http://")
		g.raw("POST /pay HTTP/1.0\r\nHost: "+host+"\r\nIdempotency-Key: k\r\nAuthorization: alice\r\nContent-Length: 8\r\n\r\namount=1").is(t, 409, "in-progress")
		bob, retry := begin("bob", "amount=1"), begin("alice", "amount=1")
		require.EqualValues(t, 2, s.runs.Load())
		s.send(endPart, endPart)
		requireEnd(t, bob, "")
		requireEnd(t, retry, "for alice")
		requireEnd(t, alice, "")
	})
}

func TestAWaitingRetryJoinsWhenTheHeadArrives(t *testing.T) {
	t.Parallel()
	head, end := make(chan struct{}), make(chan struct{})
	s := newService(t, func(w http.ResponseWriter, _ *http.Request) {
		<-head
		fmt.Fprint(w, "a")
		w.(http.Flusher).Flush()
		<-end
		fmt.Fprint(w, "z")
	})
	g := start(t, s, oneRoute(joinable))
	first := g.inBackground(func() answer { return g.pay("k") })
	until(t, func() bool { return s.runs.Load() == 1 })
	go func() {
		until(t, func() bool { return g.earlyAttempts.Load() == 2 })
		close(head)
	}()
	retry := g.join("k", "a")
	close(end)
	answerOf(retry, nil).is(t, 200, "z")
	(<-first).is(t, 200, "az")
}

func TestAFollowerEndsNormallyOnlyIfTheStreamIsStored(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		settings string
		fail     func(*testing.T, *generator, *running)
		status   int
		retry    string
	}{
		"crash":      {"", func(_ *testing.T, s *generator, _ *running) { s.send(crashPart) }, 409, "outcome-unknown"},
		"stream-end": {", stream-end: never", func(_ *testing.T, s *generator, _ *running) { s.send(endPart) }, 409, "outcome-unknown"},
		"max-response": {", max-response: 1KB", func(_ *testing.T, s *generator, _ *running) {
			s.send(strings.Repeat("b", 1024), endPart)
		}, 409, "not-replayable"},
		"full file": {"", func(t *testing.T, s *generator, g *running) {
			defer fill(&g.budgets.Files)()
			s.send("b", endPart)
			g.logged("the rest of the stream was buffered")
		}, 200, "ab"},
		"lost key": {"", func(t *testing.T, s *generator, g *running) {
			rdb := g.store.Redis().(*redis.Client)
			require.Equal(t, 1, testserver.Delete(t, rdb, digest.RecordKey(digest.DefaultPrefix, s.last.Load().Header.Get(operationHeader))))
			other := newGateway(t, &redis.Options{Addr: rdb.Options().Addr, ReadTimeout: patience}, newService(t, nil).URL, oneRoute(streamed))
			other.runPatiently()
			other.pay("k").is(t, 201, "run")
			s.send(endPart)
		}, 201, "run 1"},
	} {
		t.Run(name, func(t *testing.T) {
			route := joinable + c.settings
			if name == "stream-end" {
				route = anyStream + ", stream-join: true" + c.settings
			}
			withStreams(t, route, func(t *testing.T, s *generator, g *running) {
				first := g.beginStream("k")
				s.deliver(t, first, "a")
				follower := g.join("k", "a")
				c.fail(t, s, g)
				_, err := io.ReadAll(follower.Body)
				require.Error(t, err, "the follower has ended normally")
				g.payWhenEnded("k").is(t, c.status, c.retry)
				require.EqualValues(t, 1, s.runs.Load())
			})
		})
	}
}

func TestAFollowerGetsItsQuotaBackOnce(t *testing.T) {
	t.Parallel()
	s := newGenerator(t)
	g := start(t, s.service, oneRoute(joinable+", new-keys: 1000/1h"))
	first := g.beginStream("k")
	left := &g.firstRoute().quota.of("").left
	before := left.Load()
	require.NotZero(t, before)
	follower := g.join("k", "")
	s.send(endPart)
	requireEnd(t, follower, "")
	requireEnd(t, first, "")
	g.logged("outcome=joined")
	require.Equal(t, before, left.Load())
}

func TestAFollowerBreaksIfAnotherRequestHasTakenTheKey(t *testing.T) {
	t.Parallel()
	s := newGenerator(t)
	g := start(t, s.service, oneRoute(joinable))
	s.deliver(t, g.beginStream("k"), "a")
	follower := g.join("k", "a")
	rdb := g.store.Redis().(*redis.Client)
	require.Equal(t, 1, testserver.Delete(t, rdb, digest.RecordKey(digest.DefaultPrefix, s.last.Load().Header.Get(operationHeader))))
	other := newGateway(t, &redis.Options{Addr: rdb.Options().Addr, ReadTimeout: patience}, newService(t, nil).URL, oneRoute(streamed))
	other.runPatiently()
	other.do("POST /pay", "amount=2", "Idempotency-Key: k").is(t, 201, "run")
	s.send(endPart)
	_, err := io.ReadAll(follower.Body)
	require.Error(t, err, "the follower has ended normally")
}

func TestARetryWithoutAPlaceForAStreamDoesNotJoin(t *testing.T) {
	t.Parallel()
	s := newGenerator(t)
	g := start(t, s.service, oneRoute(joinable+", wait: 0s"))
	first := g.beginStream("k")
	g.budgets.Streams.SetMax(1)
	require.Equal(t, http.StatusConflict, g.beginStream("k").StatusCode)
	s.send(endPart)
	requireEnd(t, first, "")
}

// gatedClaims is a store in which each claim waits for an item of turns.
type gatedClaims struct {
	operation.Store
	turns chan struct{}
}

func (s gatedClaims) Claim(ctx context.Context, q *operation.Request, a operation.Attempt) (operation.Record, error) {
	<-s.turns
	return s.Store.Claim(ctx, q, a)
}

// The request releases its claim while it connects, and another one begins the stream before it claims again.
func TestARequestThatHasGot504DoesNotJoin(t *testing.T) {
	t.Parallel()
	silent, _, wake := silentService(t, nil)
	g := startImpatient(t, newStore(t), silent, oneRoute(shared+", stream: true, stream-format: http, stream-join: true, timeout: 20ms, max-wait: 1h, wait: 1h"))
	turns := make(chan struct{}, 1)
	turns <- struct{}{}
	wrapStore(g.firstRoute(), func(store operation.Store) operation.Store { return gatedClaims{store, turns} })
	g.pay("k").is(t, 504, "still-running")
	s := newGenerator(t)
	g.reload(s.service, oneRoute(joinable))
	first := g.beginStream("k")
	close(turns)
	wake()
	until(t, func() bool { return g.earlyAttempts.Load() == 1 })
	s.send(endPart)
	requireEnd(t, first, "")
	g.logged(`(?s)msg=request .*msg=request `)
	require.Contains(t, g.out.String(), "status=504 outcome=in-progress")
	require.Zero(t, silent.runs.Load())
}

func TestARetryWaitsIfThereIsNothingToJoin(t *testing.T) {
	s := newGenerator(t)
	g := start(t, s.service, oneRoute(joinable+", wait: 0s"))
	host := strings.TrimPrefix(g.url, "http://")
	g.open("POST /pay HTTP/1.0\r\nHost: " + host + "\r\nIdempotency-Key: buffered\r\nContent-Length: 8\r\n\r\namount=1")
	g.logged("its client uses HTTP/1.0")
	g.pay("buffered").is(t, 409, "in-progress")

	t.Setenv("TMPDIR", filepath.Join(t.TempDir(), "missing"))
	first := g.beginStream("no-file")
	g.pay("no-file").is(t, 409, "in-progress")
	s.send(endPart, endPart)
	requireEnd(t, first, "")
}

func TestNobodyJoinsAfterALostLease(t *testing.T) {
	t.Parallel()
	s := newGenerator(t)
	g := start(t, s.service, oneRoute(joinable+", wait: 0s, lease: 3s"))
	first := g.beginStream("k")
	record := digest.RecordKey(digest.DefaultPrefix, s.last.Load().Header.Get(operationHeader))
	require.Equal(t, 1, testserver.Delete(t, g.store.Redis(), record))
	until(t, func() bool { // until the next renewal has failed
		retry := g.beginStream("k")
		defer retry.Body.Close()
		return retry.Header["Idempotency-Replayed"] == nil
	})
	first.Body.Close()
	s.send(endPart, endPart)
}

func TestAFollowerGoesWhenItStallsButNotInASilence(t *testing.T) {
	testsize.Slow(t)
	t.Parallel()
	s := newGenerator(t)
	g := start(t, s.service, "client-timeout: 1s\n"+oneRoute(joinable+", max-response: 4032KB"))
	g.beginStream("k").Body.Close()
	withHTTP1 := g.join("k", "")
	g.useHTTP2() // the kernel's buffers would take the whole stream
	g.client.Transport.(*http.Transport).HTTP2 = &http.HTTP2Config{MaxReceiveBufferPerStream: 64 << 10}
	stalled := g.join("k", "")
	time.Sleep(3 * g.config.ClientTimeout / 2)
	require.Equal(t, 3, g.budgets.Streams.UsedBytes())
	withHTTP1.Body.Close()
	s.send(longText)
	until(t, func() bool { return g.budgets.Streams.UsedBytes() == 1 })
	s.send(endPart)
	_, err := io.ReadAll(stalled.Body)
	require.Error(t, err)
}

// Requests with one key arrive before the head, between the parts, and after the end. Some leave halfway.
func TestJoinsAtRandomMoments(t *testing.T) {
	withStreams(t, joinable, func(t *testing.T, s *generator, g *running) {
		random := rand.New(rand.NewPCG(testsize.Seed(t), 0))
		streams := testsize.Of(15, 300)
		for i := range streams {
			key, parts := fmt.Sprint("k", i), make([]string, 1+random.IntN(30))
			for j := range parts {
				parts[j] = strings.Repeat(fmt.Sprintf("%d.%d ", i, j), 1+random.IntN(1<<random.IntN(12)))
			}
			want := []byte(strings.Join(parts, ""))
			var clients sync.WaitGroup
			call := func() {
				mostBytes := len(want) + 1
				if random.IntN(4) == 0 {
					mostBytes = random.IntN(len(want))
				}
				clients.Go(func() {
					res, err := g.post(key, nil)
					if !assert.NoError(t, err) {
						return
					}
					defer res.Body.Close()
					got, err := io.ReadAll(io.LimitReader(res.Body, int64(mostBytes)))
					assert.NoError(t, err)
					assert.True(t, bytes.Equal(want[:min(mostBytes, len(want))], got), "%s: got %d of %d bytes: %.200q", key, len(got), len(want), got)
				})
			}
			for range 1 + random.IntN(3) {
				call()
			}
			until(t, func() bool { return s.runs.Load() > int64(i) })
			for _, part := range append(parts, endPart) {
				s.send(part)
				time.Sleep(time.Duration(random.IntN(500)) * time.Microsecond)
				if random.IntN(3) == 0 || part == endPart {
					call()
				}
			}
			clients.Wait()
		}
		require.EqualValues(t, streams, s.runs.Load())
		t.Log(strings.Count(g.out.String(), "outcome=joined"), "requests have joined")
	})
}
