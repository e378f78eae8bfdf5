package settings

import (
	"strings"

	"github.com/hapaxkv/hapax/internal/app/routing"
	"github.com/hapaxkv/hapax/internal/clientkit/httpop"
)

// FindStatus returns the route whose status-path is above this path, or nil. The arguments are those of Find.
func (g *Gateway) FindStatus(host, escapedPath string) *Route {
	for _, r := range g.Routes {
		if r.StatusPath != "" && !r.Observe && (r.Host == "" || r.Host == host) && strings.HasPrefix(escapedPath, r.StatusPath+"/") {
			return r
		}
	}
	return nil
}

func statusPath(text string) (clean string, _ error) {
	err := root(&clean).set(text)
	return clean, must(err == nil && clean != "/" && !strings.Contains(clean, "{"),
		"a path of its own without parameters, such as /operations. Clients add /KEY")
}

// checkStatusPath makes sure that the caller and the key name one record, and that the path hides no other route.
func (g *Gateway) checkStatusPath(r *Route, sections map[*Route]*section) {
	const name = "status-path"
	s := sections[r]
	switch {
	case r.StatusPath == "":
		return
	case r.Caller == nil:
		s.fail(name, "does not fit the scope shared, because anybody could ask about any key. Choose another scope")
	case r.Profile == httpop.ACP:
		s.fail(name, "does not fit the profile acp, where a key has a record for each path. Remove one of them")
	}
	for _, other := range g.Routes {
		switch where := sections[other].where; {
		case r.Host != other.Host && r.Host != "" && other.Host != "":
		case other.rule.Pattern.IsBelow(r.StatusPath) && (other.Path != r.StatusPath || other.Webhook != nil):
			s.fail(name, "would take the GET requests of the route at %s. Choose another path", where)
		case other.StatusPath == r.StatusPath && r.findsRecordsOf(other):
		case routing.PatternOf(other.StatusPath).IsBelow(r.StatusPath):
			s.fail(name, "overlaps that of the route at %s. Choose another path, or give both routes the same status-path, scope, prefix, mode and profile", where)
		}
	}
}

// findsRecordsOf reports whether the same credentials and key lead to the same record on both routes.
func (r *Route) findsRecordsOf(other *Route) bool {
	return r.hasCallersOf(other) && r.Prefix == other.Prefix && r.Mode == other.Mode && r.Profile == other.Profile
}
