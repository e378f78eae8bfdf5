package gateway

import (
	"context"
	"fmt"
	"io"
	"maps"
	"net/http"
	"sync"

	"github.com/hapaxkv/hapax/internal/app/gateway/attempt"
	"github.com/hapaxkv/hapax/internal/app/gateway/live"
	"github.com/hapaxkv/hapax/internal/app/gateway/memory"
	"github.com/hapaxkv/hapax/internal/clientkit/httpop"
)

const streamsURL = "https://github.com/hapaxkv/hapax/blob/main/docs/gateway-streams.md"

// liveResponse is what a responder has on a route with stream.
type liveResponse struct {
	route *route
	place *memory.Share // nil unless the response may be streamed
	name  *live.Name    // nil without stream-join

	// These are set in stateStreaming. Nothing else may write to the client while the sender runs.
	feed     *live.Feed
	reader   *live.Reader
	withdraw func() // nil without stream-join
	sender   sync.WaitGroup
	sendErr  error
}

// Follow implements attempt.Client.
func (w *responder) Follow(res *http.Response, body io.Reader, lapsed func() bool) (again io.Reader, sizeBytes int) {
	l := &w.stream
	w.asker.dropBody()
	if !w.request.ProtoAtLeast(1, 1) {
		if l.route.oldClientWarning.Raise() {
			w.g.log.Warn("A stream is buffered, because its client uses HTTP/1.0, in which half a stream would look whole. "+
				"If nginx is in front of the gateway, set proxy_http_version 1.1", "route", l.route.name, "see", streamsURL)
		}
		return body, -1
	}
	if l.place == nil && w.takeStreamPlace() != nil || !w.state.CompareAndSwap(stateWaiting, stateStreaming) {
		return body, -1
	}
	w.warnIfUnframed(res)
	l.feed, l.reader = live.NewFeed(w.g.newFile(w.buffer.Owner))
	if l.name != nil {
		l.withdraw = w.g.lobby.Publish(*l.name, l.feed, res.StatusCode, replayedHeader(res), lapsed)
	}
	maps.Copy(w.Header(), res.Header)
	w.writeStreamHeader(res.StatusCode)
	l.sender.Go(func() {
		defer w.paceReader()()
		l.sendErr = l.reader.Send(context.Background(), w)
	})
	again, sizeBytes, err := l.feed.Fill(body)
	if w.g.noteFileError(err); err != nil {
		w.err = fmt.Errorf("the rest of the stream was buffered: %w", err)
	}
	return again, sizeBytes
}

func (w *responder) writeStreamHeader(status int) {
	w.Header().Set("X-Accel-Buffering", "no") // nginx would hold the events back
	w.WriteHeader(status)
}

// replayedHeader returns the headers that a retry may get, so no cookie.
func replayedHeader(res *http.Response) http.Header {
	return httpop.StoredHeader(res.Header, []string{"*"})
}

func (w *responder) warnIfUnframed(res *http.Response) {
	if rt := w.stream.route; res.ProtoMajor == 1 && len(res.TransferEncoding) == 0 && rt.unframedWarning.Raise() {
		w.g.log.Warn("The service ends a stream by closing its connection. If it crashes, half a stream is stored as the whole response. "+
			"Let it use chunked encoding or HTTP/2", "route", rt.name, "see", streamsURL)
	}
}

// tellFollowers lets the retries that have joined end. They do not wait for the first client.
func (w *responder) tellFollowers(o attempt.Outcome) {
	switch l := &w.stream; {
	case l.withdraw == nil:
	case o.IsReplayable():
		l.feed.End(replayedHeader(o.Response))
	default:
		l.feed.End(nil)
	}
}

// catchUp waits until the client of a stream has the whole file. It breaks the response off if that fails.
func (w *responder) catchUp() {
	if w.stream.sender.Wait(); w.stream.sendErr != nil {
		w.breakOff(nil)
	}
}

// closeStream frees what a stream holds. The client of a broken stream first gets all that has arrived.
func (w *responder) closeStream() {
	l := &w.stream
	if l.withdraw != nil {
		l.feed.End(nil) // after a panic
		l.withdraw()
	}
	if l.reader != nil {
		l.sender.Wait()
		l.reader.Close()
	}
	if l.place != nil {
		l.place.ShrinkTo(0)
	}
}
