package settings

import (
	"cmp"
	"path"
	"regexp"
	"slices"
	"strings"
)

// pattern has the segments of a route's path. It matches that path and all paths below it.
type pattern []string

// parameter is the segment that matches any one segment. The name in its braces is only for people.
const parameter = "{}"

var pathPattern = regexp.MustCompile(`^(/([a-zA-Z0-9_.~@!$&'()+,=-]*|\{[a-zA-Z0-9_-]+\}))+$`)

func root(field *string) value {
	return one(field, func(s string) (string, error) {
		clean := path.Clean(s)
		return clean, must(pathPattern.MatchString(s) && (s == clean || s == clean+"/"),
			"a path without wildcards or escapes, such as /payments or /orders/{id}/refunds. It includes all paths below. A parameter is a whole segment")
	})
}

func segmentsOf(cleanPath string) []string {
	return strings.FieldsFunc(cleanPath, func(c rune) bool { return c == '/' })
}

func patternOf(routePath string) pattern {
	p := segmentsOf(routePath)
	for i, segment := range p {
		if segment[0] == '{' {
			p[i] = parameter
		}
	}
	return p
}

func (p pattern) String() string { return "/" + strings.Join(p, "/") }

// Stem returns the route's path up to its first parameter. Webhooks and their inbox are named after it, so
// their records are still found after /hooks has become /hooks/{tenant}.
func (r *Route) Stem() string {
	stem, _, _ := strings.Cut(r.Path, "/{")
	return cmp.Or(stem, "/")
}

// matches also takes the path of a route. It then reports whether p matches all paths of that route.
func (p pattern) matches(escapedPath string) bool {
	rest := escapedPath
	for _, want := range p {
		var ok bool
		if rest, ok = strings.CutPrefix(rest, "/"); !ok {
			return false
		}
		segment, _, _ := strings.Cut(rest, "/")
		if segment != want && (want != parameter || segment == "") {
			return false
		}
		rest = rest[len(segment):]
	}
	return true
}

// lacksValue reports whether a path has all segments of p but the last, which is a parameter.
func (p pattern) lacksValue(cleanPath string) bool {
	last := len(p) - 1
	return last > 0 && p[last] == parameter && strings.Count(cleanPath, "/") == last && p[:last].matches(cleanPath)
}

// compare is negative if p has precedence. From the left, a name wins over a parameter, and any segment over none.
func (p pattern) compare(other pattern) int {
	for i := range min(len(p), len(other)) {
		if mine, theirs := p[i] == parameter, other[i] == parameter; mine && !theirs {
			return 1
		} else if theirs && !mine {
			return -1
		}
	}
	return cmp.Or(len(other)-len(p), len(other.String())-len(p.String()))
}

// crossing returns the paths that both patterns match, if each has a name where the other has a parameter.
// Otherwise it returns nil.
func (p pattern) crossing(other pattern) pattern {
	if len(p) < len(other) {
		p, other = other, p
	}
	both, mine, theirs := slices.Clone(p), false, false
	for i, segment := range other {
		switch {
		case segment == p[i]:
		case segment == parameter:
			mine = true
		case p[i] == parameter:
			both[i], theirs = segment, true
		default:
			return nil
		}
	}
	if !mine || !theirs {
		return nil
	}
	return both
}

// lastName returns the last segment that is no parameter, or a slash.
func (p pattern) lastName() string {
	for _, segment := range slices.Backward(p) {
		if segment != parameter {
			return segment
		}
	}
	return "/"
}

// reading is a path as a lenient service may take it.
type reading struct {
	loose string
	// agreed is the number of segments at the start that all services split alike. From there on, one
	// service sees a%2Fb as one parameter and another as two segments.
	agreed int
}

func agreedSegments(escapedPath string) (agreed int) {
	for segment := range strings.SplitSeq(strings.TrimPrefix(strings.TrimSuffix(escapedPath, "/"), "/"), "/") {
		plain, _ := decoded(segment)
		if name, _, _ := strings.Cut(plain, ";"); strings.ContainsAny(plain, `/\?#`) || strings.TrimSpace(name) == "" {
			return agreed
		}
		agreed++
	}
	return len(escapedPath) // more than any path has
}

// restsOnDispute reports whether p has a parameter where services split the path differently.
func (p pattern) restsOnDispute(r reading) bool {
	return r.agreed < len(p) && slices.Contains(p[r.agreed:], parameter)
}

// fill returns the path that p stands for in r, with a value for each parameter. A disputed parameter may be
// any number of segments, so root then ends before it, and ok says whether the remaining names follow.
func (p pattern) fill(r reading) (root string, ok bool) {
	if !slices.Contains(p, parameter) {
		return p.String(), true
	}
	values, filled := segmentsOf(r.loose), slices.Clone(p)
	for i, segment := range p {
		switch {
		case segment != parameter:
		case i >= r.agreed:
			missing := func(name string) bool { return name != parameter && !strings.Contains(r.loose, name) }
			return filled[:i].String(), !slices.ContainsFunc(p[i:], missing)
		case i >= len(values):
			return "", false
		default:
			filled[i] = values[i]
		}
	}
	return filled.String(), true
}
