package registry

import (
	"fmt"
	"iter"
	"slices"
	"strings"

	"github.com/hapaxkv/hapax/internal/app/routing"
)

// This file finds the services that have the same prefix in one store (E3).

// sameService reports whether two routes with webhooks provably belong to one service.
func sameService(a, b routing.Place) bool {
	return sameName(a, b) || a.SharesSecret(b) && !otherName(a, b)
}

// takesOver reports whether s has the inbox of p now, and knows the secrets that have verified its events.
func (s service) takesOver(p routing.Place) bool {
	name := p.Name()
	return slices.ContainsFunc(s.routes, func(own routing.Place) bool {
		if own.Name() != name {
			return false
		}
		knowsSecrets := !slices.ContainsFunc(p.Secrets, func(name string) bool { return !own.MaySign(name) })
		return own.Stores && own.Prefix() == p.Prefix() && sameService(own, p) && knowsSecrets
	})
}

// holders yields each route that has stored events under the inbox's configured name, and whether it can have records.
// A route also holds the names of its earlier routes, because its ids have them.
func (d *document) holders(inbox string) iter.Seq2[*routing.Place, bool] {
	return func(yield func(*routing.Place, bool) bool) {
		for _, e := range d.Entries {
			for i := range e.Routes {
				p := &e.Routes[i]
				holds := p.Inbox == inbox || hadInbox(p, inbox) && !hasInbox(e.Routes, inbox)
				if p.Stores && holds && !yield(p, d.counts(e, i)) {
					return
				}
			}
		}
	}
}

// isForeign reports whether the route p, which stores no events, has the name of another service's inbox.
func (d *document) isForeign(p routing.Place) (foreign bool) {
	for holder := range d.holders(p.Inbox) {
		if holder.Prefix() != p.Prefix() {
			continue
		}
		foreign = !p.Stores && !sameService(p, *holder)
		if !foreign {
			break
		}
	}
	return foreign
}

// neighbours returns the warnings about other services that have the inbox of the route p.
func (d *document) neighbours(p routing.Place) (warnings []string) {
	for holder, counts := range d.holders(p.Inbox) {
		switch {
		case !p.Stores || holder.Prefix() == p.Prefix() || !strings.HasPrefix(p.Prefix(), holder.Prefix()):
		case otherName(p, *holder):
			warnings = append(warnings, fmt.Sprintf("The inbox %s belongs to the service '%s'. The service '%s' gets none of its events, and their duplicates run again here. "+
				"If both are one service, set service: '%[2]s' and restart. If they are two, set prefix: '%[4]s' on this route, which is the prefix that it uses now",
				p.Inbox, holder.Service, p.Service, p.Prefix()))
		case counts:
			warnings = append(warnings, fmt.Sprintf("The inbox %s belongs to another service. This one uses the prefix '%s'. If it has used that inbox before, "+
				"under another name or an earlier release, its events wait there, and their duplicates run again. Otherwise, set this prefix on the route", p.Inbox, p.Prefix()))
		}
	}
	return warnings
}

// sharedPrefixes returns the warnings about routes of another service that have the same records as routes of s.
func (s service) sharedPrefixes(theirs routing.Layout) (warnings []string) {
	owned, byName := s.owns(theirs), map[string]routing.Layout{}
	for _, other := range theirs {
		byName[other.Name()] = append(byName[other.Name()], other)
	}
	for _, p := range s.routes {
		collides := func(other routing.Place) bool {
			return (!owned || p.Inbox != "" && !sameService(p, other)) && sharesRecords(p, other)
		}
		if p.Naming != nil && slices.ContainsFunc(byName[p.Name()], collides) {
			warnings = append(warnings, fmt.Sprintf("Two services share the prefix '%s'. One can get the other's response, or miss an event that both receive. "+
				"Give the newer service its own prefix. If these gateways serve one service, give them the same name in the setting service", p.Prefix()))
		}
	}
	return warnings
}

// sharesRecords reports whether one key can name the same record on both routes. Only a webhook's path is part of that name.
func sharesRecords(a, b routing.Place) bool {
	return b.Naming != nil && a.Prefix() == b.Prefix() && a.Naming["path"] == b.Naming["path"] && (a.Host == b.Host || a.Host == "" || b.Host == "")
}
