package gateway

import (
	"errors"
	"io"
	"maps"
	"net/http"
	"slices"
	"strings"

	"github.com/hapaxkv/hapax/internal/app/gateway/upstream"
	"github.com/hapaxkv/hapax/internal/clientkit/httpop"
	"github.com/hapaxkv/hapax/internal/clientkit/operation"
	"github.com/hapaxkv/hapax/internal/clientkit/stored"
)

// settle ends the operation as the service's response says, and only then sends that response.
func (rt *route) settle(x *exchange) error {
	op, res := x.op, x.response
	if x.op = nil; res == nil {
		if x.ending = operation.Aborted; x.failed.(*failure).problem.Name == problemNotSent.Name {
			x.ending = operation.NeverBegan
		}
		_, x.err = op.End(x.ending, nil)
		return x.failed
	}
	how, why := rt.ending(x)
	x.ending = how
	body, whole := x.wholeBody()
	done := x.takeWriteTurn(len(body), rt.Timeout)
	var result []byte
	switch {
	case how == operation.Finished:
		result = rt.result(res, body, whole)
		httpop.NoteStatus(op, res.StatusCode)
	case op.Mode == operation.Strict:
		result = (&stored.Response{Status: res.StatusCode, Reason: why}).Encode()
	}
	outcome, err := op.End(how, result)
	done()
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
	x.leaveStore()
	return x.relay(res, body, whole)
}

var endings = map[operation.Ending]string{operation.Finished: "ran", operation.NothingDone: "released", operation.Aborted: "aborted"}

// said returns the word in Hapax-Outcome. Its values are those of operation.Ending.
func said(h http.Header) operation.Ending {
	words := strings.FieldsFunc(strings.ToLower(strings.Join(h[outcomeHeader], ",")), func(c rune) bool { return c == ',' || c == ' ' })
	return operation.Ending(strings.Join(slices.Compact(words), " ")) // a handler and its middleware may both say it
}

// ending decides from the service's response how the operation has ended. The header Hapax-Outcome decides if it is
// there. Otherwise unknown-on and nothing-done-on do, and last the rules for statuses. If the response is not
// stored, strict mode stores the reason why instead.
func (rt *route) ending(x *exchange) (how operation.Ending, why stored.Reason) {
	status, h := x.response.StatusCode, x.response.Header
	word := said(h)
	if word != "" && endings[word] == "" {
		x.err, word = errors.New("the header "+outcomeHeader+" is not done, nothing-done or unknown"), operation.Aborted
	}
	stores := rt.Profile.Stores(x.claim.Mode, status)
	if rt.Webhook != nil {
		stores = status/100 == 2
	}
	switch {
	case word == operation.Finished:
	case word == operation.Aborted, word == "" && slices.Contains(rt.UnknownOn, status):
		return operation.Aborted, stored.Aborted
	case word == operation.NothingDone, slices.Contains(rt.NothingDoneOn, status), rt.grpcRunsAgain(x.response):
		return operation.NothingDone, stored.NeverRan
	// A bare 503 says nothing: http.TimeoutHandler sends one while its handler still runs.
	case !stores, x.claim.NeverStores(status, h), status == http.StatusServiceUnavailable && h["Retry-After"] != nil:
		return operation.NothingDone, stored.Excluded
	}
	return operation.Finished, 0
}

// wholeBody returns the body that upstream.Once has read, unless it is over max-response.
func (x *exchange) wholeBody() (body []byte, whole bool) {
	if body, whole = upstream.Whole(x.response); whole {
		x.responseShare.ShrinkTo(len(body) * storedCost)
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
	x.WriteHeader(res.StatusCode)
	if whole {
		_, _ = x.Write(body)
		return nil
	}
	if err := x.stream(res.Body); err != nil {
		x.outcome, x.err = "aborted", errors.Join(x.err, err)
		panic(http.ErrAbortHandler) // so that the client notices that a part is missing
	}
	for name, values := range res.Trailer {
		h[http.TrailerPrefix+name] = values
	}
	return nil
}

// stream sends a body that is too long to store. max-wait limits each wait for the service, not that for a slow client.
func (x *exchange) stream(body io.Reader) error {
	part := buffers.Get()
	defer buffers.Put(part)
	for sent := 0; ; {
		n, err := body.Read(part)
		if sent += n; sent > x.route.MaxResponseBytes+1 { // the rest was never in memory
			x.responseShare.ShrinkTo(0)
		}
		x.giveUp.Stop()
		if _, gone := x.Write(part[:n]); gone != nil || x.FlushError() != nil || err == io.EOF {
			return nil
		} else if err != nil {
			return err
		}
		x.giveUp.Reset(x.route.MaxWait)
	}
}
