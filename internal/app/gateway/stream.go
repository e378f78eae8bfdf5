package gateway

import (
	"fmt"
	"io"
	"maps"
	"net/http"
	"sync/atomic"

	"github.com/hapaxkv/hapax/internal/app/gateway/memory"
)

const (
	// streamPartBytes is small, because each open stream keeps two buffers of this size, and most events are shorter.
	streamPartBytes = 4 << 10

	streamsURL = "https://github.com/hapaxkv/hapax/blob/main/docs/gateway-streams.md"
)

// liveResponse is a response that the client gets while it arrives. The attempt appends it to a file, and another
// goroutine sends that file. So a slow or absent client cannot delay the service, and the body needs no memory until
// it is stored.
type liveResponse struct {
	route *route
	place *memory.Share // nil unless the response may be streamed

	file       *memory.File
	readyBytes atomic.Int64  // of the file
	grown      chan struct{} // wakes the sender. It is closed when the file grows no more

	sent    chan struct{} // is closed when the sender has ended
	sendErr error
}

// announce tells the sender what the file has. It never waits.
func (l *liveResponse) announce() {
	l.readyBytes.Store(int64(l.file.SizeBytes()))
	select {
	case l.grown <- struct{}{}:
	default:
	}
}

// sendTo sends the file while it grows. Nothing else may write to w until sent is closed.
func (l *liveResponse) sendTo(w *responder) {
	defer close(l.sent)
	defer w.paceReader()()
	sentBytes, part := int64(0), make([]byte, streamPartBytes)
	for range l.grown {
		n, err := io.CopyBuffer(w, io.NewSectionReader(l.file, sentBytes, l.readyBytes.Load()-sentBytes), part)
		if sentBytes += n; err == nil {
			err = w.FlushError()
		}
		if err != nil {
			l.sendErr = err
			return
		}
	}
}

// Follow implements attempt.Client.
func (w *responder) Follow(res *http.Response, body io.Reader) (again io.Reader, sizeBytes int) {
	l := &w.stream
	if !w.request.ProtoAtLeast(1, 1) {
		l.route.oldClientWarning.Do(func() {
			w.g.log.Warn("A stream is buffered, because its client uses HTTP/1.0, in which half a stream would look whole. "+
				"If nginx is in front of the gateway, set proxy_http_version 1.1", "route", l.route.name, "see", streamsURL)
		})
		return body, -1
	}
	if l.place == nil && w.takeStreamPlace() != nil || !w.state.CompareAndSwap(stateWaiting, stateStreaming) {
		return body, -1
	}
	w.warnIfUnframed(res)
	l.file, l.grown, l.sent = w.g.newFile(w.buffer.Owner), make(chan struct{}, 1), make(chan struct{})
	defer close(l.grown)
	go l.sendTo(w)
	maps.Copy(w.Header(), res.Header)
	w.Header().Set("X-Accel-Buffering", "no") // nginx would hold the events back
	w.WriteHeader(res.StatusCode)
	l.announce() // the head does not wait for the first event

	rest, err := l.file.AppendInParts(body, streamPartBytes, l.announce)
	if w.g.noteFileError(err); err != nil {
		w.err = fmt.Errorf("the rest of the stream was buffered: %w", err)
		return l.file.Then(rest), -1
	}
	if _, end := rest.Read(nil); end != io.EOF { // a broken stream is not worth loading
		return rest, 0
	}
	return l.file.Then(rest), l.file.SizeBytes()
}

func (w *responder) warnIfUnframed(res *http.Response) {
	if rt := w.stream.route; res.ProtoMajor == 1 && len(res.TransferEncoding) == 0 {
		rt.unframedWarning.Do(func() {
			w.g.log.Warn("The service ends a stream by closing its connection. If it crashes, half a stream is stored as the whole response. "+
				"Let it use chunked encoding or HTTP/2", "route", rt.name, "see", streamsURL)
		})
	}
}

// catchUp waits until the client of a stream has the whole file. It breaks the response off if that fails.
func (w *responder) catchUp() {
	if w.is(stateStreaming) {
		if <-w.stream.sent; w.stream.sendErr != nil {
			w.breakOff(nil)
		}
	}
}

// closeStream frees what a stream holds. The client of a broken stream first gets all that has arrived.
func (w *responder) closeStream() {
	if w.is(stateStreaming) {
		<-w.stream.sent
		w.stream.file.Close()
	}
	if w.stream.place != nil {
		w.stream.place.ShrinkTo(0)
	}
}
