// Package failure has the errors with which the gateway ends a request: what the client gets, and what the log says.
//
// It keeps the two apart, because a reason can name a setting or a store that no client should learn of. It assumes
// that a reason has no credential. It never writes a response or a line of the log.
package failure

import (
	"cmp"
	"errors"
	"net/http"

	"github.com/hapaxkv/hapax/internal/app/store"
	"github.com/hapaxkv/hapax/internal/clientkit/httpop"
	"github.com/hapaxkv/hapax/internal/clientkit/operation"
)

// Error ends a request. The client gets the problem, and only the log gets the reason.
type Error struct {
	Problem httpop.Problem
	Outcome string // in the log and the metrics. Empty keeps the outcome of the operation
	Reason  error  // may be nil

	// The response gets this header, if it has a name. The name is canonical.
	HeaderName   string
	HeaderValues []string
}

// New returns an *Error.
func New(p httpop.Problem, outcome string, reason error) error {
	return &Error{Problem: p, Outcome: outcome, Reason: reason}
}

// Refusal returns the error for a request that does not reach the service.
func Refusal(p httpop.Problem, reason error) error { return New(p, "refused", reason) }

// outcomes has the word in the log and the metrics for each outcome that is a problem.
var outcomes = map[operation.Outcome]string{
	operation.InProgress: "in-progress", operation.KeyReused: "conflict", operation.OutcomeUnknown: "unknown",
	operation.Unavailable: "unavailable", operation.NotRecorded: "unrecorded", operation.OwnershipLost: "lost",
}

// RefusalWithHeader is Refusal for a response that needs a header, such as Www-Authenticate.
func RefusalWithHeader(p httpop.Problem, reason error, name string, values ...string) error {
	return &Error{p, "refused", reason, name, values}
}

// Of returns the error for an outcome of the store that is a problem.
func Of(o operation.Outcome, reason error) error {
	p := httpop.Problems[o]
	if o == operation.KeyReused {
		p = p.With("An operation with this key exists, and its request was different: in the method, host name, path, query, body or a compared header. " +
			"A deploy or a proxy can change a retry, and a new key would then run it twice. " +
			"First send the original request again to get its response, or ask the operator, who can look it up with hapax ops show.")
	}
	return New(p, outcomes[o], reason)
}

func (f *Error) Error() string { return cmp.Or(f.Reason, error(&f.Problem)).Error() }

// Cause returns what the log says. An outcome such as in-progress needs no reason.
func (f *Error) Cause() error {
	if f.Outcome == "refused" {
		return f
	}
	return f.Reason
}

// Shown returns the problem that the client gets. A store without the expected id does answer, so it gets other words.
func (f *Error) Shown() httpop.Problem {
	p := f.Problem
	if p == NoStore && errors.Is(f.Reason, store.ErrOtherStore) {
		p.Title, p.Detail = "The store does not have the expected id", "It may have been flushed or replaced. "+sendAgain
	}
	return p
}

// Alarming has the outcomes that need an operator, with the status that each usually has.
var Alarming = map[string]int{
	"aborted": http.StatusBadGateway, "unknown": http.StatusConflict,
	"unavailable": http.StatusServiceUnavailable, "unrecorded": http.StatusServiceUnavailable, "lost": http.StatusServiceUnavailable,
}
