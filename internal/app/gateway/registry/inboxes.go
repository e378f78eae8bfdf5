package registry

import (
	"cmp"
	"context"
	"slices"

	"github.com/hapaxkv/hapax/internal/app/gateway/settings"
	"github.com/hapaxkv/hapax/internal/app/inbox"
	"github.com/hapaxkv/hapax/internal/app/store"
)

// This file tells a gateway what the document knows about inboxes: who has them, and with which secrets.

// Owner says who has an inbox. If several values apply, the last one counts.
type Owner int

const (
	Unknown        Owner = iota // only a gateway that is not in the registry can have had it
	OtherService                // a service with another name, whose own gateways report its problems
	StoppedGateway              // possibly of this service
	RunningGateway              // possibly of this service
)

// owners returns the owner of each inbox in the document, as s sees it.
func (d *document) owners(s service) map[string]Owner {
	owners := map[string]Owner{}
	for _, e := range d.Entries {
		for _, p := range e.Routes {
			owner := StoppedGateway
			// If s is configured with the same inbox, it may be that service under a new name.
			if !s.owns(e.Routes) && anyPair(s.routes, e.Routes, otherName) && !hasInbox(s.routes, p.Inbox) {
				owner = OtherService
			} else if d.runs(e) {
				owner = RunningGateway
			}
			for _, name := range p.Inboxes() {
				owners[name] = max(owners[name], owner)
			}
		}
	}
	return owners
}

// Handover says that new events go to the inbox To, which went to the inboxes From until this start or reload.
type Handover struct {
	To     string
	From   []string
	Merged bool // To was in use before, for other URLs
}

// handovers compares the routes of s, which have their heritage, with those that had their URLs last.
func (d *document) handovers(s service) (all []Handover) {
	for _, p := range s.routes {
		if !p.Stores || len(p.Earlier) == 0 {
			continue
		}
		last := d.lastWith(p.Inboxes())
		h := Handover{To: p.InboxName(p.Name())}
		h.Merged = slices.ContainsFunc(last, func(e entry) bool { return receives(e.Routes, h.To) })
		for _, from := range p.Inboxes()[1:] {
			handsOver := func(e entry) bool {
				return receives(e.Routes, from) && (!h.Merged || receives(e.Routes, h.To) && !receives(s.routes, from))
			}
			if slices.ContainsFunc(last, handsOver) {
				h.From = append(h.From, from)
			}
		}
		if h.From != nil {
			all = append(all, h)
		}
	}
	return all
}

// lastWith returns the running entries that store events in one of these inboxes, or else the one that stopped last.
func (d *document) lastWith(inboxes []string) []entry {
	var running, stopped []entry
	for _, e := range d.Entries {
		switch {
		case !slices.ContainsFunc(inboxes, func(name string) bool { return receives(e.Routes, name) }):
		case d.runs(e):
			running = append(running, e)
		default:
			stopped = append(stopped, e)
		}
	}
	if running != nil || stopped == nil {
		return running
	}
	return []entry{slices.MaxFunc(stopped, func(a, b entry) int {
		return cmp.Or(cmp.Compare(a.UntilMilli, b.UntilMilli), cmp.Compare(a.Usage.Rank, b.Usage.Rank))
	})}
}

// receives reports whether one of the routes stores its new events in the inbox with this name.
func receives(routes settings.Layout, name string) bool {
	return slices.ContainsFunc(routes, func(p settings.Place) bool { return p.Stores && p.InboxName(p.Name()) == name })
}

// SecretLists returns the secrets of each route that stores or has stored its events in the inbox with this name.
// It returns none if the store cannot have the document.
func SecretLists(ctx context.Context, values store.Values, name string) ([]inbox.SecretList, error) {
	d, err := load(ctx, values)
	switch {
	case isUnfit(err):
		return nil, nil
	case err != nil:
		return nil, err
	}
	return d.secretLists(name), nil
}

func (d *document) secretLists(name string) (lists []inbox.SecretList) {
	for _, e := range d.Entries {
		for _, p := range e.Routes {
			if p.Stores && p.InboxName(p.Name()) == name {
				lists = append(lists, p.SecretList())
			}
		}
	}
	return lists
}
