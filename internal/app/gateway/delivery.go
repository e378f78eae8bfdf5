package gateway

import (
	"errors"
	"fmt"
	"math"
	"net/http"
	"net/url"
	"strconv"
	"time"

	"github.com/hapaxkv/hapax/internal/app/gateway/webhook"
	"github.com/hapaxkv/hapax/internal/app/inbox"
	"github.com/hapaxkv/hapax/internal/clientkit/compat"
	"github.com/hapaxkv/hapax/internal/clientkit/leader"
	"github.com/hapaxkv/hapax/internal/clientkit/operation"
	"github.com/hapaxkv/hapax/internal/clientkit/stored"
)

// deliver takes a stored event through the stages that a webhook without an inbox goes through.
func (rt *route) deliver(d inbox.Delivery) (result inbox.Result) {
	defer func() {
		if cause := recover(); cause != nil { // otherwise this event would end each gateway that starts
			result = inbox.Result{Outcome: inbox.Blocked, Problem: fmt.Sprint("panic: ", cause)}
		}
	}()
	answer := &answerStart{header: http.Header{}}
	x, err := rt.exchangeFor(d, answer)
	if err != nil {
		return inbox.Result{Outcome: inbox.Blocked, Problem: err.Error()}
	}
	defer func() { x.endDelivery(result.Outcome) }()
	defer x.cleanUp()
	rt.largestEvent.note(len(x.body))
	x.owner = rt.owner
	x.buffer.Force(costOf(len(x.body))) // it is in memory already: see affordableEvents
	// A connection can take seconds to fail. With a claim, a crash in this time would leave an unknown outcome.
	began := time.Now()
	if err := rt.once.StillDown(rt.g.aborted); err != nil {
		return inbox.Result{Outcome: inbox.Unreachable, Attempt: inbox.Attempt{At: began, Took: time.Since(began), Answer: withoutQuotes(err.Error())}}
	}
	if err := rt.claim(x); err != nil {
		return withoutRequest(err)
	}
	result = inbox.Result{Outcome: inbox.Failed, Attempt: inbox.Attempt{At: time.Now()}}
	_ = rt.forward(x) // it never fails
	result.Attempt.Took = time.Since(result.Attempt.At)
	if res := x.response; res != nil {
		result.Attempt.Status, result.RetryAfter = res.StatusCode, retryAfter(res.Header, time.Now())
	}
	_ = rt.settle(x) // if the store fails, the runner goes on trying
	result.Attempt.Answer = string(answer.body)
	if f, failed := x.failed.(*failure); failed {
		result.Attempt.Answer = withoutQuotes(f.Error())
	}
	switch {
	case x.ending == operation.Finished:
		result.Outcome = inbox.Accepted
	case x.response == nil && rt.g.aborted.Err() != nil:
		result.Outcome = inbox.Stalled
	case x.ending == operation.NeverBegan:
		result.Outcome = inbox.Unreachable
	}
	return result
}

// exchangeFor returns the stored request with a new signature. The gateway itself is its client.
func (rt *route) exchangeFor(d inbox.Delivery, w http.ResponseWriter) (*exchange, error) {
	e := d.Event
	if e == nil {
		return nil, d.Err
	}
	if err := rt.deliverer.checkSecret(e); err != nil {
		return nil, err
	}
	target, err := url.ParseRequestURI(e.URI)
	if err != nil {
		return nil, inbox.ErrMalformed
	}
	r := &http.Request{Method: e.Method, Host: e.Host, URL: target, Header: e.Header, ProtoMajor: 1, ProtoMinor: 1}
	x := &exchange{
		g: rt.g, w: w, control: http.NewResponseController(w), path: pathOf(target), route: rt, fromInbox: true,
		event: webhook.Event{Key: e.Key, OlderKey: e.OlderKey, Target: e.Target},
	}
	if x.body, err = rt.Webhook.SignAgain(r, e.Body, e.Secret, time.Now()); err != nil {
		return nil, err
	}
	r.ContentLength = int64(len(x.body))
	r.Header[attemptHeader] = []string{strconv.Itoa(d.Progress.Count + 1)}
	r.Header[receivedHeader] = []string{d.Received.UTC().Format("2006-01-02T15:04:05.000Z")}
	x.upload.ended.Store(true)
	x.attach(rt.beginDelivery(d), r)
	rt.nameOperation(x)
	if x.claim.ID, x.claim.NoWait = d.Progress.OperationID(d.ID), true; x.claim.ID != d.ID {
		x.claim.Older = compat.Older{}
	}
	return x, nil
}

// withoutRequest explains the error of the stage claim.
func withoutRequest(err error) inbox.Result {
	f, failed := errors.AsType[*failure](err)
	is := func(state operation.Outcome) bool {
		of, ok := errors.AsType[*operationFailure](err)
		return ok && of.state == state
	}
	switch {
	case !failed:
		return inbox.Result{Outcome: inbox.Duplicate}
	case is(operation.InProgress):
		return inbox.Result{Outcome: inbox.InProgress, Problem: "another attempt has the operation, until it ends or its lease does"}
	case is(operation.OutcomeUnknown):
		return inbox.Result{Outcome: inbox.Blocked, Problem: "the outcome of an attempt is unknown. Resolve it with hapax ops"}
	case errors.Is(f.reason, errManyReplies), is(operation.Unavailable) && !concernsRecord(f.reason):
		return inbox.Result{Outcome: inbox.Stalled, Problem: f.Error()}
	}
	return inbox.Result{Outcome: inbox.Blocked, Problem: f.Error()}
}

// retryAfter returns 0 unless the header has seconds, or a date in the future.
func retryAfter(h http.Header, now time.Time) time.Duration {
	text := h.Get("Retry-After")
	if seconds, err := strconv.ParseUint(text, 10, 64); err == nil {
		return time.Duration(min(seconds, math.MaxInt32)) * time.Second
	}
	if at, err := http.ParseTime(text); err == nil {
		return max(0, at.Sub(now))
	}
	return 0
}

// answerStart is the http.ResponseWriter of a delivery. It cannot flush, which ends a long answer after its first part.
type answerStart struct {
	header http.Header
	body   []byte
}

func (a *answerStart) Header() http.Header { return a.header }

func (a *answerStart) WriteHeader(int) {}

func (a *answerStart) Write(p []byte) (int, error) {
	a.body = append(a.body, p[:min(len(p), inbox.MaxAnswerBytes-len(a.body))]...)
	return len(p), nil
}

// concernsRecord reports whether the store works, and only this operation's record is at fault. That must not stall other events.
func concernsRecord(err error) bool {
	return operation.KindOf(err) == operation.Broken || leader.HasCode(err, "UNREADABLE") || errors.Is(err, stored.ErrMalformed) || errors.Is(err, stored.ErrMoved)
}
