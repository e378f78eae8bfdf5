package upstream

import (
	"context"
	"fmt"
	"net/http"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

const (
	inChunks = "Transfer-Encoding: chunked\r\n\r\n9\r\ndata: a\n\n\r\n0\r\n\r\n"
	stream   = "HTTP/1.1 200 OK\r\nContent-Type: text/event-stream\r\n" + inChunks
)

// llama.cpp announces keep-alive, and closes after each stream.
func TestNoRequestCrossesTheCloseAfterAStream(t *testing.T) {
	for name, c := range map[string]struct {
		usual    behaviour
		response string
		record   Recorder
	}{
		"buffered":       {likeUvicorn, stream, nil},
		"streamed":       {likeUvicorn, stream, recordAll},
		"with a length":  {likeUvicorn, "HTTP/1.1 200 OK\r\nContent-Type: text/event-stream\r\nContent-Length: 1\r\n\r\na", nil},
		"with a charset": {likeUvicorn, "HTTP/1.1 200 OK\r\nContent-Type: Text/Event-Stream ; charset=utf-8\r\n" + inChunks, nil},
		"from Go":        {likeGo, stream, nil},
	} {
		t.Run(name, func(t *testing.T) {
			inBubble(t, thenClosing(restTime-1, answering(c.usual, c.response)), func(t *testing.T, f *fake) {
				for range 3 {
					call := newCall(t.Context(), f.once, "a")
					call.Buffer.Record = c.record
					answerTo(t, call)
				}
				require.EqualValues(t, 3, f.runs.Load())
			})
		})
	}
}

func TestShortStreamsInARowWaitForNoRestAndSoonNeedNoProbe(t *testing.T) {
	inBubble(t, answering(likeUvicorn, stream), func(t *testing.T, f *fake) {
		payTenTimes := func() {
			for range 10 {
				require.Zero(t, timed(func() { pay(t, f.once) }))
				time.Sleep(restTime / 4)
			}
		}
		payTenTimes()
		probes := f.probes.Load()
		payTenTimes()
		require.Equal(t, probes, f.probes.Load())
	})
}

func TestARequestWaitsForTheConnectionThatRests(t *testing.T) {
	for _, probes := range []bool{true, false} {
		inBubble(t, answering(likeUvicorn, stream), func(t *testing.T, f *fake) {
			f.thread, f.once.options.Probe = make(chan struct{}, 1), probes
			pay(t, f.once)
			require.Equal(t, restTime, timed(func() { pay(t, f.once) }), "a service with one thread reads no other connection")
			connections, probes := f.connections.Load(), f.probes.Load()
			for _, gap := range []time.Duration{0, restTime / 2, restTime} {
				time.Sleep(gap)
				require.Equal(t, restTime-gap, timed(func() { pay(t, f.once) }))
			}
			require.Equal(t, connections, f.connections.Load())
			require.Equal(t, probes, f.probes.Load())
		})
	}
}

func TestARequestWaitsForNoRestWithoutNeed(t *testing.T) {
	for name, usual := range map[string]behaviour{
		"JSON in chunks":         answering(likeUvicorn, "HTTP/1.1 200 OK\r\nContent-Type: application/json\r\n"+inChunks),
		"the close has arrived":  thenClosing(0, answering(likeUvicorn, stream)),
		"Go takes another one":   answering(likeGo, stream),
		"Node takes another one": answering(likeNode, stream),
		"puma needs another one": answering(likePuma, stream),
	} {
		t.Run(name, func(t *testing.T) {
			inBubble(t, usual, func(t *testing.T, f *fake) {
				pay(t, f.once)
				time.Sleep(time.Millisecond)
				require.Zero(t, timed(func() { pay(t, f.once) }))
			})
		})
	}
}

func TestAnIdleConnectionGoesBeforeOneThatRests(t *testing.T) {
	inBubble(t, likeUvicorn, func(t *testing.T, f *fake) {
		streaming := newCall(t.Context(), f.once, "a")
		streaming.Connect()
		pay(t, f.once)
		f.next <- thenClosing(restTime-1, answering(nil, stream))
		answerTo(t, streaming)
		connections := f.connections.Load()
		require.Zero(t, timed(func() { pay(t, f.once) }))
		require.Equal(t, connections, f.connections.Load())
	})
}

func TestEachConnectionThatRestsTakesOneRequest(t *testing.T) {
	inBubble(t, answering(likeUvicorn, stream), func(t *testing.T, f *fake) {
		f.once.options.Probe = false
		pay(t, f.once)
		took := make(chan time.Duration)
		for range 2 {
			go func() { took <- timed(func() { assert.NoError(t, send(f.once, "a")) }) }()
		}
		require.Equal(t, []time.Duration{0, restTime}, []time.Duration{<-took, <-took})
	})
}

func TestARequestThatIsGivenUpDuringARestHasBegunNothing(t *testing.T) {
	inBubble(t, answering(likeUvicorn, stream), func(t *testing.T, f *fake) {
		f.thread = make(chan struct{}, 1)
		pay(t, f.once)
		ctx, cancel := context.WithTimeout(t.Context(), restTime/2)
		defer cancel()
		require.Equal(t, restTime/2, timed(func() { require.ErrorIs(t, sendWith(ctx, f.once, "a"), errUnreachable) }))
	})
}

func TestHTTP2NeedsNoRest(t *testing.T) {
	require.Zero(t, restAfter(&http.Response{ProtoMajor: 2, Header: http.Header{"Content-Type": {"text/event-stream"}}}))
}

// Nobody closes a Once, also not at a reload. And a service may close a connection that is idle for longer.
func TestAConnectionEndsAfterItsIdleTime(t *testing.T) {
	for _, response := range []string{empty(200), stream} {
		inBubble(t, answering(likeUvicorn, response), func(t *testing.T, f *fake) {
			for range 2 {
				pay(t, f.once)
				time.Sleep(idleTime - 1)
				synctest.Wait()
				require.EqualValues(t, 1, f.open.Load())
			}
			time.Sleep(time.Nanosecond)
			synctest.Wait()
			require.Zero(t, f.open.Load())
		})
	}
}

func TestAnIdleConnectionThatIsEndingGetsNoRequest(t *testing.T) {
	for name, end := range map[string]func(*fake){
		"net/http has not noticed the close yet": func(f *fake) { _ = f.newest.Load().CloseWrite() },
		"net/http has read a stray response":     func(f *fake) { fmt.Fprint(f.newest.Load(), empty(408)); synctest.Wait() },
		"its timer is about to close it":         func(f *fake) { f.once.idle[0].expiry.Stop() },
	} {
		t.Run(name, func(t *testing.T) {
			inBubble(t, likeGo, func(t *testing.T, f *fake) {
				pay(t, f.once)
				synctest.Wait()
				end(f)
				require.False(t, newCall(t.Context(), f.once, "a").Reuse())
			})
		})
	}
}

// A puma that is stopping sends the receipt for a later request on a connection, and then closes.
func TestOnlyABodyForPumaNeedsAnUnusedConnection(t *testing.T) {
	for name, c := range map[string]struct {
		usual  behaviour
		body   string
		reuses bool
	}{
		"puma":                 {likePuma, "a", false},
		"puma, without a body": {likePuma, "", true},
		"gunicorn":             {likeGthread, "a", true},
	} {
		inBubble(t, c.usual, func(t *testing.T, f *fake) {
			require.NoError(t, send(f.once, ""))
			before := f.connections.Load()
			require.NoError(t, send(f.once, c.body))
			require.Equal(t, c.reuses, f.connections.Load() == before, name)
		})
	}
}
