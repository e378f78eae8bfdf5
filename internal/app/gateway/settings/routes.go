package settings

import (
	"cmp"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"path"
	"regexp"
	"slices"
	"strings"
)

// The errors of Find.
var (
	ErrNoRoute   = errors.New("no route has this host, path and method")
	ErrAmbiguous = errors.New("the service could take this path for that of another route")
)

// Protects reports whether a request with this method needs a key or a signature.
func (r *Route) Protects(method string) bool {
	return r.Webhook != nil || r.Scope != "" && slices.Contains(r.KeyedMethods(), method)
}

var usualKeyedMethods = []string{http.MethodPost, http.MethodPatch}

// KeyedMethods returns the methods that need a key on a route with a scope.
func (r *Route) KeyedMethods() []string {
	if len(r.Methods) > 0 {
		return r.Methods
	}
	return usualKeyedMethods
}

// Find returns the route of a request. host is in lower case, without a port, and escapedPath is as the
// service will get it.
//
// Services differ in which paths they take for the same. Find refuses a path if a lenient service could take
// it for one of another route, and the two routes differ in their protection of this method or in their service.
func (g *Gateway) Find(host, escapedPath, method string) (*Route, error) {
	exact := g.first(host, method, func(r *Route) bool { return r.pattern.matches(escapedPath) })
	if g.Routes[0].Path != "/" { // otherwise no route depends on the path
		if err := g.ambiguity(host, escapedPath, method, exact); err != nil {
			return nil, err
		}
	}
	if exact == nil {
		return nil, ErrNoRoute
	}
	return exact, nil
}

// ambiguity looks at each route whose path a service could read into escapedPath. exact may be nil.
func (g *Gateway) ambiguity(host, escapedPath, method string, exact *Route) error {
	loose, ok := Loose(escapedPath)
	read := reading{loose, agreedSegments(escapedPath)}
	// rival returns the route that the request would take if its path were also below root.
	rival := func(root string) *Route {
		return g.first(host, method, func(r *Route) bool {
			return r.pattern.matches(root) || ok && r.pattern.matches(escapedPath) && !r.pattern.restsOnDispute(read)
		})
	}
	avoids := func(r *Route) bool { return r != exact && r != nil && r.Protects(method) }
	differs := func(r *Route) bool {
		return avoids(r) || exact != nil && r != exact && (exact.Protects(method) || !exact.sameService(r))
	}
	if !ok { // dot segments can lead up to the root, and down to any route whose name is in the path
		plain, whole := decoded(escapedPath)
		reaches := func(r *Route) bool { return !whole || strings.Contains(plain, r.loosePattern.lastName()) }
		return ambiguousIf(differs(rival("/")) || slices.ContainsFunc(g.Routes, func(r *Route) bool { return reaches(r) && differs(rival(r.Path)) }))
	}
	for _, r := range g.Routes {
		// Fastify takes /orders/ for /orders/{id}, with an empty id. But Django's /orders/ is a path of its own,
		// so it is refused only if it would lose its key or its signature.
		if strings.HasSuffix(escapedPath, "/") && r.loosePattern.lacksValue(loose) {
			if other := rival(r.Path); exact != nil && avoids(other) && !exact.protectsLike(other, method) {
				return emptyParameter{r}
			}
		}
	}
	return ambiguousIf(slices.ContainsFunc(g.Routes, func(r *Route) bool {
		root, fits := r.loosePattern.fill(read)
		if fits && below(loose, root, "/?#") { // a service that decodes first ends the path at ? and #
			return differs(rival(r.Path))
		}
		// Rails takes /payments.json for /payments. But /checkout.js is a file, so only a change is refused.
		return fits && hasFormat(loose, root) && !slices.Contains(safeMethods, method) && avoids(rival(r.Path))
	}))
}

func ambiguousIf(ambiguous bool) error {
	if ambiguous {
		return ErrAmbiguous
	}
	return nil
}

var safeMethods = []string{http.MethodGet, http.MethodHead, http.MethodOptions, http.MethodTrace}

// hasFormat reports whether p is root with an ending such as .json.
func hasFormat(p, root string) bool {
	rest, ok := strings.CutPrefix(p, root)
	if end := strings.IndexAny(rest, "?#"); end >= 0 {
		rest = strings.TrimRight(rest[:end], "/")
	}
	return ok && strings.HasPrefix(rest, ".") && !strings.Contains(rest, "/")
}

// protectsLike reports whether r asks this method for the same as other does: a key or a signature.
func (r *Route) protectsLike(other *Route, method string) bool {
	return r.Protects(method) && (r.Webhook == nil) == (other.Webhook == nil)
}

// sameService is false if other is nil.
func (r *Route) sameService(other *Route) bool {
	return other != nil && r.Upstream.Address() == other.Upstream.Address() && r.RewriteHost == other.RewriteHost
}

// first falls back on a route with a scope: it lets a method pass that no other route takes.
func (g *Gateway) first(host, method string, hasPath func(*Route) bool) (fallback *Route) {
	for _, r := range g.Routes {
		switch {
		case r.Host != "" && r.Host != host, !hasPath(r):
		case len(r.Methods) == 0 || slices.Contains(r.Methods, method):
			return r
		case fallback == nil && r.Scope != "":
			fallback = r
		}
	}
	return fallback
}

// below reports whether p is root, or continues it with one of the separators.
func below(p, root, separators string) bool {
	rest, ok := strings.CutPrefix(p, root)
	return root == "/" || ok && (rest == "" || strings.IndexByte(separators, rest[0]) >= 0)
}

// Loose returns the same text for all paths that some service takes for the same. They may differ in
// case, escapes, slashes and backslashes, spaces around a segment, and parameters after a semicolon. ok is
// false if services can disagree on more: the path has a segment . or .., a NUL, or too many layers of escapes.
func Loose(p string) (loose string, ok bool) {
	p, ok = decoded(p)
	segments := strings.FieldsFunc(p, func(c rune) bool { return c == '/' || c == '\\' })
	for i, segment := range segments {
		segment, _, _ = strings.Cut(segment, ";")
		segments[i] = strings.TrimSpace(segment)
		ok = ok && segments[i] != "." && segments[i] != ".."
	}
	return path.Clean("/" + strings.Join(segments, "/")), ok && !strings.Contains(p, "\x00")
}

var escape = regexp.MustCompile(`%[0-9A-Fa-f]{2}`)

// decoded returns p in lower case and without escapes. whole is false if it has too many layers of them.
func decoded(p string) (plain string, whole bool) {
	const maxLayers = 4
	escaped := func() bool { return strings.Contains(p, "%") && escape.MatchString(p) }
	for layer := 0; layer < maxLayers && escaped(); layer++ {
		p = escape.ReplaceAllStringFunc(p, func(one string) string { // a stray percent sign must not hide the escapes beside it
			c, _ := url.PathUnescape(one)
			return c
		})
	}
	return strings.ToLower(strings.ToUpper(p)), !escaped()
}

// orderRoutes puts the most specific route first, so that the order in the file does not matter.
func (g *Gateway) orderRoutes(sections map[*Route]*section) {
	slices.SortStableFunc(g.Routes, func(a, b *Route) int {
		return cmp.Or(a.pattern.compare(b.pattern), len(b.Host)-len(a.Host), min(len(b.Methods), 1)-min(len(a.Methods), 1))
	})
	for i, r := range g.Routes {
		s := sections[r]
		if j := slices.IndexFunc(g.Routes[:i], r.overlaps); j >= 0 {
			s.failAt(s.where, "this route has the same host, path and methods as the one at "+sections[g.Routes[j]].where+". Remove one")
		} else {
			g.checkParameters(i, sections)
		}
		if r.Host == "" || r.pass {
			continue
		}
		method := r.KeyedMethods()[0]
		other := g.first("", method, func(o *Route) bool { return o.pattern.matches(r.Path) })
		if other != nil && other.Upstream.Address() == r.Upstream.Address() && (!other.Protects(method) || r.Webhook != nil && other.Webhook == nil) {
			s.fail("host", "lets requests with another Host avoid this route, and reach the same service by the route at %s. Give both routes a host, or neither", sections[other].where)
		}
	}
}

// checkParameters compares route i with those that have precedence over it.
func (g *Gateway) checkParameters(i int, sections map[*Route]*section) {
	r, s := g.Routes[i], sections[g.Routes[i]]
	for _, other := range g.Routes[:i] {
		if r.Webhook != nil && other.Webhook != nil && r.InboxName() == other.InboxName() {
			s.failAt(s.where, fmt.Sprintf("this route would share its events with the one at %s, because both paths are %s up to their first parameter. "+
				"Give the newer route its own prefix", sections[other].where, r.Stem()))
		}
		both := r.pattern.crossing(other.pattern)
		decides := func(third *Route) bool {
			return slices.Equal(third.pattern, both) && third.meets(r) && third.meets(other)
		}
		if both != nil && r.meets(other) && !slices.ContainsFunc(g.Routes, decides) {
			s.fail("path", "is ambiguous: %s also matches the route at %s. Add a route for that path",
				strings.ReplaceAll(both.String(), parameter, "{id}"), sections[other].where)
		}
	}
}

// meets reports whether one host and one method fit both routes.
func (r *Route) meets(other *Route) bool {
	return (r.Host == other.Host || r.Host == "" || other.Host == "") && (len(r.Methods) == 0 || len(other.Methods) == 0 || r.sharesMethod(other))
}

func (r *Route) sharesMethod(other *Route) bool {
	return slices.ContainsFunc(r.Methods, func(m string) bool { return slices.Contains(other.Methods, m) })
}

func (r *Route) overlaps(other *Route) bool {
	return r.Host == other.Host && slices.Equal(r.loosePattern, other.loosePattern) && (r.sharesMethod(other) || len(r.Methods)+len(other.Methods) == 0)
}
