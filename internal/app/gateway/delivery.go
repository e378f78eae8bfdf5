package gateway

import (
	"cmp"
	"errors"
	"fmt"
	"math"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"time"

	"github.com/hapaxkv/hapax/internal/app/gateway/attempt"
	"github.com/hapaxkv/hapax/internal/app/gateway/delivery"
	"github.com/hapaxkv/hapax/internal/app/gateway/memory"
	"github.com/hapaxkv/hapax/internal/app/gateway/upstream"
	"github.com/hapaxkv/hapax/internal/app/gateway/webhook"
	"github.com/hapaxkv/hapax/internal/app/inbox"
	"github.com/hapaxkv/hapax/internal/clientkit/compat"
	"github.com/hapaxkv/hapax/internal/clientkit/httpop"
	"github.com/hapaxkv/hapax/internal/clientkit/leader"
	"github.com/hapaxkv/hapax/internal/clientkit/operation"
	"github.com/hapaxkv/hapax/internal/clientkit/stored"
)

// deliverer is the inbox of a route.
type deliverer struct {
	*delivery.Deliverer
	rt   *route
	name string
}

func newDeliverer(rt *route) *deliverer {
	g, d := rt.g, &deliverer{rt: rt, name: rt.InboxName()}
	d.Deliverer = delivery.New(rt.Route, delivery.Host{
		Store: g.inboxes, Terms: &rt.service.Terms, Log: g.log, Running: &g.deliverers, Deliver: rt.deliver, Affordable: rt.affordableEvents,
		Barred: func() bool { return d.isForeign() || d.awaitsHandover() || rt.storeFault() != nil },
		Count:  func(o inbox.Outcome) { g.metrics.deliveries.WithLabelValues(d.name, string(o)).Inc() },
	})
	return d
}

// isForeign reports whether the inbox is another service's (E3).
func (d *deliverer) isForeign() bool {
	return slices.Contains(d.rt.g.member.view.Load().ForeignInboxes, d.name)
}

// deliver makes one attempt with a stored event.
func (rt *route) deliver(d inbox.Delivery, confirm func() error) (result inbox.Result) {
	defer func() {
		if cause := recover(); cause != nil { // otherwise this event would end each gateway that starts
			result = inbox.Result{Outcome: inbox.Blocked, Problem: fmt.Sprint("panic: ", cause)}
		}
	}()
	source := rt.deliverer.name
	rt, result = rt.routeFor(d)
	if rt == nil {
		return result
	}
	rt.noteRequest()
	claim, body, err := rt.requestFor(d)
	if err != nil {
		return inbox.Result{Outcome: inbox.Blocked, Problem: err.Error()}
	}
	defer func() { endDelivery(claim, result.Outcome) }()
	a := attempt.Attempt{
		Route: &rt.attempts, Claim: claim, Confirm: rt.confirmDelivery(source, d, confirm),
		Buffer: &memory.Share{Budget: &rt.g.buffers, Owner: &rt.owner}, WriteTurn: &memory.Share{Budget: &rt.g.writes, Owner: &rt.owner},
	}
	defer a.Buffer.ShrinkTo(0)
	defer a.WriteTurn.ShrinkTo(0)
	defer a.Close()
	rt.largestEvent.note(len(body))
	a.Buffer.Force(memory.CostOf(len(body))) // it is in memory already: see affordableEvents
	addTraceToLabel(claim)
	o := a.Run(body)
	switch o.Kind {
	case attempt.Replayed:
		linkToFirstRequest(claim)
		return inbox.Result{Outcome: inbox.Duplicate}
	case attempt.Denied:
		return withoutRequest(o)
	case attempt.Refused:
		return unconfirmed(o.Err)
	}
	result = rt.resultOf(o)
	rt.warnOfCredentials(d.Event, claim.Request, result.Attempt.Status)
	return result
}

// resultOf is for an attempt that has called the service.
func (rt *route) resultOf(o attempt.Outcome) inbox.Result {
	result := inbox.Result{Outcome: inbox.Failed, Attempt: inbox.Attempt{At: o.Began, Took: o.Took}}
	if res := o.Response; res != nil {
		body, _ := upstream.Take(res)
		if target := res.Header.Get("Location"); target != "" && res.StatusCode/100 == 3 {
			body = append([]byte("Location: "+target+"\n"), body...)
		}
		result.Attempt.Status, result.Attempt.Answer = res.StatusCode, rt.startOfAnswer(withoutLogin(body, res.Request))
		result.RetryAfter = retryAfter(res.Header, time.Now())
	} else {
		result.Attempt.Answer = withoutQuotes(o.Err.Error())
	}
	switch {
	case o.Ending == operation.Finished: // if the store has failed, the runner goes on trying
		result.Outcome = inbox.Accepted
	case o.Response == nil && rt.g.aborted.Err() != nil:
		result.Outcome = inbox.Stalled
	case o.Kind == attempt.Unreachable:
		result.Outcome = inbox.Unreachable
	}
	return result
}

// requestFor returns the stored request with a new signature.
func (rt *route) requestFor(d inbox.Delivery) (_ *httpop.Claim, body []byte, _ error) {
	e := d.Event
	if e == nil {
		return nil, nil, d.Err
	}
	target, err := url.ParseRequestURI(e.URI)
	if err != nil {
		return nil, nil, inbox.ErrMalformed
	}
	r := &http.Request{Method: e.Method, Host: e.Host, URL: target, Header: rt.headerToDeliver(e), ProtoMajor: 1, ProtoMinor: 1}
	if body, err = rt.Webhook.SignAgain(r, e.Body, e.Secret, time.Now()); err != nil {
		return nil, nil, err
	}
	r.ContentLength = int64(len(body))
	rt.addCredentials(r.Header)
	r.Header[attemptHeader] = []string{strconv.Itoa(d.Progress.Count + 1)}
	r.Header[receivedHeader] = []string{d.Received.UTC().Format("2006-01-02T15:04:05.000Z")}
	c := rt.claimOf(r.WithContext(rt.beginDelivery(d)), &webhook.Event{Key: e.Key, OlderKey: e.OlderKey, Target: e.Target})
	if c.ID, c.NoWait = d.Progress.OperationID(d.ID), true; c.ID != d.ID {
		c.Older = compat.Older{}
	}
	return &c, body, nil
}

// withoutRequest explains why the store has denied an attempt.
func withoutRequest(o attempt.Outcome) inbox.Result {
	problem := httpop.Problems[o.State]
	reason := cmp.Or(o.Err, error(&problem)).Error()
	switch {
	case o.State == operation.InProgress:
		return inbox.Result{Outcome: inbox.InProgress, Problem: "another attempt has the operation, until it ends or its lease does"}
	case o.State == operation.OutcomeUnknown:
		return inbox.Result{Outcome: inbox.Blocked, Problem: "the outcome of an attempt is unknown. Resolve it with hapax ops"}
	case errors.Is(o.Err, errManyReplies), o.State == operation.Unavailable && !concernsRecord(o.Err):
		return inbox.Result{Outcome: inbox.Stalled, Problem: reason}
	}
	return inbox.Result{Outcome: inbox.Blocked, Problem: reason}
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

// concernsRecord reports whether the store works, and only this operation's record is at fault. That must not stall other events.
func concernsRecord(err error) bool {
	return operation.KindOf(err) == operation.Broken || leader.HasCode(err, "UNREADABLE") || errors.Is(err, stored.ErrMalformed) || errors.Is(err, stored.ErrMoved)
}
