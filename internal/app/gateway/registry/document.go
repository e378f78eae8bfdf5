package registry

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/hapaxkv/hapax/internal/app/gateway/settings"
	"github.com/hapaxkv/hapax/internal/clientkit/operation"
)

const (
	version = 1
	// livesFor is how long an entry counts as living after its gateways have crashed. It also covers the differences of their clocks.
	livesFor = time.Minute
	// maxDead keeps the document small if each deployment has other addresses.
	maxDead = 100
)

// document is what the store remembers. Its methods have no I/O and no clock.
type document struct {
	Version int     `json:"version"`
	Entries []entry `json:"entries"`

	nowMilli int64
}

// entry stands for all gateways that have the same routes and warnings.
type entry struct {
	Routes     settings.Layout `json:"routes"`
	Warnings   []string        `json:"warnings,omitempty"`
	UntilMilli int64           `json:"until"` // it lives until then, and is remembered for as long as a record can stay after that
}

var errUnreadable = errors.New("the value is damaged, or a newer gateway has written it")

func decode(text []byte, now time.Time) (*document, error) {
	d := &document{Version: version, nowMilli: now.UnixMilli()}
	if text != nil && (json.Unmarshal(text, d) != nil || d.Version != version) {
		return nil, errUnreadable
	}
	return d, nil
}

func (d *document) encode() []byte {
	text, _ := json.Marshal(d) // it has only numbers and text
	return text
}

func (d *document) lives(e entry) bool { return e.UntilMilli > d.nowMilli }

// find returns the index of the entry with the routes and warnings of e, or -1.
func (d *document) find(e entry) int {
	text := func(e entry) string { return string((&document{Entries: []entry{{e.Routes, e.Warnings, 0}}}).encode()) }
	want := text(e)
	return slices.IndexFunc(d.Entries, func(other entry) bool { return text(other) == want })
}

// renew adds e, or lets it live longer. Most calls change nothing, and so cause no write.
func (d *document) renew(e entry) {
	e.UntilMilli = d.nowMilli + livesFor.Milliseconds()
	switch i := d.find(e); {
	case i < 0:
		d.Entries = append(d.Entries, e)
	case d.Entries[i].UntilMilli-d.nowMilli < livesFor.Milliseconds()*2/3:
		d.Entries[i] = e
	}
}

// end notes that a gateway no longer has e. Another gateway that has it renews it soon.
func (d *document) end(e entry) {
	if i := d.find(e); i >= 0 && d.lives(d.Entries[i]) {
		d.Entries[i].UntilMilli = d.nowMilli
	}
}

// forgetOld removes the dead entries whose records have expired, and the oldest ones beyond maxDead.
func (d *document) forgetOld() {
	slices.SortStableFunc(d.Entries, func(a, b entry) int { return cmp.Compare(b.UntilMilli, a.UntilMilli) })
	dead := 0
	d.Entries = slices.DeleteFunc(d.Entries, func(e entry) bool {
		if !d.lives(e) {
			dead++
		}
		return dead > maxDead || d.nowMilli-e.UntilMilli > operation.MaxRetention.Milliseconds()
	})
}

// service is a gateway's own side of a comparison with the entries.
type service struct {
	routes    settings.Layout
	confirmed []string
	alone     bool // no other service can reach the store
}

// owns reports whether these are routes of s, from now or earlier. Names decide. Without them, an upstream in common does,
// unless the secrets of an inbox have shown that there are two services.
func (s service) owns(other settings.Layout) bool {
	named := func(p settings.Place) bool { return p.Service != "" }
	switch {
	case s.alone:
		return true
	case slices.ContainsFunc(s.routes, named) && slices.ContainsFunc(other, named):
		return anyPair(s.routes, other, sameName)
	case anyPair(s.routes, other, func(a, b settings.Place) bool {
		return a.Stores && b.Stores && a.Inbox == b.Inbox && a.Prefix() != b.Prefix()
	}):
		return false
	}
	return anyPair(s.routes, other, func(a, b settings.Place) bool { return a.Upstream == b.Upstream })
}

func anyPair(ours, theirs settings.Layout, match func(ours, theirs settings.Place) bool) bool {
	return slices.ContainsFunc(ours, func(a settings.Place) bool {
		return slices.ContainsFunc(theirs, func(b settings.Place) bool { return match(a, b) })
	})
}

func sameName(a, b settings.Place) bool { return a.Service != "" && a.Service == b.Service }

func otherName(a, b settings.Place) bool {
	return a.Service != "" && b.Service != "" && a.Service != b.Service
}

// changesSince returns the changes that the operator has not confirmed.
func (s service) changesSince(earlier settings.Layout) (changes []settings.Change, lost bool) {
	changes, lost = s.routes.ChangesSince(earlier)
	return slices.DeleteFunc(changes, func(c settings.Change) bool { return slices.Contains(s.confirmed, c.Code) }), lost
}

// changes compares s with all routes that its service has had (E2). It forgets the dead entries that s fully replaces.
func (d *document) changes(s service) (all []settings.Change) {
	d.Entries = slices.DeleteFunc(d.Entries, func(e entry) bool {
		if !s.owns(e.Routes) {
			return false
		}
		changes, lost := s.changesSince(e.Routes)
		all = append(all, changes...)
		keepsInbox := slices.ContainsFunc(e.Routes, func(p settings.Place) bool { return p.Stores && !s.takesOver(p) })
		return !d.lives(e) && len(changes) == 0 && !lost && !keepsInbox
	})
	return unique(all)
}

func unique(changes []settings.Change) []settings.Change {
	slices.SortFunc(changes, func(a, b settings.Change) int { return cmp.Compare(a.Text, b.Text) })
	return slices.Compact(changes)
}

// warnings returns what the operator of s must know. The first sentence of each is its title in the console.
func (d *document) warnings(s service) (all []string) {
	for _, c := range d.changes(s) {
		advice := fmt.Sprintf("Undo the change, or accept it with confirm-change: %s", c.Code)
		if !s.alone && !slices.ContainsFunc(s.routes, func(p settings.Place) bool { return p.Service != "" }) {
			advice += ". If two services share this store, give each its own name in the setting service"
		}
		all = append(all, fmt.Sprintf("A change of the routes lets retries run again. Now %s. %s", c.Text, advice))
	}
	for _, p := range s.routes {
		if p.Naming != nil && !s.alone {
			all = append(all, d.neighbours(s, p)...)
		}
	}
	slices.Sort(all)
	return slices.Compact(all)
}
