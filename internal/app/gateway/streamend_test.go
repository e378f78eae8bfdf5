package gateway

import (
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/hapaxkv/hapax/internal/app/ops"
	"github.com/hapaxkv/hapax/internal/clientkit/operation"
)

const (
	withEnd  = anyStream + `, stream-end: '^data: \[DONE\]$'`
	lastLine = "\ndata: [DONE]\n\n"
)

func TestAStreamWithoutItsLastLineIsBroken(t *testing.T) {
	t.Parallel()
	for mode, want := range map[string]struct {
		status int
		retry  string
	}{"hold": {409, "outcome-unknown"}, "strict": {409, "not-replayable"}, "lease": {200, "anew"}} {
		t.Run(mode, func(t *testing.T) {
			withStreams(t, withEnd+", wait: 0s, mode: "+mode, func(t *testing.T, s *generator, g *running) {
				res := g.beginStream("whole")
				s.deliver(t, res, "a\rdata: [DO")
				s.send("NE]", endPart)
				requireEnd(t, res, "NE]")
				requireEnd(t, g.beginStream("whole"), "a\rdata: [DONE]")

				res = g.beginStream("half")
				s.send("data: say data: [DONE]\n\n", endPart, "anew"+lastLine, endPart)
				requireBreak(t, res, "data: say data: [DONE]\n\n")
				g.payWhenEnded("half").is(t, want.status, want.retry)
				g.logged("no line matches stream-end")
				if mode == "hold" {
					require.Contains(t, g.whyUnknown(), "no line matched stream-end")
				}
			})
		})
	}
}

func TestAnErrorEventIsStoredExceptInLeaseMode(t *testing.T) {
	t.Parallel()
	const errorEvent = `data: {"error":{"message":"context size exceeded"}}` + "\n\n"
	for _, mode := range []string{"hold", "strict", "lease"} {
		t.Run(mode, func(t *testing.T) {
			withStreams(t, anyStream+", stream-format: openai, wait: 0s, mode: "+mode, func(t *testing.T, s *generator, g *running) {
				res := g.beginStream("k")
				s.send(errorEvent, endPart, errorEvent+lastLine, endPart)
				if mode != "lease" {
					requireEnd(t, res, errorEvent)
					requireEnd(t, g.beginStream("k"), errorEvent)
					return
				}
				requireBreak(t, res, errorEvent)
				g.logged("an error event, which lease mode does not store")
				g.payWhenEnded("k").is(t, 200, lastLine)
				requireEnd(t, g.beginStream("k"), errorEvent+lastLine)
				require.EqualValues(t, 2, s.runs.Load())
			})
		})
	}
}

// newDescribedService answers as the header Answer says: a status, and then pairs of a header and its value.
func newDescribedService(t *testing.T, body string) *service {
	return newServiceWithHTTP2(t, func(w http.ResponseWriter, r *http.Request) {
		head := strings.Fields(r.Header.Get("Answer"))
		w.Header().Set("Content-Type", "text/event-stream")
		for i := 1; i < len(head); i += 2 {
			w.Header().Set(head[i], head[i+1])
		}
		status, _ := strconv.Atoi(head[0])
		w.WriteHeader(status)
		w.(http.Flusher).Flush()
		fmt.Fprint(w, body)
	})
}

func TestWhichResponsesNeedALastLine(t *testing.T) {
	t.Parallel()
	g := start(t, newDescribedService(t, "half"), oneRoute(withEnd))
	const breaks = 0
	for head, want := range map[string]int{
		"200": breaks, "201 Hapax-Outcome done": breaks, "200 Content-Encoding identity": breaks,
		"200 Content-Type Text/Event-Stream;charset=utf-8": breaks, "200 Content-Type application/x-ndjson": breaks,
		"200 Content-Type application/jsonl": breaks, "200 Content-Length 4": 502,
		"200 Content-Encoding none": breaks, "200 Content-Encoding UTF-8": breaks, "200 Content-Encoding none,GZIP": 200,
		"200 Content-Type application/json": 200, "200 Content-Encoding br": 200, "204": 204, "400": 400,
		"200 Hapax-Outcome nothing-done": 200, "200 Hapax-Outcome unknown": 200,
	} {
		require.Equal(t, want, g.pay(fmt.Sprintf("%x", head), "Answer: "+head).status, head)
	}
	g.raw("POST /pay HTTP/1.0\r\nIdempotency-Key: old\r\nAnswer: 200\r\nContent-Length: 0\r\n\r\n").is(t, 502, "no-answer")
}

func TestHalfAStreamAboveMaxResponseBreaksOnlyForItsClient(t *testing.T) {
	t.Parallel()
	s := newDescribedService(t, longText)
	for _, upstream := range []string{s.URL, s.h2cURL()} {
		g := startOn(t, newStore(t), upstream, oneRoute(withEnd+", max-response: 1KB"))
		for key, head := range map[string]string{"chunks": "200", "length": fmt.Sprint("200 Content-Length ", len(longText))} {
			g.pay(key, "Answer: "+head).is(t, 0, io.ErrUnexpectedEOF.Error())
			g.pay(key).is(t, 409, "not-replayable")
		}
	}
}

func TestASilentStreamBreaks(t *testing.T) {
	withStreams(t, streamed+", stream-idle: 20ms", func(t *testing.T, _ *generator, g *running) {
		requireBreak(t, g.beginStream("k"), "")
		g.payWhenEnded("k").is(t, 409, "outcome-unknown")
		g.logged("sent nothing for stream-idle")
		require.Contains(t, g.whyUnknown(), "sent nothing for stream-idle")
		g.raw("POST /pay HTTP/1.0\r\nIdempotency-Key: old\r\nContent-Length: 0\r\n\r\n").is(t, 504, "no-answer")
	})
}

// whyUnknown waits for the store's only note of a failure, and returns what 'hapax ops show' makes of it.
func (g *running) whyUnknown() string {
	ctx, rdb := g.t.Context(), g.store.Redis()
	var notes []string
	until(g.t, func() bool {
		notes = rdb.Keys(ctx, operation.FailureKey("*")).Val()
		return len(notes) > 0
	})
	o := ops.Operation{State: ops.Unknown}
	require.NoError(g.t, json.Unmarshal([]byte(rdb.Get(ctx, notes[0]).Val()), &o.Failure))
	return o.WhyUnknown()
}
