package registry

import (
	"cmp"
	"context"
	"slices"
	"sync"

	"github.com/hapaxkv/hapax/internal/app/routing"
	"github.com/hapaxkv/hapax/internal/app/store"
)

// This file finds the inboxes that must take over a pause, because they have the URLs of another inbox now.

// Handover says that new events go to the inbox To, which went to the inboxes From until this start or reload.
type Handover struct {
	To     string   `json:"to"`
	From   []string `json:"from"`
	Merged bool     `json:"-"` // To was in use before, for other URLs
}

// handovers compares the routes of s, which have their heritage, with those that had their URLs last.
func (d *document) handovers(s service) (all []Handover) {
	own, deployments := receivingInboxes(s.routes), make([]deployment, len(d.Entries))
	for i, e := range d.Entries {
		deployments[i] = deployment{e, receivingInboxes(e.Routes), sync.OnceValue(func() []routing.Layout { return s.routes.Predecessors(e.Routes) })}
	}
	for i, p := range s.routes {
		if !p.Stores || len(p.Earlier) == 0 {
			continue
		}
		last := d.lastWith(deployments, p.Inboxes())
		h := Handover{To: p.InboxName(p.Name())}
		h.Merged = slices.ContainsFunc(last, func(e deployment) bool { return e.receives[h.To] })
		for _, from := range p.Inboxes()[1:] {
			// The heritage alone does not show this, because it also has the inboxes of the predecessors' other URLs.
			handsOver := func(e deployment) bool {
				return receivingInboxes(e.predecessors()[i])[from] && (!h.Merged || e.receives[h.To] && !own[from])
			}
			if slices.ContainsFunc(last, handsOver) {
				h.From = append(h.From, from)
			}
		}
		h = d.withOpenHandovers(h)
		if h.From != nil {
			all = append(all, h)
		}
	}
	return all
}

// deployment is an entry, with what the comparison of each new route needs from it.
type deployment struct {
	entry
	receives     map[string]bool         // the inboxes in which it stores new events
	predecessors func() []routing.Layout // of each new route
}

// withOpenHandovers adds to h what another gateway has begun and not ended, for example because it has crashed.
func (d *document) withOpenHandovers(h Handover) Handover {
	for _, open := range d.Handovers {
		if open.To == h.To || slices.Contains(h.From, open.To) {
			h.From, h.Merged = append(h.From, open.From...), h.Merged && open.To != h.To
		}
	}
	h.From = slices.DeleteFunc(slices.Compact(slices.Sorted(slices.Values(h.From))), func(from string) bool { return from == h.To })
	return h
}

// openHandovers keeps those that can set a pause in the document, until EndHandovers.
func (d *document) openHandovers(all []Handover) {
	for _, h := range all {
		if !h.Merged {
			d.endHandover(h.To)
			d.Handovers = append(d.Handovers, h)
		}
	}
}

func (d *document) endHandover(to ...string) {
	d.Handovers = slices.DeleteFunc(d.Handovers, func(h Handover) bool { return slices.Contains(to, h.To) })
}

// EndHandovers notes that these inboxes have taken over any pause. If that fails, the next start or reload takes it over again.
func EndHandovers(ctx context.Context, values store.Values, to ...string) {
	_ = New(values, nil).update(ctx, func(d *document) { d.endHandover(to...) })
}

// lastWith returns the running entries that store events in one of these inboxes, or else the one that stopped last.
func (d *document) lastWith(all []deployment, inboxes []string) []deployment {
	var running, stopped []deployment
	for _, e := range all {
		switch {
		case !slices.ContainsFunc(inboxes, func(name string) bool { return e.receives[name] }):
		case d.runs(e.entry):
			running = append(running, e)
		default:
			stopped = append(stopped, e)
		}
	}
	if running != nil || stopped == nil {
		return running
	}
	return []deployment{slices.MaxFunc(stopped, func(a, b deployment) int {
		return cmp.Or(cmp.Compare(a.UntilMilli, b.UntilMilli), cmp.Compare(a.Usage.Rank, b.Usage.Rank))
	})}
}

// receivingInboxes returns the names of the inboxes in which the routes store their new events.
func receivingInboxes(routes routing.Layout) map[string]bool {
	names := map[string]bool{}
	for _, p := range routes {
		if p.Stores {
			names[p.InboxName(p.Name())] = true
		}
	}
	return names
}
