package registry

import (
	"slices"

	"github.com/hapaxkv/hapax/internal/clientkit/operation"
)

// This file knows which routes can have records. A change of any other route runs nothing again, so it raises no
// alarm (E9). A route counts until its retention has passed, unless all its gateways have noted that it had no request.

// maxGateways bounds the ids that crashed gateways leave in an entry while others keep it alive.
const maxGateways = 1000

// usage says which routes of an entry can have records. An entry that v0.5 has stored lacks it.
type usage struct {
	Rank       int64        `json:"rank,omitempty"`     // the entry that was deployed later has the higher one. 0 if that is unknown
	Gateways   []string     `json:"gateways,omitempty"` // the ids of those that have not noted their requests yet
	UntilMilli int64        `json:"until"`              // after this time, these gateways count as crashed
	Routes     []routeUsage `json:"routes"`             // in the order of the entry's routes
}

type routeUsage struct {
	RetentionMilli    int64 `json:"retention,omitempty"` // the longest one among the gateways
	RecordsUntilMilli int64 `json:"records_until,omitempty"`
}

func (r *routeUsage) keepUntil(deadlineMilli int64) {
	r.RecordsUntilMilli = max(r.RecordsUntilMilli, deadlineMilli)
}

// assumeWorst makes up for the notes that are missing in e, because v0.5 has stored it, or after a crash.
func (d *document) assumeWorst(e *entry) {
	u := &e.Usage
	switch {
	case len(u.Routes) != len(e.Routes):
		unknown := routeUsage{RecordsUntilMilli: e.UntilMilli + operation.MaxRetention.Milliseconds()}
		*u = usage{Routes: slices.Repeat([]routeUsage{unknown}, len(e.Routes))}
	case len(u.Gateways) > 0 && u.UntilMilli <= d.nowMilli, len(u.Gateways) > maxGateways:
		for i, r := range u.Routes {
			u.Routes[i].keepUntil(u.UntilMilli + r.RetentionMilli)
		}
		u.Gateways = nil // those that still run add themselves again
	}
}

// runs reports whether a gateway has e now. Unlike lives, it stays true when one of several gateways stops.
func (d *document) runs(e entry) bool { return d.lives(e) || len(e.Usage.Gateways) > 0 }

// counts reports whether a route of e can have records.
func (d *document) counts(e entry, route int) bool {
	return d.runs(e) || e.Usage.Routes[route].RecordsUntilMilli > d.nowMilli || slices.Contains(d.unresolved, e.expiryOf(route))
}

// signIn adds a gateway of s to the usage of its entry.
func (e *entry) signIn(gateway string, s service, rank int64) {
	u := &e.Usage
	for i, p := range s.routes {
		if len(u.Gateways) == 0 {
			u.Routes[i].RetentionMilli = 0
		}
		u.Routes[i].RetentionMilli = max(u.Routes[i].RetentionMilli, p.Retention.Milliseconds())
	}
	if !slices.Contains(u.Gateways, gateway) {
		u.Gateways = append(u.Gateways, gateway)
	}
	u.Rank, u.UntilMilli = max(u.Rank, rank), max(u.UntilMilli, e.UntilMilli)
}

// rankOf returns the rank for a gateway that begins to use the routes of s. A gateway that joins or replaces others
// with these routes is no new deployment, so it gets their rank.
func (d *document) rankOf(s service) int64 {
	highest := d.nowMilli // the order then holds also after the other entries have lost their ranks
	for _, e := range d.Entries {
		if d.runs(e) && e.Usage.Rank > 0 && sameRoutes(e.Routes, s.routes) {
			return e.Usage.Rank
		}
		highest = max(highest, e.Usage.Rank)
	}
	return highest + 1
}

// noteRequests notes that the routes of s with these indexes have had requests until now.
func (d *document) noteRequests(s service, used []int) {
	if len(used) == 0 {
		return
	}
	i := slices.IndexFunc(d.Entries, func(e entry) bool { return sameRoutes(e.Routes, s.routes) })
	if i < 0 {
		i = d.add(entry{Routes: s.routes})
	}
	for _, route := range used {
		d.Entries[i].Usage.Routes[route].keepUntil(d.nowMilli + s.routes[route].Retention.Milliseconds())
	}
}
