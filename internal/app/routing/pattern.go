package routing

import (
	"cmp"
	"slices"
	"strings"
)

// Pattern has the segments of a route's path. It matches that path and all paths below it.
type Pattern []string

// Parameter is the segment that matches any one segment. The name in its braces is only for people.
const Parameter = "{}"

func segmentsOf(cleanPath string) []string {
	return strings.FieldsFunc(cleanPath, func(c rune) bool { return c == '/' })
}

// PatternOf reads the path of a route.
func PatternOf(routePath string) Pattern {
	p := segmentsOf(routePath)
	for i, segment := range p {
		if segment[0] == '{' {
			p[i] = Parameter
		}
	}
	return p
}

func (p Pattern) String() string { return "/" + strings.Join(p, "/") }

// matches also takes the path of a route. It then reports whether p matches all paths of that route.
func (p Pattern) matches(escapedPath string) bool {
	rest := escapedPath
	for _, want := range p {
		var ok bool
		rest, ok = strings.CutPrefix(rest, "/")
		if !ok {
			return false
		}
		segment, _, _ := strings.Cut(rest, "/")
		if segment != want && (want != Parameter || segment == "") {
			return false
		}
		rest = rest[len(segment):]
	}
	return true
}

// lacksValue reports whether a path has all segments of p but the last, which is a parameter.
func (p Pattern) lacksValue(cleanPath string) bool {
	last := len(p) - 1
	return last > 0 && p[last] == Parameter && strings.Count(cleanPath, "/") == last && p[:last].matches(cleanPath)
}

// Compare is negative if p has precedence. From the left, a name wins over a parameter, and any segment over none.
func (p Pattern) Compare(other Pattern) int {
	for i := range min(len(p), len(other)) {
		if mine, theirs := p[i] == Parameter, other[i] == Parameter; mine && !theirs {
			return 1
		} else if theirs && !mine {
			return -1
		}
	}
	return cmp.Or(len(other)-len(p), len(other.String())-len(p.String()))
}

// Crossing returns the paths that both patterns match, if each has a name where the other has a parameter.
// Otherwise it returns nil.
func (p Pattern) Crossing(other Pattern) Pattern {
	if len(p) < len(other) {
		p, other = other, p
	}
	both, mine, theirs := slices.Clone(p), false, false
	for i, segment := range other {
		switch {
		case segment == p[i]:
		case segment == Parameter:
			mine = true
		case p[i] == Parameter:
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
func (p Pattern) lastName() string {
	for _, segment := range slices.Backward(p) {
		if segment != Parameter {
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
func (p Pattern) restsOnDispute(r reading) bool {
	return r.agreed < len(p) && slices.Contains(p[r.agreed:], Parameter)
}

// fill returns the path that p stands for in r, with a value for each parameter. A disputed parameter may be
// any number of segments, so root then ends before it, and ok says whether the remaining names follow.
func (p Pattern) fill(r reading) (root string, ok bool) {
	if !slices.Contains(p, Parameter) {
		return p.String(), true
	}
	values, filled := segmentsOf(r.loose), slices.Clone(p)
	for i, segment := range p {
		switch {
		case segment != Parameter:
		case i >= r.agreed:
			missing := func(name string) bool { return name != Parameter && !strings.Contains(r.loose, name) }
			return filled[:i].String(), !slices.ContainsFunc(p[i:], missing)
		case i >= len(values):
			return "", false
		default:
			filled[i] = values[i]
		}
	}
	return filled.String(), true
}

// IsBelow reports whether all paths of p are root, or below it.
func (p Pattern) IsBelow(root string) bool { return below(p.String(), root, "/") }
