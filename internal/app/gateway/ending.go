package gateway

import (
	"errors"
	"net/http"
	"slices"
	"strings"

	"github.com/hapaxkv/hapax/internal/clientkit/operation"
	"github.com/hapaxkv/hapax/internal/clientkit/stored"
)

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
