package gateway

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"maps"
	"net/http"
	"sync/atomic"

	"github.com/hapaxkv/hapax/internal/app/gateway/attempt"
	"github.com/hapaxkv/hapax/internal/app/gateway/memory"
	"github.com/hapaxkv/hapax/internal/app/gateway/upstream"
	"github.com/hapaxkv/hapax/internal/clientkit/operation"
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
	file       *memory.File
	fileErr    error         // why the file lacks the rest of the body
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

// sendTo sends the file while it grows. Nothing else may write to x until sent is closed.
func (l *liveResponse) sendTo(x *exchange) {
	defer close(l.sent)
	defer x.paceReader()()
	sentBytes, part := int64(0), make([]byte, streamPartBytes)
	for range l.grown {
		n, err := io.CopyBuffer(x, io.NewSectionReader(l.file, sentBytes, l.readyBytes.Load()-sentBytes), part)
		if sentBytes += n; err == nil {
			err = x.FlushError()
		}
		if err != nil {
			l.sendErr = err
			return
		}
	}
}

// CanFollow implements attempt.Client.
func (x *exchange) CanFollow() bool {
	if rt := x.route; !x.request.ProtoAtLeast(1, 1) {
		rt.oldClientWarning.Do(func() {
			x.g.log.Warn("A stream is buffered, because its client uses HTTP/1.0, in which half a stream would look whole. "+
				"If nginx is in front of the gateway, set proxy_http_version 1.1", "route", rt.name, "see", streamsURL)
		})
		return false
	}
	return x.streamPlace != nil || x.takeStreamPlace() == nil
}

// Follow implements attempt.Client.
func (x *exchange) Follow(res *http.Response, body io.Reader) (again io.Reader, sizeBytes int) {
	if x.late { // the timeout has passed under an earlier claim
		return body, -1
	}
	x.warnIfUnframed(res)
	l := &liveResponse{file: x.newFile(), grown: make(chan struct{}, 1), sent: make(chan struct{})}
	x.live = l
	defer close(l.grown)
	go l.sendTo(x)
	maps.Copy(x.Header(), res.Header)
	x.Header().Set("X-Accel-Buffering", "no") // nginx would hold the events back
	x.WriteHeader(res.StatusCode)
	l.announce() // the head does not wait for the first event

	rest, err := l.file.AppendInParts(body, streamPartBytes, l.announce)
	if x.g.noteFileError(err); err != nil {
		l.fileErr = fmt.Errorf("the rest of the stream was buffered: %w", err)
		return l.file.Then(rest), -1
	}
	if _, end := rest.Read(nil); end != io.EOF { // a broken stream is not worth loading
		return rest, 0
	}
	return l.file.Then(rest), l.file.SizeBytes()
}

func (x *exchange) warnIfUnframed(res *http.Response) {
	if rt := x.route; res.ProtoMajor == 1 && len(res.TransferEncoding) == 0 {
		rt.unframedWarning.Do(func() {
			x.g.log.Warn("The service ends a stream by closing its connection. If it crashes, half a stream is stored as the whole response. "+
				"Let it use chunked encoding or HTTP/2", "route", rt.name, "see", streamsURL)
		})
	}
}

// finishStream sends what the file lacks, and lets the response end. Only that end tells the client that the
// operation is recorded (I5).
func (x *exchange) finishStream(o attempt.Outcome) error {
	if o.State != operation.Recorded || o.Ending != operation.Finished {
		x.breakOff(nil)
	}
	res, requestBytes := o.Response, len(x.body)
	body, whole := upstream.Take(res)
	var unsent []byte // a slice of body would keep all of it in memory, even an empty one
	if fileBytes := x.live.file.SizeBytes(); fileBytes < len(body) {
		unsent = bytes.Clone(body[fileBytes:])
	}
	x.leave()
	x.relayBody(res, unsent, whole, requestBytes)
	maps.Copy(x.Header(), res.Header) // only the trailers among them are still sent
	attempt.UnfoldTrailers(x.Header())
	return nil
}

// catchUp waits until the client of a stream has the whole file. It breaks the response off if that fails.
func (x *exchange) catchUp() {
	if l := x.live; l != nil {
		if <-l.sent; l.sendErr != nil {
			x.breakOff(nil)
		}
	}
}

// closeStream frees what a stream holds. The client of a broken stream first gets all that has arrived.
func (x *exchange) closeStream() {
	if l := x.live; l != nil {
		<-l.sent
		l.file.Close()
		x.err = errors.Join(x.err, l.fileErr)
	}
	if x.streamPlace != nil {
		x.streamPlace.ShrinkTo(0)
	}
}
