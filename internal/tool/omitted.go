package tool

import (
	"cmp"
	"fmt"
	"hash/maphash"
	"maps"
	"slices"
	"strconv"

	"github.com/hapaxkv/hapax/internal/base/subject"
	"github.com/hapaxkv/hapax/internal/idem"
	"github.com/hapaxkv/hapax/internal/idem/claim"
	"github.com/hapaxkv/hapax/internal/wal/op"
)

// Omitted describes what a store lacks if it ends before some records of its log.
type Omitted struct {
	Operations List // that began or changed, and can run again
	Events     List // webhooks that an inbox has accepted. Their senders will not send them again
	// Undelivered counts the Events that have not reached the service. They come first, because only they are needed.
	Undelivered int
}

// List counts items, and describes the first few in terms that their user knows. The lines are safe to print.
type List struct {
	Count int
	Lines []string
}

const maxListLines = 20

// Tally computes Omitted from records of a log. The zero value is ready.
type Tally struct {
	FullLists bool // describe every item, and not only the first few

	operations, delivered List
	seen                  map[uint64]struct{}     // hashes of the operations' keys and the events' ids, because there can be millions
	undelivered           map[dbKey]subject.Event // by the event's id
	onlyEvents            bool                    // it counts no operations
}

// Omitted returns the result for the records so far.
func (t *Tally) Omitted() Omitted {
	byArrival := func(a, b subject.Event) int {
		return cmp.Or(cmp.Compare(a.ReceivedMicro, b.ReceivedMicro), cmp.Compare(a.ID, b.ID))
	}
	o := Omitted{Operations: t.operations, Undelivered: len(t.undelivered)}
	for _, e := range slices.SortedFunc(maps.Values(t.undelivered), byArrival) {
		t.count(&o.Events, func() string { return describeEvent(e) })
	}
	for _, line := range t.delivered.Lines {
		t.count(&o.Events, func() string { return line })
	}
	o.Events.Count = o.Undelivered + t.delivered.Count
	return o
}

// count counts an item. If the list is not full, it also appends the item's description.
func (t *Tally) count(l *List, describe func() string) {
	l.Count++
	if t.FullLists || l.Count <= maxListLines {
		l.Lines = append(l.Lines, describe())
	}
}

// Add takes the next record of the log.
func (t *Tally) Add(tMilli int64, o *op.Op) {
	if o.Code != op.IdempotencyPut && o.Code != op.DedupPut {
		return
	}
	if t.undelivered == nil {
		t.undelivered = map[dbKey]subject.Event{}
	}
	switch r, done := subjectOf(o); r.Kind() {
	case subject.KindInbox:
		t.addEvent(tMilli, r, o.DB)
	case subject.KindOperation:
		t.addOperation(r, done, o.DB)
	}
}

func subjectOf(o *op.Op) (r subject.Record, done bool) {
	r.Key, r.IsIdem = string(o.Key), o.Code == op.IdempotencyPut
	if stored, err := idem.Decode(o.Value); err == nil {
		r.Label, r.Result = subject.LabelOfOwner(string(stored.Owner)), stored.Result
		return r, stored.State == idem.Completed
	}
	stored, _ := claim.Decode(o.Value) // an unreadable record is still listed by its key
	r.Label, r.Result = string(stored.Label), stored.Result
	return r, stored.State == claim.Accepted
}

// copyAgeMilli is the age above which a record of an event counts as a copy, and not as a new arrival. An inbox copies
// its records after 16 days to extend their retention.
const copyAgeMilli = 24 * 3600 * 1000

func (t *Tally) addEvent(tMilli int64, r subject.Record, db int) {
	e, ok := r.Event()
	if ok && tMilli-e.ReceivedMicro/1000 <= copyAgeMilli && t.isNew(e.ID, db) {
		t.undelivered[dbKey{db, e.ID}] = e
	}
}

func (t *Tally) addOperation(r subject.Record, done bool, db int) {
	id := r.ID()
	if deliversEvent := t.has(db, id); id != "" && deliversEvent {
		if e, waits := t.undelivered[dbKey{db, id}]; waits && done {
			t.count(&t.delivered, func() string { return describeEvent(e) + ", already delivered" })
			delete(t.undelivered, dbKey{db, id})
		}
		return
	}
	if !t.onlyEvents && t.isNew(r.Key, db) {
		t.count(&t.operations, func() string { return describeOperation(r) })
	}
}

// list adds an operation with this line, unless its key is listed already.
func (t *Tally) list(db int, key, line string) {
	if t.isNew(key, db) {
		t.count(&t.operations, func() string { return line })
	}
}

func (t *Tally) has(db int, name string) bool {
	_, seen := t.seen[hashIn(db, name)]
	return seen
}

func (t *Tally) isNew(name string, db int) bool {
	if t.seen == nil {
		t.seen = map[uint64]struct{}{}
	}
	before := len(t.seen)
	t.seen[hashIn(db, name)] = struct{}{}
	return len(t.seen) > before
}

func hashIn(db int, name string) uint64 { return maphash.String(hashSeed, name) + uint64(db) }

func describeEvent(e subject.Event) string {
	line := fmt.Sprintf("event %q", e.SenderID)
	if e.SenderID == "" {
		line = "event without an id"
	}
	if e.Type != "" {
		line += fmt.Sprintf(" of type %q", e.Type)
	}
	return fmt.Sprintf("%s to %q at %s", line, e.Route, milliTime(e.ReceivedMicro/1000))
}

// describeOperation names an operation for its user. If the record's key is a hash, the name comes from the label. Any
// other key already ends with the user's key, and is printed as it is.
func describeOperation(r subject.Record) string {
	if r.ID() == "" || r.Label == "" {
		return strconv.Quote(r.Key)
	}
	switch s := r.Subject(); {
	case !s.IsDefault || s.IsCut:
		return fmt.Sprintf("%q with the label %q", r.Key, r.Label)
	case s.IsEvent:
		return fmt.Sprintf("event %q to %q", s.ShortKey(), s.Path)
	case s.Caller != "":
		return fmt.Sprintf("key %q of %q from %q", s.Key, s.Request(), s.ShortCaller())
	default:
		return fmt.Sprintf("key %q of %q", s.Key, s.Request())
	}
}
