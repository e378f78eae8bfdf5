package settings

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/hapaxkv/hapax/internal/app/gateway/webhook"
	"github.com/hapaxkv/hapax/internal/clientkit/digest"
	"github.com/hapaxkv/hapax/internal/clientkit/httpop"
)

// Layout has what decides, for each route of a configuration, whether a retry finds its record. The store keeps
// it as JSON, so its names and values are a format. It has no secret.
type Layout []Place

// Place is one route of a Layout.
type Place struct {
	Host     string            `json:"host,omitempty"`
	Path     string            `json:"path"`
	Methods  []string          `json:"methods,omitempty"`
	Upstream string            `json:"upstream"`
	Service  string            `json:"service,omitempty"`
	Naming   map[string]string `json:"naming,omitempty"` // the settings that name a record; nil if the requests pass

	// A route with webhooks has these.
	Inbox   string   `json:"inbox,omitempty"`   // the name of its inbox under the configured prefix
	Stores  bool     `json:"stores,omitempty"`  // its inbox is on
	Secrets []string `json:"secrets,omitempty"` // their names
	Alone   bool     `json:"alone,omitempty"`   // the store is the gateway's own, so no other service has put events there
	Heritage
}

// Prefix is empty if the requests pass.
func (p Place) Prefix() string { return p.Naming["prefix"] }

// Layout returns the places in the order of g.Routes.
func (g *Gateway) Layout() Layout {
	layout := make(Layout, len(g.Routes))
	for i, r := range g.Routes {
		layout[i] = g.PlaceOf(r)
	}
	return layout
}

// PlaceOf returns one place of the Layout.
func (g *Gateway) PlaceOf(r *Route) Place {
	p := Place{Host: r.Host, Path: r.pattern.String(), Methods: r.Methods, Upstream: r.Upstream.Address()}
	if r.Service != storeOwner { // a server may open the same directory later, for gateways that have a name
		p.Service = r.Service
	}
	if r.Mode != "" {
		p.Naming = r.naming()
	}
	if r.Webhook == nil {
		return p
	}
	p.Inbox, p.Stores, p.Secrets, p.Alone, p.Heritage = r.givenInboxName, r.Inbox.On, r.Webhook.SecretNames(), g.OwnsStore(), r.Heritage
	for _, code := range g.Confirmed {
		if name, ok := strings.CutPrefix(code, secretCodePrefix); ok {
			p.addFormerSecrets(name)
		}
	}
	return p
}

// Placed returns a configuration whose routes have the prefixes and the heritage of l, which is a changed g.Layout().
// If they have them already, it returns g.
func (g *Gateway) Placed(l Layout) *Gateway {
	next, result := *g, g
	next.Routes = slices.Clone(g.Routes)
	for i, r := range g.Routes {
		if r.Mode != "" && (r.Prefix != l[i].Prefix() || !r.Heritage.equal(l[i].Heritage)) {
			moved := *r
			moved.Prefix, moved.Heritage, next.Routes[i], result = l[i].Prefix(), l[i].Heritage, &moved, &next
		}
	}
	return result
}

// OwnsStore reports whether the gateway runs its own store, which no other service can reach.
func (g *Gateway) OwnsStore() bool { return g.input.OwnStore }

func (r *Route) naming() map[string]string {
	scope, sender := cmp.Or(r.CallerHeader, r.Scope), ""
	if strings.HasPrefix(scope, "auth:") { // the auth service may move
		scope = "auth:" + r.authHeader
	}
	if r.Webhook != nil {
		sender = r.Host + r.Stem()
	}
	return map[string]string{
		"mode": r.Mode, "prefix": r.Prefix, "scope": scope, "profile": string(r.Profile), "key-header": r.KeyHeader,
		"compare-headers": strings.Join(httpop.CanonicalNames(r.CompareHeaders), ","),
		"webhook":         r.hook.name, "id": strings.Join(r.hook.idPlaces, ","), "id-scope": r.IDScope, "path": sender,
	}
}

// Change is a difference between two layouts that lets the retry of an earlier request run again.
type Change struct {
	Code string // for the setting confirm-change. It depends only on the text
	Text string
}

func newChange(format string, args ...any) Change {
	const digits = 8
	text := fmt.Sprintf(format, args...)
	return Change{"change-" + digest.Of("hapax-gateway-change-v1", text)[:digits], text}
}

// ChangesSince compares the routes that each protected request had and has. lost is true if some now get 404. That
// runs nothing again, so it is no Change.
func (l Layout) ChangesSince(earlier Layout) (changes []Change, lost bool) {
	had, has := earlier.finder(), l.finder()
	for _, at := range slices.Concat(earlier, l, l.crossings(earlier)) {
		for _, method := range at.route().KeyedMethods() {
			before, protected := had(at, method)
			if !protected {
				continue
			}
			var c Change
			switch after, protected := has(at, method); {
			case after == nil:
				c, lost = l.movedWebhook(*before, earlier), true
			case !protected:
				c = newChange("requests to %s pass without protection", at.Host+at.Path)
			case after.hasNewSender(*before):
			default:
				c = namingChange(at, *before, *after)
			}
			if c.Code != "" && !slices.Contains(changes, c) {
				changes = append(changes, c)
			}
		}
	}
	return changes, lost
}

// hasNewSender reports whether p takes webhooks at a path that was only a part of the route before. That route has refused
// a sender without its key, so the sender has no records there.
func (p Place) hasNewSender(before Place) bool {
	hasKey := strings.Contains(strings.ToLower(p.Naming["id"]), strings.ToLower(before.Naming["key-header"]))
	return p.Inbox != "" && before.Inbox == "" && p.Path != before.Path && !hasKey
}

// crossings returns the URLs that a route with webhooks shares with an earlier one. Neither needs to have all URLs of the other.
func (l Layout) crossings(earlier Layout) (all Layout) {
	for _, p := range l {
		for _, old := range earlier {
			if both, _ := p.area().meet(old.area()); p.Overlaps(old) {
				all = append(all, Place{Host: both.Host, Path: both.Path})
			}
		}
	}
	return all
}

// movedWebhook looks for a new route of the same sender, to which the sender's retries would go.
func (l Layout) movedWebhook(gone Place, earlier Layout) Change {
	added := slices.DeleteFunc(slices.Clone(l), func(p Place) bool {
		return slices.ContainsFunc(earlier, func(old Place) bool { return old.Inbox == p.Inbox })
	})
	if slices.ContainsFunc(added, gone.Overlaps) { // they go to the same URL, which ChangesSince compares
		return Change{}
	}
	for _, p := range added {
		if gone.Inbox != "" && p.Naming["webhook"] == gone.Naming["webhook"] {
			return namingChange(gone, gone, p)
		}
	}
	return Change{}
}

func namingChange(at, before, after Place) Change {
	if (before.Inbox == "") != (after.Inbox == "") {
		return newChange("requests to %s change between a route with scope and one with webhook", at.Host+at.Path)
	}
	var differences []string
	for _, name := range slices.Sorted(maps.Keys(before.Naming)) {
		was := before.Naming[name]
		now, known := after.Naming[name]
		if name == "path" {
			was, now = before.nameAt(at.area(), was), after.nameAt(at.area(), now)
		}
		if known && now != was {
			differences = append(differences, fmt.Sprintf("%s '%s' in place of '%s'", name, now, was))
		}
	}
	if differences == nil {
		return Change{}
	}
	return newChange("requests to %s have %s", at.Host+at.Path, strings.Join(differences, ", and "))
}

// route returns enough of a Route to find it, and to ask what it protects.
func (p Place) route() *Route {
	r := &Route{Host: p.Host, Methods: p.Methods, Scope: p.Naming["scope"], pattern: patternOf(p.Path)}
	if p.Inbox != "" {
		r.Webhook = new(webhook.Verifier)
	}
	return r
}

// finder returns a function that finds the place of a request to the host and path of at. That place may be nil.
func (l Layout) finder() func(at Place, method string) (_ *Place, protected bool) {
	g := new(Gateway)
	for _, p := range l {
		g.Routes = append(g.Routes, p.route())
	}
	return func(at Place, method string) (*Place, bool) {
		r := g.first(at.Host, method, func(r *Route) bool { return r.pattern.matches(at.Path) })
		if r == nil {
			return nil, false
		}
		return &l[slices.Index(g.Routes, r)], r.Protects(method)
	}
}
