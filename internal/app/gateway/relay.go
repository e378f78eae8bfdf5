package gateway

import (
	"io"
	"maps"
	"net/http"

	"github.com/hapaxkv/hapax/internal/app/gateway/attempt"
	"github.com/hapaxkv/hapax/internal/app/gateway/upstream"
)

// relay sends the service's response to the client.
func (x *exchange) relay(res *http.Response) error {
	if x.late {
		return nil
	}
	body, whole := upstream.Take(res)
	h := x.Header()
	maps.Copy(h, res.Header)
	attempt.UnfoldTrailers(h)
	requestBytes := len(x.body)
	x.WriteHeader(res.StatusCode)
	x.relayBody(res, body, whole, requestBytes)
	return nil
}

// relayBody sends what upstream.Take has returned, and then the rest of a long response.
func (x *exchange) relayBody(res *http.Response, body []byte, whole bool, requestBytes int) {
	if whole {
		res.Request = nil // it refers to the request's body
		_ = x.send(body, 0)
		return
	}
	if gone := x.send(body, requestBytes); gone != nil { // the connection to the service keeps the request's body
		return
	}
	if err := x.stream(); err != nil {
		x.outcome = "aborted"
		x.breakOff(err)
	}
	for name, values := range res.Trailer {
		x.Header()[http.TrailerPrefix+name] = values
	}
}

// stream sends the rest of a body that is too long to store.
func (x *exchange) stream() error {
	part := buffers.Get()
	defer buffers.Put(part)
	defer x.paceReader()()
	for gone := x.FlushError(); gone == nil; {
		n, err := x.attempt.ReadOn(part)
		if _, gone = x.Write(part[:n]); gone != nil || x.FlushError() != nil || err == io.EOF {
			break
		} else if err != nil {
			return err
		}
	}
	return nil
}
