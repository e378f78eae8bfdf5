package gateway

import (
	"bufio"
	"errors"
	"net"
	"net/http"
	"slices"
	"sync/atomic"
	"time"

	"github.com/hapaxkv/hapax/internal/app/gateway/failure"
	"github.com/hapaxkv/hapax/internal/app/gateway/memory"
	"github.com/hapaxkv/hapax/internal/clientkit/httpop"
)

// The states of a responder. It leaves stateWaiting at most once, when the client gets a head before the attempt has ended.
const (
	stateWaiting   int32 = iota
	stateLate            // the client has its 504, and gets nothing more
	stateStreaming       // the client has the head of a response that is not stored yet
)

// responder writes the response of one request, and limits how long a write may take.
type responder struct {
	http.ResponseWriter
	control http.ResponseController
	g       *generation
	request *http.Request
	conn    *clientConn
	upload  *upload
	buffer  *memory.Share
	asker   interface {
		render(httpop.Problem)
		dropBody() // the attempt sends it no second time
		leave()    // the request needs the store no more
	}
	state  atomic.Int32 // the timer of the route's timeout races with the head of a stream
	stream liveResponse
	ended  chan any // lets a handler of HTTP/2 return, or panic with this value
	status int
	err    error // for the log
}

func (w *responder) is(state int32) bool { return w.state.Load() == state }

// WriteHeader implements http.ResponseWriter.
func (w *responder) WriteHeader(status int) {
	if status >= http.StatusOK {
		if w.finishHeader(w.Header()); w.is(stateWaiting) { // otherwise the operation goes on
			w.asker.leave()
		}
	} else if !w.request.ProtoAtLeast(1, 1) { // HTTP/1.0 has no 1xx
		return
	}
	w.status = status
	w.ResponseWriter.WriteHeader(status)
}

func (w *responder) finishHeader(h http.Header) {
	if h["Content-Type"] == nil {
		h["Content-Type"] = nil // net/http would guess one
	}
	delete(h, outcomeHeader)
	delete(h, httpop.StampHeader)
	if w.answersEarly() {
		h.Set("Connection", "close")
		w.conn.unread.Store(true)
	}
	if w.g.leaving.Load() { // the client's next request goes to another gateway, and cannot cross our close
		h.Set("Connection", "close")
	}
}

// answersEarly reports whether an HTTP/1 client may still be sending a body that is not worth waiting for.
// To keep the connection, net/http would read the rest first, even while the service reads it too.
func (w *responder) answersEarly() bool {
	const shortBytes = 64 << 10
	r := w.request
	short := w.upload.ReadCloser == nil && r.ContentLength > 0 && r.ContentLength <= shortBytes && !r.Close
	return r.ProtoMajor == 1 && r.ContentLength != 0 && !w.upload.ended.Load() && !short
}

// Write implements http.ResponseWriter.
func (w *responder) Write(p []byte) (written int, err error) {
	if w.request.ProtoMajor == 1 {
		return w.ResponseWriter.Write(p)
	}
	const frameBytes = 16 << 10
	defer w.endWrite()
	for frame := range slices.Chunk(p, frameBytes) {
		w.beginWrite()
		n, err := w.ResponseWriter.Write(frame)
		if written += n; err != nil {
			return written, err
		}
	}
	return written, nil
}

// FlushError is called by http.ResponseController.
func (w *responder) FlushError() error {
	w.beginWrite()
	defer w.endWrite()
	return w.control.Flush()
}

// Hijack implements http.Hijacker, for WebSockets.
func (w *responder) Hijack() (net.Conn, *bufio.ReadWriter, error) {
	w.status = http.StatusSwitchingProtocols
	w.conn.tunnel.Store(true)
	return w.control.Hijack()
}

// beginWrite limits how long a stream of HTTP/2 waits for its client. clientConn does that for a whole connection.
func (w *responder) beginWrite() {
	if w.request.ProtoMajor > 1 {
		_ = w.control.SetWriteDeadline(time.Now().Add(w.g.config.ClientTimeout))
	}
}

// endWrite lets a stream pause. With HTTP/2, a deadline resets the stream even while nothing is written.
func (w *responder) endWrite() {
	if w.request.ProtoMajor > 1 {
		_ = w.control.SetWriteDeadline(time.Time{})
	}
}

// AnswerLate implements attempt.Client. It sends 504 while the operation goes on.
func (w *responder) AnswerLate() {
	switch {
	case !w.state.CompareAndSwap(stateWaiting, stateLate):
	case w.request.ProtoMajor == 1:
		w.Header().Set("Connection", "close") // a next request on this connection would have to wait
		w.asker.render(failure.Late)
		_ = w.FlushError()
	default:
		w.asker.render(failure.Late) // no flush: gRPC needs the headers to end the stream
		w.ended <- nil
	}
}

// paceReader demands paceBytes in each client-timeout until end is called. A stream of HTTP/2 always has such a limit: see Write.
func (w *responder) paceReader() (end func()) {
	if w.request.ProtoMajor > 1 {
		return func() {}
	}
	w.conn.paced.Store(true)
	return func() { w.conn.paced.Store(false) }
}

// breakOff ends the response so that the client notices that a part is missing.
func (w *responder) breakOff(reason error) {
	w.err = errors.Join(w.err, reason)
	panic(http.ErrAbortHandler)
}
