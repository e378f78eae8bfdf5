package gateway

import (
	"cmp"
	"errors"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/hapaxkv/hapax/internal/app/gateway/failure"
	"github.com/hapaxkv/hapax/internal/app/routing"
	"github.com/hapaxkv/hapax/internal/app/webhook"
	"github.com/hapaxkv/hapax/internal/clientkit/httpop"
	"github.com/hapaxkv/hapax/internal/clientkit/stored"
)

// checkEndpoint refuses a method or a path that the sender does not use.
func (x *exchange) checkEndpoint() error {
	rt := x.route
	r := x.request
	if !slices.Contains(rt.Webhook.Methods, r.Method) && !rt.isChallenge(r) {
		x.response.Header().Set("Allow", strings.Join(slices.Concat(rt.Webhook.Methods, rt.ChallengeMethods), ", "))
		return failure.Refusal(failure.Method, errors.New("no webhook has this method. If the sender checks the URL with it, set challenge-methods"))
	}
	if _, ok := routing.Loose(r.URL.EscapedPath()); !ok {
		return failure.Refusal(failure.Path, nil)
	}
	return nil
}

// isChallenge reports whether r may pass without a signature. The service must not take it for a delivery.
func (rt *route) isChallenge(r *http.Request) bool {
	return slices.Contains(rt.ChallengeMethods, r.Method) && r.ContentLength == 0 && len(overrides(r)) == 0
}

// verify checks the signature, and names the operation. A request that is not an event passes through to the service.
func (x *exchange) verify() (err error) {
	rt := x.route
	if !rt.isChallenge(x.request) {
		x.event, err = rt.Webhook.Verify(x.request, x.shares.Body, time.Now())
		if err == nil {
			rt.attempts.AddCredentials(x.request.Header)
		}
	}
	switch {
	case errors.Is(err, webhook.ErrProbe): // it is not verified, so it must not reach the service
		if errors.Is(err, webhook.ErrBadProbe) { // the sender's events will probably be refused
			x.err = err
		}
		x.response.WriteHeader(http.StatusOK)
		return errAnswered
	case errors.Is(err, webhook.ErrNoID):
		return failure.Refusal(failure.NoID, err)
	case errors.Is(err, webhook.ErrNoKey): // after a 401, some senders never retry
		return failure.Refusal(failure.NoAuth, err)
	case errors.Is(err, webhook.ErrOtherAccount): // after a 200, a wrong audience would lose each event in silence
		return failure.Refusal(failure.Foreign, err)
	case err != nil:
		if challenge := rt.Webhook.Challenge(); challenge != "" {
			x.response.Header().Set("WWW-Authenticate", challenge)
		}
		return failure.Refusal(failure.Forged, err)
	case x.event.Key == "":
		rt.plain.ServeHTTP(&x.response, x.requestWithBody())
		return cmp.Or(x.failed, errAnswered)
	}
	x.claim = rt.attempts.ClaimOf(x.request, &x.event)
	return nil
}

// runEvent is run for a webhook, and answers 503 in place of 409. SNS and Postmark never retry after a 409, so their
// event would be lost if its other delivery then failed. Senders with an HMAC keep the 409 that they have always got.
func (x *exchange) runEvent() error {
	err := x.run()
	f, failed := errors.AsType[*failure.Error](err)
	if failed && x.event.Kind != webhook.KindHMAC && (f.Problem.Name == httpop.InProgress.Name || f.Problem.Name == httpop.OutcomeUnknown.Name) {
		f.Problem.Status = http.StatusServiceUnavailable
		f.Problem = failure.Retryable(f.Problem)
	}
	return err
}

// answerDuplicate tells the sender that the service has accepted the event, with the answer s.
func (x *exchange) answerDuplicate(s *stored.Response) error {
	// Refuse a duplicate that arrives at another URL: a 200 would hide that this second endpoint never gets the event.
	// The label is compared, and not the fingerprint. A record keeps its fingerprint after a failure, so an event that
	// was first sent to a wrong URL could never be delivered.
	if x.route.IDScope == routing.PerRoute {
		switch accepted, err := x.claim.Look(x.claim.ID); {
		case err != nil:
			return failure.New(failure.NoStore, "unavailable", err)
		case !x.route.attempts.IsLabelOf(accepted.Label, x.request, &x.event):
			return failure.New(failure.Endpoint, "conflict", &failure.Endpoint)
		}
	}
	if x.event.Replay && s.Reason == stored.Forgotten { // the sender would take an acknowledgement for the erased answer
		return failure.New(httpop.Unreplayed(s), "unreplayable", nil)
	}
	x.outcome = "duplicate"
	if x.event.Replay && s.Reason == 0 {
		x.response.Replay(s, x.claim.Profile)
	} else {
		x.response.AcknowledgeAgain(x.event.Ack, x.claim.Profile)
	}
	return errAnswered
}
