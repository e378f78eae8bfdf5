package settings

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/hapaxkv/hapax/internal/clientkit/httpop"
)

// Reread reads the file and the secrets again. It returns the configuration that may replace g in a running gateway.
// Its Warnings also name the changes that need a restart.
func (g *Gateway) Reread() (*Gateway, error) { return g.successor(g.files.unrepeatable()) }

// successor takes known for the contents of files, and reads all other files.
func (g *Gateway) successor(known files) (*Gateway, error) {
	next, err := readWith(g.input, known, g.callers)
	if err != nil {
		return nil, err
	}
	next.keepFixed(g)
	if err := next.checkRecords(g); err != nil {
		return nil, err
	}
	return next, nil
}

// CloseIdleConnections closes those to issuers and auth services.
func (g *Gateway) CloseIdleConnections() { g.callers.CloseIdleConnections() }

// keepFixed undoes the changes of settings that the ports and the log were made with.
func (g *Gateway) keepFixed(running *Gateway) {
	keep(g, "listen", &g.Listen, running.Listen)
	keep(g, "admin", &g.Admin, running.Admin)
	keep(g, "log-format", &g.LogFormat, running.LogFormat)
	keep(g, "max-headers", &g.MaxHeaderBytes, running.MaxHeaderBytes)
	keep(g, "client-timeout", &g.ClientTimeout, running.ClientTimeout)
	if (g.TLS == nil) != (running.TLS == nil) {
		keep(g, "tls-cert", &g.TLS, running.TLS)
	}
}

func keep[T comparable](g *Gateway, name string, field *T, running T) {
	if *field != running {
		*field = running
		g.Warnings = append(g.Warnings, name+" keeps its old value, because this change needs a restart")
	}
}

// checkRecords refuses to change how a route names its records, because a retry could then run again. If requests
// move to another route, it only warns: that is also how each new endpoint is added.
func (g *Gateway) checkRecords(running *Gateway) (refused error) {
	var warned []string
	for _, r := range slices.Concat(running.Routes, g.Routes) {
		for _, method := range r.KeyedMethods() {
			before, _ := running.Find(r.Host, r.Path, method)
			after, _ := g.Find(r.Host, r.Path, method)
			place := r.Host + r.Path
			if before == nil || after == nil || !before.Protects(method) || slices.Contains(warned, place) {
				continue
			}
			changed := before.namingChanges(after)
			switch {
			case !after.Protects(method):
				g.Warnings = append(g.Warnings, fmt.Sprintf("%s %s is no longer protected, so a retry of an earlier request runs again", method, place))
			case changed == "":
				continue
			case before.Host == after.Host && slices.Equal(before.pattern, after.pattern):
				refused = errors.Join(refused, fmt.Errorf("route %s: a reload cannot change %s, because retries would miss their records and could run again. "+
					"Undo the change, or restart the gateway when no retries are due", place, changed))
			default:
				g.Warnings = append(g.Warnings, fmt.Sprintf("%s now has another route, which differs in %s. A retry of an earlier request there could run again", place, changed))
			}
			warned = append(warned, place)
		}
	}
	return refused
}

// namingChanges lists the settings in which two routes differ, of those that decide whether a retry finds its record.
func (r *Route) namingChanges(other *Route) string {
	var names []string
	ours, theirs := r.naming(), other.naming()
	for i, setting := range ours {
		if setting != theirs[i] {
			names = append(names, setting.name)
		}
	}
	return strings.Join(names, ", ")
}

type namedText struct{ name, text string }

func (r *Route) naming() []namedText {
	scope, sender := cmp.Or(r.CallerHeader, r.Scope), ""
	if strings.HasPrefix(scope, "auth:") { // the auth service may move
		scope = "auth:" + r.authHeader
	}
	if r.Webhook != nil {
		sender = r.Host + r.Stem()
	}
	return []namedText{
		{"mode", r.Mode}, {"prefix", r.Prefix}, {"scope", scope}, {"profile", string(r.Profile)}, {"key-header", r.KeyHeader},
		{"compare-headers", fmt.Sprint(httpop.CanonicalNames(r.CompareHeaders))},
		{"webhook", r.hook.name}, {"id", fmt.Sprint(r.hook.scheme.ID)}, {"id-scope", r.IDScope}, {"path", sender},
	}
}
