package ops

import (
	"errors"
	"fmt"
	"path"
	"regexp"
	"strings"
	"time"
)

// Filter selects open operations. The zero value selects all.
type Filter struct {
	Older        time.Duration // began at least so long ago
	Since, Until time.Time     // began at Since or later, and before Until
	Match        string        // a pattern of Redis for the key
	Label        string        // a text that the label contains
	Route        Route
}

// Validate returns an error if f can select nothing.
func (f Filter) Validate() error {
	switch {
	case f.Older < 0:
		return errors.New("the age must not be negative")
	case !f.Until.IsZero() && !f.Until.After(f.Since):
		return errEmptyPeriod
	}
	return nil
}

// fits reports whether o meets the conditions that the server's scan cannot check: label, route and start time.
func (f Filter) fits(o Operation) bool {
	return o.labelHas(f.Label) && f.Route.fits(o) && !o.Began.Before(f.Since) && (f.Until.IsZero() || o.Began.Before(f.Until))
}

// Route selects HTTP requests by the method and the path in their labels. The zero value selects all operations.
type Route struct{ method, pattern string }

var (
	routeText   = regexp.MustCompile(`^(?:([A-Za-z]+)\s+)?(/\S*)$`)
	placeholder = regexp.MustCompile(`\{[^/]*\}`)
	globSyntax  = strings.NewReplacer(`\`, `\\`, "[", `\[`, "?", `\?`)
)

// ParseRoute reads a route such as "POST /payments" or "/orders/*/refunds". {id} is the same as *.
func ParseRoute(text string) (Route, error) {
	parts := routeText.FindStringSubmatch(strings.TrimSpace(text))
	if parts == nil {
		return Route{}, fmt.Errorf("%q is not a route. Write a path, perhaps with a method: 'POST /payments' or '/orders/*/refunds'", text)
	}
	return Route{strings.ToUpper(parts[1]), globSyntax.Replace(placeholder.ReplaceAllString(parts[2], "*"))}, nil
}

func (r Route) fits(o Operation) bool {
	if r == (Route{}) {
		return true
	}
	method, route := o.methodAndPath()
	if r.method != "" && r.method != method {
		return false
	}
	matches, _ := path.Match(r.pattern, route) // ParseRoute has escaped what could be malformed
	return matches
}
