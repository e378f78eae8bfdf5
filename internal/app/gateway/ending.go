package gateway

import (
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"

	"github.com/hapaxkv/hapax/internal/app/gateway/settings"
	"github.com/hapaxkv/hapax/internal/clientkit/operation"
	"github.com/hapaxkv/hapax/internal/clientkit/stored"
)

var endings = map[operation.Ending]string{operation.Finished: "ran", operation.NothingDone: "released", operation.Aborted: "aborted"}

// listed returns the different values of a header. A handler and its middleware may both set it.
func listed(h http.Header, name string) []string {
	return slices.Compact(strings.FieldsFunc(strings.ToLower(strings.Join(h[name], ",")), func(c rune) bool { return c == ',' || c == ' ' }))
}

// said returns the word in Hapax-Outcome. Its values are those of operation.Ending.
func said(h http.Header) operation.Ending {
	return operation.Ending(strings.Join(listed(h, outcomeHeader), " "))
}

// ending decides from the service's response how the operation has ended. The header Hapax-Outcome decides if it is
// there. Otherwise unknown-on and nothing-done-on do, and last the rules for statuses. If the response is not
// stored, strict mode stores the reason why instead.
func (rt *route) ending(x *exchange) (operation.Ending, stored.Reason) {
	switch status, word := x.response.StatusCode, said(x.response.Header); {
	case word == operation.Finished:
		return operation.Finished, 0
	case word == operation.NothingDone, word == "" && slices.Contains(rt.NothingDoneOn, status):
		return operation.NothingDone, stored.NeverRan
	case word == operation.Aborted, word == "" && slices.Contains(rt.UnknownOn, status):
		return operation.Aborted, stored.Aborted
	case word != "":
		x.err = errors.New("the header " + outcomeHeader + " is not done, nothing-done or unknown")
		return operation.Aborted, stored.Aborted
	}
	how, why := rt.endingByStatus(x)
	if rt.Mode != settings.Hold { // lease mode runs again after any failure, and strict mode never does
		return how, why
	}
	switch doubt := rt.doubt(x.response); {
	case doubt == "":
	case how == operation.NothingDone: // only the service's own word frees a key (E1)
		x.err = fmt.Errorf("the outcome is unknown, because %s. If the service has done nothing, let it send %s: nothing-done. "+
			"If this status always means that, list it in nothing-done-on. For a proxy, see %s", doubt, outcomeHeader, recipesURL)
		return operation.Aborted, stored.Aborted
	default: // no retry runs, and a service's own 502 must stay its result
		x.err = fmt.Errorf("this error is stored as the result, although %s. To leave the outcome unknown instead, list the status in unknown-on. "+
			"For a proxy, see %s", doubt, recipesURL)
	}
	return how, why
}

const recipesURL = "https://github.com/hapaxkv/hapax/blob/main/docs/guides/gateway-recipes.md"

// endingByStatus takes the response for the service's own.
func (rt *route) endingByStatus(x *exchange) (operation.Ending, stored.Reason) {
	status, h := x.response.StatusCode, x.response.Header
	stores := rt.Profile.Stores(x.claim.Mode, status)
	if rt.Webhook != nil {
		stores = status/100 == 2
	}
	switch {
	case rt.grpcRunsAgain(x.response):
		return operation.NothingDone, stored.NeverRan
	case !stores, x.claim.NeverStores(status, h), status == http.StatusServiceUnavailable && h["Retry-After"] != nil:
		return operation.NothingDone, stored.Excluded
	}
	return operation.Finished, 0
}
