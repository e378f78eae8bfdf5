package fields

import (
	"encoding/json"
	"errors"
	"net/http"
	"slices"
	"strings"

	"github.com/hapaxkv/hapax/internal/app/jsonfield"
)

// MetByAnswer reports whether the JSON of a response meets a condition. When in doubt, it meets none.
//
// ofGraphQL is MayBeGraphQL of the request. Beside the field that the condition reads, another one may have paid, and
// so may a resolver that has failed.
func (cs Conditions) MetByAnswer(body []byte, ofGraphQL bool) bool {
	q := ofClient(&http.Request{}, body, Lenient)
	text := q.json()
	if text == nil || ofGraphQL && !hasOneResult(text) {
		return false
	}
	return slices.ContainsFunc(cs, func(c Condition) bool {
		met, _ := q.hasAt(text, strings.Split(c.Name, "."), c.accepts) // with an error, it is false
		return met
	})
}

func hasOneResult(text json.RawMessage) bool {
	var answer struct{ Data map[string]json.RawMessage }
	return json.Unmarshal(text, &answer) == nil && len(answer.Data) == 1 && !jsonfield.HasErrors(text)
}

// persistedFields are in a request of GraphQL that names its document only by a hash or an id.
var persistedFields = []Field{{InBody, "extensions.persistedQuery"}, {InBody, "variables"}, {InQuery, "extensions"}, {InForm, operationsField}}

// MayBeGraphQL is false only if a request can be read, and has no sign of GraphQL.
func MayBeGraphQL(r *http.Request, body []byte) bool {
	q := ofClient(r, body, Lenient)
	// Other APIs have a field query too, but each document has a brace.
	found, err := q.anyDocument(func(text string) bool { return strings.Contains(text, "{") })
	if _, lacksDocument := errors.AsType[NoDocument](err); found || err != nil && !lacksDocument {
		return true
	}
	return slices.ContainsFunc(persistedFields, func(f Field) bool {
		found, err := q.has(f, func(string) bool { return true })
		return found || err != nil
	})
}
