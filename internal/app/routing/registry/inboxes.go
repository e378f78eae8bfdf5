package registry

import (
	"context"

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
		foreign := !s.owns(e.Routes) && anyPair(s.routes, e.Routes, otherName)
		for _, p := range e.Routes {
			owner := StoppedGateway
			// If s is configured with the same inbox, it may be that service under a new name.
			if foreign && !hasInbox(s.routes, p.Inbox) {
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
