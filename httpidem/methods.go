package httpidem

import (
	"net/http"
	"slices"
	"strings"
)

// protects reports whether a request is an operation. Unless the user has chosen the methods, it warns of a request
// that somebody expects to be one (E4).
func (in *instance) protects(r *http.Request) bool {
	if slices.Contains(in.Methods, r.Method) {
		return true
	}
	writes := r.Method == http.MethodPut || r.Method == http.MethodDelete
	if in.methodsChosen || !writes && r.Method != http.MethodGet {
		return false
	}
	// Only the patterns of http.ServeMux show that the middleware was applied to a route for this method.
	words := strings.Fields(r.Pattern)
	ownRoute := len(words) > 1 && words[0] == r.Method
	hasKey := in.Key == nil && r.Header.Get(in.Header) != ""
	switch {
	case writes && ownRoute && hasKey:
		return true
	case writes && ownRoute && in.Key == nil:
		in.warnOnce(r, r.Method+r.Pattern, "runs without protection, because it has no key. To require one, list its method in Config.Methods")
	case ownRoute, hasKey, writes && in.Key != nil:
		in.warnOnce(r, r.Method+r.Pattern, "runs without protection, because only POST and PATCH have it by default. "+
			"List the methods to protect in Config.Methods")
	}
	return false
}

// warnOnce logs one warning for each subject. A client must not be able to choose the subject.
func (in *instance) warnOnce(r *http.Request, subject, text string) {
	if _, warned := in.warned.LoadOrStore(subject, true); !warned {
		in.log().WarnContext(r.Context(), "httpidem: "+nameOf(r)+" "+text)
	}
}
