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
	return slices.ContainsFunc(s.routes, func(own routing.Place) bool {
		knowsSecrets := !slices.ContainsFunc(p.Secrets, func(name string) bool { return !own.MaySign(name) })
		return own.Stores && own.Name() == p.Name() && own.Prefix() == p.Prefix() && sameService(own, p) && knowsSecrets
	})
}

// standing says whether the gateways of a route live, and whether the route can have records.
type standing struct{ lives, counts bool }

// holders yields each route that has stored events under the inbox's configured name.
// A route also holds the names of its earlier routes, because its ids have them.
func (d *document) holders(inbox string) iter.Seq2[*routing.Place, standing] {
	return func(yield func(*routing.Place, standing) bool) {
		for _, e := range d.Entries {
			for i, p := range e.Routes {
				holds := p.Inbox == inbox || slices.Contains(givenInboxes(p), inbox) && !hasInbox(e.Routes, inbox)
				if p.Stores && holds && !yield(&e.Routes[i], standing{d.lives(e), d.counts(e, i)}) {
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

// neighbours returns the warnings about other services that have the prefix of the route p.
func (d *document) neighbours(s service, p routing.Place) (warnings []string) {
	for holder, state := range d.holders(p.Inbox) {
		switch {
		case !p.Stores || holder.Prefix() == p.Prefix() || !strings.HasPrefix(p.Prefix(), holder.Prefix()):
		case otherName(p, *holder):
			warnings = append(warnings, fmt.Sprintf("The inbox %s belongs to the service '%s'. The service '%s' gets none of its events, and their duplicates run again here. "+
				"If both are one service, set service: '%[2]s' and restart. If they are two, set prefix: '%[4]s' on this route, which is the prefix that it uses now",
				p.Inbox, holder.Service, p.Service, p.Prefix()))
		case !state.counts:
		case p.Service != "":
			warnings = append(warnings, fmt.Sprintf("The inbox %s belongs to another service. This one uses the prefix '%s'. If it has used that inbox before, "+
				"under another name or an earlier release, its events wait there, and their duplicates run again. Otherwise, set this prefix on the route", p.Inbox, p.Prefix()))
		default:
			warnings = append(warnings, fmt.Sprintf("The inbox %s belongs to another service. Its gateways share no secret with this one, which leaves their events alone, and uses the prefix '%s'. "+
				"Give each service its own name in the setting service. If it is the same service with a new secret, list the old secret too", p.Inbox, p.Prefix()))
		}
	}
	for _, e := range d.Entries {
		if d.lives(e) && slices.ContainsFunc(e.Routes, func(other routing.Place) bool { return sharesRecords(p, other) && s.differs(p, other, e.Routes) }) {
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

// differs reports whether the route other, which is one of theirs, belongs to another service than our route p.
func (s service) differs(p, other routing.Place, theirs routing.Layout) bool {
	return p.Inbox != "" && !sameService(p, other) || !s.owns(theirs)
}
