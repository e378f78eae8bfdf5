package routing

import (
	"cmp"
	"slices"
	"strings"

	"github.com/hapaxkv/hapax/internal/app/inbox"
)

// Heritage is what a route with webhooks has taken over from the routes that had its URLs before. The store keeps it as JSON.
//
// The id of an operation has the name of a route in it. So a URL keeps the name of its first route for good. Then no request
// must look under two ids, and gateways with the old and the new configuration can run side by side.
type Heritage struct {
	Earlier []string    `json:"earlier,omitempty"` // the names of routes whose inboxes can have its events
	Names   []NamedArea `json:"names,omitempty"`   // the first match counts. Other URLs have the route's own name

	FormerSecrets []string `json:"former_secrets,omitempty"` // the names of secrets that the service has had for these URLs, and has no more
}

// SecretCodePrefix begins each result of SecretCode.
const SecretCodePrefix = "secret-"

// SecretCode returns the code with which confirm-change says that the service has had the secret with this name.
func SecretCode(name string) string { return SecretCodePrefix + name }

// AddFormerSecrets leaves out those that p still has.
func (p *Place) AddFormerSecrets(names ...string) {
	all := slices.Compact(slices.Sorted(slices.Values(slices.Concat(p.FormerSecrets, names))))
	p.FormerSecrets = slices.DeleteFunc(all, func(name string) bool { return slices.Contains(p.Secrets, name) })
}

// MaySign reports whether the route may sign an event that the secret with this name has verified (E3). A gateway of
// a release is not in the registry, so an event's secret is the only sign that it belongs to another service.
func (p Place) MaySign(secretName string) bool {
	return p.Alone || slices.Contains(p.Secrets, secretName) || slices.Contains(p.FormerSecrets, secretName)
}

// SecretList returns what p knows about the secrets of its service.
func (p Place) SecretList() inbox.SecretList {
	return inbox.SecretList{Service: p.Service, Secrets: p.Secrets, Former: p.FormerSecrets}
}

// Area is a set of URLs: those of a route with this host and path.
type Area struct {
	Host string `json:"host,omitempty"`
	Path string `json:"path"`
}

// NamedArea has the name that is in the ids of its events.
type NamedArea struct {
	Area
	Name string `json:"name"`
}

func (a Area) covers(b Area) bool {
	return (a.Host == "" || a.Host == b.Host) && PatternOf(a.Path).matches(b.Path)
}

// meet returns the URLs that are in both areas.
func (a Area) meet(b Area) (both Area, exist bool) {
	long, short := PatternOf(a.Path), PatternOf(b.Path)
	if len(long) < len(short) {
		long, short = short, long
	}
	for i, segment := range short {
		if long[i] == Parameter {
			long[i] = segment
		}
	}
	both = Area{cmp.Or(a.Host, b.Host), long.String()}
	return both, a.covers(both) && b.covers(both)
}

func (h Heritage) nameAt(at Area, own string) string {
	if i := slices.IndexFunc(h.Names, func(n NamedArea) bool { return n.covers(at) }); i >= 0 {
		return h.Names[i].Name
	}
	return own
}

// Equal reports whether both have the same contents.
func (h Heritage) Equal(other Heritage) bool {
	return slices.Equal(h.Earlier, other.Earlier) && slices.Equal(h.Names, other.Names) && slices.Equal(h.FormerSecrets, other.FormerSecrets)
}

// Name returns the host and the path of a route with webhooks, up to the first parameter.
func (p Place) Name() string { return p.Naming["path"] }

func (p Place) area() Area { return Area{p.Host, p.Path} }

// Overlaps reports whether both routes have webhooks of one sender, and a URL fits both.
func (p Place) Overlaps(other Place) bool {
	_, shared := p.area().meet(other.area())
	return shared && p.Inbox != "" && p.Naming["webhook"] == other.Naming["webhook"]
}

// InboxName returns the name of an inbox in the store. name is that of the route, or of an earlier one.
func (p Place) InboxName(name string) string { return InboxName(p.Prefix(), name) }

// Inboxes returns the names of the inboxes that can have events of p: first its own, then those of its earlier routes.
func (p Place) Inboxes() []string {
	if p.Inbox == "" {
		return nil
	}
	names := []string{p.InboxName(p.Name())}
	for _, earlier := range p.Earlier {
		names = append(names, p.InboxName(earlier))
	}
	return names
}

// GivenInbox returns the name that the inbox of a route with this name has under the configured prefix.
func (p Place) GivenInbox(name string) string { return strings.TrimSuffix(p.Inbox, p.Name()) + name }

// shadows reports whether a route before position i gets all requests to an area.
func (l indexed) shadows(i int, a Area) bool {
	return slices.ContainsFunc(l.overlapping(a), func(k int) bool {
		return k < i && len(l.Layout[k].Methods) == 0 && l.Layout[k].area().covers(a)
	})
}

// Predecessors returns, for each route, the routes of an earlier layout whose webhooks it gets now, under the same prefix.
func (l Layout) Predecessors(earlier Layout) []Layout {
	all := make([]Layout, len(l))
	now, before := indexed{l, l.index()}, indexed{earlier, earlier.index()}
	for i, p := range l {
		for _, j := range before.overlapping(p.area()) {
			old := earlier[j]
			shared, _ := p.area().meet(old.area())
			if p.Overlaps(old) && p.Prefix() == old.Prefix() && !now.shadows(i, shared) && !before.shadows(j, shared) {
				all[i] = append(all[i], old)
			}
		}
	}
	return all
}

// Inherit lets each route take over its URLs from those routes of an earlier layout that it succeeds. Call it for the
// newest layout first, and then call Settle.
func (l Layout) Inherit(earlier Layout, succeeds func(p, old Place) bool) {
	now := indexed{l, l.index()}
	for i, predecessors := range l.Predecessors(earlier) {
		now.inherit(i, slices.DeleteFunc(predecessors, func(old Place) bool { return !succeeds(l[i], old) }))
	}
}

func (l indexed) inherit(i int, predecessors Layout) {
	p := &l.Layout[i]
	for _, old := range predecessors {
		shared, _ := p.area().meet(old.area())
		p.Earlier = slices.Concat(p.Earlier, old.Earlier, []string{old.Name()})
		p.AddFormerSecrets(slices.Concat(old.Secrets, old.FormerSecrets)...)
		if p.Naming["id-scope"] != PerEndpoint { // the route itself is the scope, so two routes must not share a name
			continue
		}
		for _, n := range append(slices.Clone(old.Names), NamedArea{old.area(), old.Name()}) {
			a, exists := shared.meet(n.Area)
			if exists && !l.shadows(i, a) && !slices.ContainsFunc(p.Names, func(known NamedArea) bool { return known.covers(a) }) {
				p.Names = append(p.Names, NamedArea{a, n.Name})
			}
		}
	}
}

// Settle removes from the heritage of each route what would be so without it.
func (l Layout) Settle() {
	for i := range l {
		p := &l[i]
		p.Earlier = slices.DeleteFunc(slices.Compact(slices.Sorted(slices.Values(p.Earlier))), func(name string) bool { return name == p.Name() })
		for len(p.Names) > 0 && p.Names[len(p.Names)-1].Name == p.Name() {
			p.Names = p.Names[:len(p.Names)-1]
		}
	}
}

// Find returns the route with webhooks that a request gets, or nil. The arguments are those of Table.Find.
func (l Layout) Find(host, escapedPath, method string) *Place {
	i, _ := l.finder()(Place{Host: host, Path: escapedPath}, method)
	if i < 0 || l[i].Inbox == "" {
		return nil
	}
	return &l[i]
}
