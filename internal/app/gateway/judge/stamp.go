package judge

import (
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"

	"github.com/hapaxkv/hapax/internal/app/gateway/failure"
	"github.com/hapaxkv/hapax/internal/clientkit/httpop"
)

// This file keeps a stored response from the requests of another account, action or service.

func (rt *Route) stampOf(r *http.Request) httpop.Stamp {
	return httpop.StampOf(r.Header, rt.ServiceName(), "")
}

// CheckStamp refuses a retry with this stamp if it may not get the response with this header.
func (rt *Route) CheckStamp(own httpop.Stamp, response http.Header) error {
	return rt.refuseDifferences(own.Differences(httpop.StampIn(response)))
}

// CheckStatusStamp compares only the service and the accounts that the request for a status names. It is another
// request than the original one, so it has no action, and it may leave out an account.
func (rt *Route) CheckStatusStamp(r *http.Request, response http.Header) error {
	own := rt.stampOf(r)
	return rt.refuseDifferences(slices.DeleteFunc(own.Differences(httpop.StampIn(response)), func(part string) bool {
		return !own.Has(part) || part != httpop.StampService && !httpop.NamesAccount(part)
	}))
}

var (
	problemOtherStamp = httpop.KeyReused.With("An operation with this key exists, and it was for another account, action or service. " +
		"If this is a retry, a new key would run it twice: send the original request again, or ask the operator, whose log names what differs.")
	errOtherService = errors.New("the stored response is for another service. Give each service its own prefix, and set the same service on all gateways of one service")
)

// refuseDifferences returns nil if compare-except lists all these parts of a stamp.
func (rt *Route) refuseDifferences(parts []string) error {
	parts = slices.DeleteFunc(parts, func(part string) bool { return slices.Contains(rt.StampExcept, part) })
	if len(parts) == 0 {
		return nil
	}
	reason := errOtherService
	if !slices.Contains(parts, httpop.StampService) {
		separate := "If these are two operations, each needs its own key"
		if rt.ByDigest() {
			separate = "If these are two operations, set compare-headers: [" + strings.Join(parts, ", ") + "]"
		}
		reason = fmt.Errorf("the stored response is for another value of the header %s. %s. If the value can change in a retry, set compare-except: [header:%s]",
			strings.Join(parts, ", "), separate, strings.Join(parts, ", header:"))
	}
	return failure.New(problemOtherStamp, "conflict", reason)
}
