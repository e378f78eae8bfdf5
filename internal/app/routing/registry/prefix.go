package registry

import (
	"net/url"
	"slices"

	"github.com/hapaxkv/hapax/internal/app/routing"
)

// This file keeps the inboxes of services apart that are configured with the same prefix (E3).
//
// The first service that stores the events of a route keeps the configured prefix. Each further one gets a longer
// prefix, and with it an inbox and records of its own. Routes without an inbox keep their prefix and get a warning: under a
// release they may have shared it without harm, and their retries must still find their records.
//
// Until v0.14, a route could lack the setting service. The first service with one of its secrets takes over its inbox.
// The answer of prefixFor is a part of stored keys, so it must not change.

// place gives each route of s that has webhooks the prefix of its service. running has the routes before a reload.
func (d *document) place(s service, running routing.Layout) {
	for i, p := range s.routes {
		if p.Inbox == "" || s.alone {
			continue
		}
		s.routes[i].Naming["prefix"] = d.prefixFor(s, p, running)
	}
}

func (d *document) prefixFor(s service, p routing.Place, running routing.Layout) string {
	for _, before := range running { // a reload may replace all secrets at once
		if before.Inbox == p.Inbox && before.Service == p.Service {
			return before.Prefix()
		}
	}
	var all, ours, named []string
	for holder := range d.holders(p.Inbox) {
		prefix := holder.Prefix()
		all = append(all, prefix)
		switch {
		case sameName(p, *holder):
			return prefix
		case otherName(p, *holder):
			named = append(named, prefix)
		case sameService(p, *holder):
			ours = append(ours, prefix)
		}
	}
	if ours = without(ours, named); len(ours) > 0 {
		return ours[0]
	}
	switch earlier := d.earlierPrefix(s, p, running); {
	case earlier != "" && !slices.Contains(all, earlier):
		return earlier
	case !p.Stores, !slices.Contains(all, p.Prefix()):
		return p.Prefix()
	}
	return p.Prefix() + url.QueryEscape(p.Service) + ":"
}

// without returns the prefixes that are not taken, sorted and each once. So the configured one is first.
func without(prefixes, taken []string) []string {
	slices.Sort(prefixes)
	return slices.DeleteFunc(slices.Compact(prefixes), func(prefix string) bool { return slices.Contains(taken, prefix) })
}

// earlierPrefix returns the prefix under which the service has had the URLs of the route p, or "".
func (d *document) earlierPrefix(s service, p routing.Place, running routing.Layout) string {
	fits := func(old routing.Place) bool { return p.Overlaps(old) && p.GivenInbox(old.Name()) == old.Inbox }
	for _, old := range running {
		if fits(old) && p.Service == old.Service {
			return old.Prefix()
		}
	}
	for _, e := range d.Entries {
		for _, old := range e.Routes {
			if fits(old) && s.succeeds(p, old) {
				return old.Prefix()
			}
		}
	}
	return ""
}
