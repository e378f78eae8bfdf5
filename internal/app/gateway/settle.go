package gateway

import (
	"errors"
	"io"
	"maps"
	"net/http"

	"github.com/hapaxkv/hapax/internal/app/gateway/upstream"
	"github.com/hapaxkv/hapax/internal/clientkit/httpop"
	"github.com/hapaxkv/hapax/internal/clientkit/operation"
	"github.com/hapaxkv/hapax/internal/clientkit/stored"
)

// settle ends the operation as the service's response says, and only then sends that response.
func (rt *route) settle(x *exchange) error {
	op, res := x.op, x.response
	if x.op = nil; res == nil {
		_, x.err = op.End(x.ending, nil)
		return x.failed
	}
	how, why := rt.ending(x)
	x.ending = how
	body, whole := x.takeBody()
	if whole {
		x.takeWriteTurn(len(body), rt.Timeout)
	}
	var result []byte
	switch {
	case how == operation.Finished:
		result = rt.result(res, body, whole)
		httpop.NoteStatus(op, res.StatusCode)
	case op.Mode == operation.Strict:
		result = (&stored.Response{Status: res.StatusCode, Reason: why}).Encode()
	}
	outcome, err := op.End(how, result)
	x.writeTurn.ShrinkTo(0)
	switch x.outcome = endings[how]; {
	case outcome == operation.KeyReused: // a retry would get 422, so this is the only response
		x.outcome = "lost"
	case how == operation.Aborted, outcome == operation.NotRecorded && result == nil: // nobody relies on this response
	case err != nil:
		return failureOf(outcome, err)
	}
	if rt.Webhook != nil && how != operation.Finished && res.StatusCode/100 == 2 {
		res.StatusCode = http.StatusServiceUnavailable // after a 2xx, the sender would never try again
	}
	x.err = errors.Join(x.err, err)
	return x.relay(res, body, whole)
}

// takeBody returns what upstream.Once has read of the response: all of it, or the start of one that is over max-response.
func (x *exchange) takeBody() (body []byte, whole bool) {
	if body, whole = upstream.Take(x.response); whole {
		x.buffer.ShrinkTo(costOf(len(x.body) + len(body)))
		foldTrailers(x.response)
	}
	return body, whole
}

// result returns what is stored of a response.
func (rt *route) result(res *http.Response, body []byte, whole bool) []byte {
	delete(res.Header, outcomeHeader)
	more := []string{"*"}
	if rt.Webhook != nil { // these records stay for 30 days, and most duplicates need no body
		more, whole = nil, whole && (len(body) == 0 || rt.Webhook.StoresAnswers())
	}
	if !whole {
		return (&stored.Response{Status: res.StatusCode, Reason: stored.TooLarge}).Encode()
	}
	return rt.service.Result(&stored.Response{Status: res.StatusCode, Header: httpop.StoredHeader(res.Header, more), Body: body})
}

// relay sends the service's response to the client.
func (x *exchange) relay(res *http.Response, body []byte, whole bool) error {
	if x.late {
		return nil
	}
	h := x.Header()
	maps.Copy(h, res.Header)
	unfoldTrailers(h)
	requestBytes := len(x.body)
	x.WriteHeader(res.StatusCode)
	if whole {
		res.Request = nil // it refers to the request's body
		_ = x.send(body, 0)
		return nil
	}
	x.giveUp.Stop()
	if gone := x.send(body, requestBytes); gone != nil { // the connection to the service keeps the request's body
		return nil
	}
	if err := x.stream(res.Body); err != nil {
		x.outcome = "aborted"
		x.breakOff(err)
	}
	for name, values := range res.Trailer {
		h[http.TrailerPrefix+name] = values
	}
	return nil
}

// stream sends the rest of a body that is too long to store. max-wait limits each wait for the service, not that for a slow client.
func (x *exchange) stream(body io.Reader) error {
	part := buffers.Get()
	defer buffers.Put(part)
	defer x.paceReader()()
	for gone := x.FlushError(); gone == nil; {
		x.giveUp.Reset(x.route.MaxWait)
		n, err := body.Read(part)
		x.giveUp.Stop()
		if _, gone = x.Write(part[:n]); gone != nil || x.FlushError() != nil || err == io.EOF {
			break
		} else if err != nil {
			return err
		}
	}
	return nil
}
