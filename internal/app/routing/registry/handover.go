package registry

import (
	"cmp"
	"context"
	"slices"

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
	for i, p := range s.routes {
		if !p.Stores || len(p.Earlier) == 0 {
			continue
		}
		last := d.lastWith(p.Inboxes())
		h := Handover{To: p.InboxName(p.Name())}
		h.Merged = slices.ContainsFunc(last, func(e entry) bool { return receives(e.Routes, h.To) })
		for _, from := range p.Inboxes()[1:] {
			handsOver := func(e entry) bool {
				return s.getsURLsOf(i, e.Routes, from) && (!h.Merged || receives(e.Routes, h.To) && !receives(s.routes, from))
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

// getsURLsOf reports whether a route of s gets webhooks that the earlier routes have stored in this inbox. The heritage
// does not show that: it also has the inboxes of the predecessors' other URLs.
func (s service) getsURLsOf(route int, earlier routing.Layout, inbox string) bool {
	for i := range earlier {
		if receives(earlier[i:i+1], inbox) && s.routes.GetsURLs(route, earlier, i) {
			return true
		}
	}
	return false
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
func receives(routes routing.Layout, name string) bool {
	return slices.ContainsFunc(routes, func(p routing.Place) bool { return p.Stores && p.InboxName(p.Name()) == name })
}
