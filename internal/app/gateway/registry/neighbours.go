package registry

import (
	"cmp"
	"fmt"
	"iter"
	"net/url"
	"slices"
	"strings"

	"github.com/hapaxkv/hapax/internal/app/gateway/settings"
)

// This file keeps services apart that have the same prefix in one store (E3).
//
// The first service that stores the events of a route keeps the configured prefix. Each further one gets a longer
// prefix, and with it an inbox and records of its own. Routes without an inbox keep their prefix and get a warning: under a
// release they may have shared it without harm, and their retries must still find their records.

// sameService reports whether two routes with webhooks provably belong to one service.
func sameService(a, b settings.Place) bool {
	sharesSecret := slices.ContainsFunc(a.Secrets, func(name string) bool { return slices.Contains(b.Secrets, name) })
	return sameName(a, b) || sharesSecret && !otherName(a, b)
}

// takesOver reports whether s has the inbox of p now.
func (s service) takesOver(p settings.Place) bool {
	return slices.ContainsFunc(s.routes, func(own settings.Place) bool {
		return own.Stores && own.Naming["path"] == p.Naming["path"] && own.Prefix() == p.Prefix() && sameService(own, p)
	})
}

// holders yields each route that has stored events under the inbox's configured name, and whether its gateways live.
// A route also holds the names of its earlier routes, because its ids have them.
func (d *document) holders(inbox string) iter.Seq2[*settings.Place, bool] {
	return func(yield func(*settings.Place, bool) bool) {
		for _, e := range d.Entries {
			for i, p := range e.Routes {
				holds := p.Inbox == inbox || slices.Contains(givenInboxes(p), inbox) && !hasInbox(e.Routes, inbox)
				if p.Stores && holds && !yield(&e.Routes[i], d.lives(e)) {
					return
				}
			}
		}
	}
}

// place gives each route of s that has webhooks the prefix of its service. running has the routes before a reload.
func (d *document) place(s service, running settings.Layout) {
	for i, p := range s.routes {
		if p.Inbox == "" || s.alone {
			continue
		}
		prefix := d.prefixFor(s, p, running)
		p.Naming["prefix"] = prefix
		for holder, lives := range d.holders(p.Inbox) {
			if !lives && holder.Prefix() == prefix && p.Stores && !sameService(p, *holder) {
				holder.Stores = false // if its gateways come back, the old secret must not lead them into this inbox
			}
		}
		s.routes[i] = p
	}
}

func (d *document) prefixFor(s service, p settings.Place, running settings.Layout) string {
	for _, before := range running { // a reload may replace all secrets at once
		if before.Inbox == p.Inbox && before.Service == p.Service {
			return before.Prefix()
		}
	}
	var all, ours, abandoned, named, living []string
	for holder, lives := range d.holders(p.Inbox) {
		prefix := holder.Prefix()
		all = append(all, prefix)
		switch {
		case sameName(p, *holder):
			return prefix
		case otherName(p, *holder):
			named = append(named, prefix)
		case sameService(p, *holder):
			ours = append(ours, prefix)
		case lives:
			living = append(living, prefix)
		case p.Service == holder.Service && p.Upstream == holder.Upstream:
			abandoned = append(abandoned, prefix)
		}
	}
	ours, abandoned = without(ours, named), without(abandoned, slices.Concat(named, living))
	switch earlier := d.earlierPrefix(s, p, running); {
	case len(ours) > 0:
		return ours[0]
	case len(abandoned) == 1: // a restart has replaced all secrets at once
		return abandoned[0]
	case earlier != "" && !slices.Contains(all, earlier):
		return earlier
	case !p.Stores, !slices.Contains(all, p.Prefix()):
		return p.Prefix()
	}
	return p.Prefix() + cmp.Or(url.QueryEscape(p.Service), p.Secrets[0]) + ":"
}

// without returns the prefixes that are not taken, sorted and each once. So the configured one is first.
func without(prefixes, taken []string) []string {
	slices.Sort(prefixes)
	return slices.DeleteFunc(slices.Compact(prefixes), func(prefix string) bool { return slices.Contains(taken, prefix) })
}

// isForeign reports whether the route p, which stores no events, has the name of another service's inbox.
func (d *document) isForeign(p settings.Place) (foreign bool) {
	for holder := range d.holders(p.Inbox) {
		if holder.Prefix() != p.Prefix() {
			continue
		}
		if foreign = !p.Stores && !sameService(p, *holder); !foreign {
			break
		}
	}
	return foreign
}

// neighbours returns the warnings about other services that have the prefix of the route p.
func (d *document) neighbours(s service, p settings.Place) (warnings []string) {
	for holder := range d.holders(p.Inbox) {
		switch {
		case !p.Stores || holder.Prefix() == p.Prefix() || !strings.HasPrefix(p.Prefix(), holder.Prefix()):
		case p.Service != "":
			warnings = append(warnings, fmt.Sprintf("The inbox %s belongs to another service. This one uses the prefix '%s'. If it has used that inbox before, "+
				"under another name or an earlier release, its events wait there, and their duplicates run again. Otherwise, set this prefix on the route", p.Inbox, p.Prefix()))
		default:
			warnings = append(warnings, fmt.Sprintf("The inbox %s belongs to another service. Its gateways share no secret with this one, which leaves their events alone, and uses the prefix '%s'. "+
				"Give each service its own name in the setting service. If it is the same service with a new secret, list the old secret too", p.Inbox, p.Prefix()))
		}
	}
	for _, e := range d.Entries {
		if d.lives(e) && slices.ContainsFunc(e.Routes, func(other settings.Place) bool { return sharesRecords(p, other) && s.differs(p, other, e.Routes) }) {
			warnings = append(warnings, fmt.Sprintf("Two services share the prefix '%s'. One can get the other's response, or miss an event that both receive. "+
				"Give the newer service its own prefix. If these gateways serve one service, give them the same name in the setting service", p.Prefix()))
		}
	}
	return warnings
}

// sharesRecords reports whether one key can name the same record on both routes. Only a webhook's path is part of that name.
func sharesRecords(a, b settings.Place) bool {
	return b.Naming != nil && a.Prefix() == b.Prefix() && a.Naming["path"] == b.Naming["path"] && (a.Host == b.Host || a.Host == "" || b.Host == "")
}

// differs reports whether the route other, which is one of theirs, belongs to another service than our route p.
func (s service) differs(p, other settings.Place, theirs settings.Layout) bool {
	return p.Inbox != "" && !sameService(p, other) || !s.owns(theirs)
}
