package gateway

import (
	"cmp"
	"errors"
	"maps"
	"net/http"
	"slices"

	"github.com/hapaxkv/hapax/internal/clientkit/compat"
	"github.com/hapaxkv/hapax/internal/clientkit/httpop"
	"github.com/hapaxkv/hapax/internal/clientkit/operation"
	"github.com/hapaxkv/hapax/internal/clientkit/stored"
)

// describeService says how the requests of a route become operations.
func (rt *route) describeService() error {
	g, s := rt.g, &rt.service
	*s = httpop.Service{
		Runner: &g.runner, Prefix: rt.Prefix, Marks: g.config.UpgradeMarks, NoBodies: !rt.StoreBody,
		Store: func(h compat.HTTP) operation.Store { return records{g.store.Records(h, s.Mode), rt} },
		Terms: operation.Terms{
			Mode: operation.Mode(rt.Mode), Lease: rt.Lease, Retention: rt.Retention, UnknownRetention: rt.UnknownRetention,
			Wait: rt.Wait, ReconcileAfter: rt.ReconcileAfter,
		},
		Naming: httpop.Naming{
			Profile: rt.Profile, Route: rt.site, CanonicalJSON: true,
			FingerprintHeaders: httpop.CanonicalNames(slices.Concat(rt.CompareHeaders, overrideHeaders)),
		},
	}
	if rt.Webhook != nil { // a retry has a new signature, and may have another body
		s.Naming = httpop.Naming{Profile: httpop.IETF, OwnFingerprint: func(*http.Request, []byte) []byte { return nil }}
	} else if rt.NewKeys.Keys > 0 {
		rt.quota = newQuota(rt)
	}
	if s.Mode == operation.Hold {
		s.Origin = rt.origin(machineName())
	}
	if rt.Reconciler.URL != nil {
		s.Reconcile = newReconciler(rt).ask
	}
	rt.owner.Route = rt.ownerName()
	rt.secretCaller = secretHeader.MatchString(rt.CallerHeader)
	return s.Normal()
}

// site is the route's host if it has one: then even an address stands for a service of its own.
func (rt *route) site(r *http.Request) string { return cmp.Or(rt.Host, siteOf(r)) }

func (rt *route) keyedStages() []stage {
	return []stage{rt.pinHeaders, rt.identify, rt.read, rt.readKey, rt.claim, rt.forward, rt.settle}
}

// readKey names the operation.
func (rt *route) readKey(x *exchange) error {
	r := x.request
	key, err := rt.Profile.ParseKey(r.Header[rt.KeyHeader])
	if err != nil {
		return refusal(httpop.KeyProblem(err), err)
	}
	if len(x.body) >= longBodyBytes {
		parsers <- struct{}{}
		defer func() { <-parsers }()
	}
	x.claim = httpop.Claim{
		Service: &rt.service, Name: rt.service.NameOf(r, x.caller, key, x.body), Request: r, Label: httpop.Label(r, rt.shownCaller(x.caller), key),
	}
	if rt.quota != nil {
		rt.quota.charge(x)
	}
	return nil
}

// outcomes has the word in the log and the metrics for each outcome that is a problem.
var outcomes = map[operation.Outcome]string{
	operation.InProgress: "in-progress", operation.KeyReused: "conflict", operation.OutcomeUnknown: "unknown",
	operation.Unavailable: "unavailable", operation.NotRecorded: "unrecorded", operation.OwnershipLost: "lost",
}

func failureOf(o operation.Outcome, reason error) error {
	return &operationFailure{&failure{httpop.Problems[o], outcomes[o], reason}, o}
}

// claim lets the request go on only if the store grants its operation.
func (rt *route) claim(x *exchange) error {
	x.addTraceToLabel()
	op, refused := x.begin()
	if _, overLimit := refused.(*failure); overLimit {
		return refused
	}
	switch {
	case refused != nil: // the quota is in the store too
		return failureOf(operation.Unavailable, refused)
	case op.Outcome == operation.Run:
		x.op, x.prepaid = op, nil
		return nil
	case errors.Is(op.Err, errManyReplies):
		return refusal(problemBusy, op.Err)
	case op.Outcome != operation.Replay:
		return failureOf(op.Outcome, op.Err)
	}
	x.linkToFirstRequest()
	switch s, err := httpop.Replay(op.Result); {
	case err != nil:
		return failureOf(operation.Unavailable, err)
	case rt.Webhook != nil:
		return rt.answerDuplicate(x, s)
	case s.Reason != 0:
		return &failure{rt.service.NotReplayed(s), "unreplayable", nil}
	default:
		x.outcome = "replayed"
		return x.replay(s)
	}
}

// begin claims the operation. A stored response must not wait in memory. If it does not fit into the budget,
// begin drops it, waits, and asks the store again.
func (x *exchange) begin() (*operation.Operation, error) {
	op, refused := x.claim.Begin()
	if refused != nil || op.Outcome != operation.Replay || len(op.Result) <= smallBytes || x.fromInbox {
		return op, refused
	}
	bytes := len(x.body) + len(op.Result)
	if x.hold(bytes, 0) {
		return op, nil
	}
	if !x.hold(bytes, bufferPatience) {
		return nil, refusal(problemBusy, errNoMemory)
	}
	return x.claim.Begin()
}

func (x *exchange) replay(s *stored.Response) error {
	h := x.Header()
	maps.Copy(h, s.Header)
	h.Set(x.claim.Profile.ReplayedHeader(), "true")
	x.claim.Profile.Echo(h, x.request.Header)
	x.shareWithOrigin(h)
	unfoldTrailers(h)
	x.WriteHeader(s.Status)
	_ = x.send(s.Body, 0)
	return errAnswered
}

// cleanUp is called after the stages of a protected request, also after a panic.
func (x *exchange) cleanUp() {
	defer x.buffer.ShrinkTo(0)
	defer x.writeTurn.ShrinkTo(0)
	x.prepaid.refund()
	if x.op != nil {
		_, _ = x.op.End(operation.Aborted, nil) // the runner goes on trying
	}
	if x.response != nil {
		_ = x.response.Body.Close()
		x.response.Body, x.response.Request = http.NoBody, nil // see leave
	}
	if x.cancel != nil {
		x.giveUp.Stop()
		x.cancel(nil)
	}
}
