package respond

import (
	"io"
	"maps"
	"net/http"

	"github.com/hapaxkv/hapax/internal/app/gateway/attempt"
	"github.com/hapaxkv/hapax/internal/app/gateway/memory"
	"github.com/hapaxkv/hapax/internal/app/gateway/upstream"
	"github.com/hapaxkv/hapax/internal/clientkit/operation"
)

// Relay sends the service's response, or what a stream's file lacks of it. readOn has the rest of a body that is too long
// to store, and broken is its error. Only the end of a stream tells the client that the operation is recorded (I5).
func (w *Responder) Relay(o attempt.Outcome, requestBytes int, readOn func([]byte) (int, error)) (broken error) {
	res := o.Response
	body, whole := upstream.Take(res)
	switch {
	case w.is(stateLate):
		return nil
	case w.is(stateWaiting):
		w.copyHeader(res.Header)
		w.WriteHeader(res.StatusCode)
	case o.State != operation.Recorded || o.Ending != operation.Finished:
		w.BreakOff(nil)
	default:
		body = append([]byte(nil), body[min(w.stream.feed.SizeBytes(), len(body)):]...) // even an empty slice would keep all of body in memory
		w.Shares.Leave()
	}
	if whole {
		res.Request = nil // it refers to the request's body
		_ = w.send(body, 0)
	} else if gone := w.send(body, requestBytes); gone == nil { // the connection to the service keeps the request's body
		broken = w.sendRest(readOn)
		for name, values := range res.Trailer {
			w.Header()[http.TrailerPrefix+name] = values
		}
	}
	if w.is(stateStreaming) {
		w.copyHeader(res.Header) // only the trailers among them are still sent
	}
	return broken
}

func (w *Responder) copyHeader(from http.Header) {
	maps.Copy(w.Header(), from)
	attempt.UnfoldTrailers(w.Header())
}

// sendRest sends the rest of a body that is too long to store.
func (w *Responder) sendRest(readOn func([]byte) (int, error)) (broken error) {
	part := memory.Parts.Get()
	defer memory.Parts.Put(part)
	defer w.paceReader()()
	for gone := w.FlushError(); gone == nil; {
		n, err := readOn(part)
		if _, gone = w.Write(part[:n]); gone != nil || w.FlushError() != nil || err == io.EOF {
			break
		} else if err != nil {
			return err
		}
	}
	return nil
}
