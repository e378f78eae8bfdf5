package respond

import (
	"context"
	"fmt"
	"io"
	"maps"
	"net/http"
	"sync"

	"github.com/hapaxkv/hapax/internal/app/gateway/failure"
	"github.com/hapaxkv/hapax/internal/app/gateway/live"
	"github.com/hapaxkv/hapax/internal/app/gateway/memory"
	"github.com/hapaxkv/hapax/internal/clientkit/httpop"
)

const streamsURL = "https://github.com/hapaxkv/hapax/blob/main/docs/gateway-streams.md"

// liveResponse is what a Responder has on a route with stream.
type liveResponse struct {
	place *memory.Share // nil unless the response may be streamed
	name  *live.Name    // nil without stream-join

	// These are set in stateStreaming. Nothing else may write to the client while the sender runs.
	feed     *live.Feed
	reader   *live.Reader
	withdraw func() // nil without stream-join
	sender   sync.WaitGroup
	sendErr  error
}

// AdmitStream lets the claim refuse a new key if the gateway cannot take another stream. A known key goes on, because
// most of those are replayed. If it runs again while the shortage lasts, its response is buffered.
func (w *Responder) AdmitStream(claim *httpop.Claim) {
	if shortage := w.takeStreamPlace(); shortage != nil {
		claim.Admit = func() error { return failure.Refusal(failure.Busy, shortage) }
	}
}

func (w *Responder) takeStreamPlace() (shortage error) {
	w.stream.place, shortage = w.Shares.TakeStreamPlace(w.Host.Config.MaxBufferBytes, w.Route.MaxResponseBytes)
	return shortage
}

// Follow implements attempt.Client.
func (w *Responder) Follow(res *http.Response, body io.Reader, lapsed func() bool) (again io.Reader, sizeBytes int) {
	l := &w.stream
	w.Shares.Body = nil // the attempt sends it no second time
	if !w.Request.ProtoAtLeast(1, 1) {
		if w.Route.oldClientWarning.Raise() {
			w.Host.Log.Warn("A stream is buffered, because its client uses HTTP/1.0, in which half a stream would look whole. "+
				"If nginx is in front of the gateway, set proxy_http_version 1.1", "route", w.Route.Name, "see", streamsURL)
		}
		return body, -1
	}
	if l.place == nil && w.takeStreamPlace() != nil || !w.state.CompareAndSwap(stateWaiting, stateStreaming) {
		return body, -1
	}
	w.warnIfUnframed(res)
	l.feed, l.reader = live.NewFeed(w.Shares.NewFile())
	if l.name != nil {
		l.withdraw = w.Host.Lobby.Publish(*l.name, l.feed, res.StatusCode, replayedHeader(res), lapsed)
	}
	maps.Copy(w.Header(), res.Header)
	w.writeStreamHeader(res.StatusCode)
	l.sender.Go(func() {
		defer w.paceReader()()
		l.sendErr = l.reader.Send(context.Background(), w)
	})
	again, sizeBytes, err := l.feed.Fill(body)
	if w.Host.Budgets.NoteFileError(err); err != nil {
		w.err = fmt.Errorf("the rest of the stream was buffered: %w", err)
	}
	return again, sizeBytes
}

func (w *Responder) writeStreamHeader(status int) {
	w.Header().Set("X-Accel-Buffering", "no") // nginx would hold the events back
	w.WriteHeader(status)
}

// replayedHeader returns the headers that a retry may get, so no cookie.
func replayedHeader(res *http.Response) http.Header {
	return httpop.StoredHeader(res.Header, []string{"*"})
}

func (w *Responder) warnIfUnframed(res *http.Response) {
	if rt := w.Route; res.ProtoMajor == 1 && len(res.TransferEncoding) == 0 && rt.unframedWarning.Raise() {
		w.Host.Log.Warn("The service ends a stream by closing its connection. If it crashes, half a stream is stored as the whole response. "+
			"Let it use chunked encoding or HTTP/2", "route", rt.Name, "see", streamsURL)
	}
}

// catchUp waits until the client of a stream has the whole file. It breaks the response off if that fails.
func (w *Responder) catchUp() {
	if w.stream.sender.Wait(); w.stream.sendErr != nil {
		w.BreakOff(nil)
	}
}

// CloseStream frees what a stream holds. The client of a broken stream first gets all that has arrived.
func (w *Responder) CloseStream() {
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
