package registry

import (
	"slices"
	"strings"

	"github.com/hapaxkv/hapax/internal/app/routing"
)

// This file lets events follow their URL when the routes of a service change (E2), and never into another service (E3).

// succeeds reports whether the route p may take over URLs from old.
func (s service) succeeds(p, old routing.Place) bool {
	switch {
	case otherName(p, old):
		return false
	case s.alone, sameName(p, old):
		return true
	}
	// One secret of a sender can serve several services, each on its own path.
	return sameService(p, old) && (p.Upstream == old.Upstream || p.Inbox == old.Inbox)
}

// inherit gives the routes of s their heritage. They must have their prefixes. running has the routes before a reload.
func (d *document) inherit(s service, running routing.Layout) {
	d.forgetOld() // for the order
	s.routes.Inherit(running, func(p, old routing.Place) bool { return p.Service == old.Service })
	for _, e := range d.Entries {
		s.routes.Inherit(e.Routes, s.succeeds)
	}
	s.routes.Settle()
}

func hasInbox(routes routing.Layout, given string) bool {
	return slices.ContainsFunc(routes, func(p routing.Place) bool { return p.Inbox == given })
}

// hadInbox reports whether an earlier route of p had this inbox, under the configured prefix.
func hadInbox(p *routing.Place, given string) bool {
	return slices.ContainsFunc(p.Earlier, func(name string) bool { return strings.HasSuffix(given, name) && p.GivenInbox(name) == given })
}

// leftToOthers returns the inboxes of earlier routes of p that s must not deliver from. Gateways that still have such a
// route also know the URLs that s lacks.
func (d *document) leftToOthers(s service, p routing.Place) (inboxes []string) {
	for _, name := range p.Earlier {
		has := func(other routing.Place) bool {
			return other.Inbox != "" && other.Name() == name && other.Prefix() == p.Prefix()
		}
		attended := slices.ContainsFunc(d.Entries, func(e entry) bool { return d.lives(e) && slices.ContainsFunc(e.Routes, has) })
		if !slices.ContainsFunc(s.routes, has) && (attended || d.isForeign(p)) {
			inboxes = append(inboxes, p.InboxName(name))
		}
	}
	return inboxes
}

// keepSecrets is inherit for a store that cannot have the document. The routes before a reload were those of the same
// service, so their secrets were too. The gateway stores that with each inbox.
func (s service) keepSecrets(running routing.Layout) {
	for i, p := range s.routes {
		for _, old := range running {
			if p.Inbox != "" && p.Inbox == old.Inbox && !otherName(p, old) {
				s.routes[i].AddFormerSecrets(slices.Concat(old.Secrets, old.FormerSecrets)...)
			}
		}
	}
}
