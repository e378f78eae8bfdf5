package tool

import (
	"cmp"
	"maps"
	"slices"

	"github.com/hapaxkv/hapax/internal/base/subject"
	"github.com/hapaxkv/hapax/internal/engine"
	"github.com/hapaxkv/hapax/internal/idem/claim"
	"github.com/hapaxkv/hapax/internal/shard/slot"
	"github.com/hapaxkv/hapax/internal/wal/op"
)

// Kept says what a Keeper has done with the operations after the restored time.
type Kept struct {
	Completed, Open int
	Repeated        List // they ran a second time, because the mistake had removed their records
	MaybeRepeated   List // they had two attempts that were not released, and are not in Repeated
	Refused         List // they were not kept, and can run again
	Runs            int  // calls of IDEM RUN. They are not kept, because the restore has undone their commands
	Events          List // webhooks that an inbox has accepted, the undelivered ones first. They are not kept
	Undelivered     int  // of Events
}

// Keeper copies the records of operations from a later log into a restored store, by the rules in keeprules.go, and the
// pointers of gateways. It ignores deletions, flushes and all other data. Besides the store, it needs memory only for
// open operations, and a few bytes for each one that it lists.
type Keeper struct {
	store *engine.Amendment
	slots SlotMap // of the restored store
	kept  Kept
	// opened has the keys whose open record began after the restored time. It is false for a mark.
	opened map[dbKey]bool
	// doubts describes the open attempts that were not kept. Those that are never released can run again.
	doubts    map[attemptKey]string
	histories histories

	repeated, maybeRepeated, refused, events Tally
}

type attemptKey struct {
	dbKey
	owner string
}

// NewKeeper returns a Keeper for a store with this map of slots. fullLists is as in Tally.
func NewKeeper(store *engine.Amendment, slots SlotMap, fullLists bool) *Keeper {
	empty := Tally{FullLists: fullLists}
	return &Keeper{
		store: store, slots: slots, opened: map[dbKey]bool{}, doubts: map[attemptKey]string{}, histories: histories{},
		repeated: empty, maybeRepeated: empty, refused: empty, events: Tally{FullLists: fullLists, onlyEvents: true},
	}
}

// Add takes the next record of the later log.
func (k *Keeper) Add(tMilli int64, o *op.Op) error {
	k.events.Add(tMilli, o)
	if o.Fence > 0 {
		k.store.RaiseFence(o.Fence) // also of a record that is not kept, because other systems have seen it
	}
	switch o.Code {
	case op.SetDeadline:
		return k.prolong(o)
	case op.Delete:
		k.noteDeletion(tMilli, o)
		return nil
	case op.Put, op.IdempotencyPut, op.DedupPut: // ERASE, ONCE and the move of a slot write a Put
	default:
		return nil
	}
	if o.Type != 0 || o.DeadlineMilli == 0 {
		return nil
	}
	switch next := decodeRecord(o.Key, o.Value); {
	case next == nil:
		return k.keepPointer(tMilli, o)
	case !isKept(next):
	case next.ofRun:
		k.kept.Runs++
	case !k.holds(o.Key):
		k.refuse(o, next, "the group did not hold its slot")
	default:
		return k.merge(tMilli, o, next)
	}
	return nil
}

func (k *Keeper) holds(key []byte) bool {
	return k.slots.State == nil || k.slots.State.Runs.At(int(slot.Of(key))).Held
}

// keepPointer keeps o if it writes a gateway's pointer. Without it, a retry with other credentials would miss its record.
func (k *Keeper) keepPointer(tMilli int64, o *op.Op) error {
	if !subject.IsPointer(o.Key, o.Value) || o.DeadlineMilli <= k.store.NowMilli || !k.holds(o.Key) {
		return nil
	}
	return k.store.Put(o.DB, o.Key, o.Value, o.DeadlineMilli, tMilli)
}

// isKept leaves out our own records, such as the events of an inbox, which are useless without its queues.
func isKept(a *keyRecord) bool { return a.isMark() || a.subject.Kind() == subject.KindOperation }

// merge compares the later record next, which o writes, with the one that the store has.
func (k *Keeper) merge(tMilli int64, o *op.Op, next *keyRecord) error {
	value, deadlineMilli, found := k.store.Record(o.DB, o.Key)
	have := decodeRecord(o.Key, value)
	_, openedLater := k.opened[dbKey{o.DB, next.subject.Key}]
	takes := !found || have != nil && have.yieldsTo(next, !openedLater)
	if takes || have != nil && have.sameRequest(next) {
		k.histories.add(tMilli, o, next, have, deadlineMilli)
	}
	switch {
	case takes:
		return k.take(tMilli, o, next, have)
	case have == nil: // the key has an unreadable record or another value, so no retry runs
	case !have.sameRequest(next):
		k.refuse(o, next, "its key has the record of another request")
	case have.state == attemptOpen && have.dedup != nil && !have.sameOwner(next):
		k.refuse(o, next, "it began twice, and only the first attempt is kept. Check both before you resolve it")
	case have.state != attemptCompleted:
	case o.Code == op.Put && next.isErased() && have.dedup != nil:
		erased := have.dedup.Erased()
		return k.store.Put(o.DB, o.Key, claim.Append(nil, &erased), deadlineMilli, tMilli)
	case next.state == attemptCompleted && !next.isMark() && !have.sameCompletion(next):
		k.repeated.list(o.DB, next.subject.Key, describeOperation(next.subject))
		delete(k.histories, dbKey{o.DB, next.subject.Key})
	}
	return nil
}

// noteDeletion tells the history of an open operation that its key was deleted. The record stays in the store.
func (k *Keeper) noteDeletion(tMilli int64, o *op.Op) {
	key := dbKey{o.DB, string(o.Key)}
	h := k.histories[key]
	if h == nil {
		value, deadlineMilli, _ := k.store.Record(o.DB, o.Key)
		have := decodeRecord(o.Key, value)
		if have == nil || have.state != attemptOpen {
			return
		}
		h = k.histories.start(key, have, deadlineMilli)
	}
	h.deleted(tMilli)
}

// take stores next in place of have, which may be nil.
func (k *Keeper) take(tMilli int64, o *op.Op, next, have *keyRecord) error {
	key, live := dbKey{o.DB, next.subject.Key}, o.DeadlineMilli > k.store.NowMilli
	delete(k.doubts, attemptKey{key, string(next.owner)})
	k.histories.forgetIfPlain(key, next)
	switch {
	case !live && have == nil:
		return nil
	case !live || next.state != attemptOpen:
		delete(k.opened, key)
	case have == nil || !have.sameOwner(next) || have.state != attemptOpen:
		k.opened[key] = !next.isMark()
	}
	if live && next.state == attemptCompleted && !next.isMark() {
		k.kept.Completed++
	}
	return k.store.Put(o.DB, o.Key, o.Value, o.DeadlineMilli, tMilli)
}

// refuse notes that the record next, which o writes, is not kept.
func (k *Keeper) refuse(o *op.Op, next *keyRecord, why string) {
	key := attemptKey{dbKey{o.DB, next.subject.Key}, string(next.owner)}
	delete(k.doubts, key)
	if o.Code == op.Put || next.isMark() || o.DeadlineMilli <= k.store.NowMilli {
		return // no operation has run here, or its retention is over
	}
	line := describeAttempt(next, why)
	switch next.state {
	case attemptOpen:
		k.doubts[key] = line
	case attemptCompleted:
		k.refused.list(o.DB, next.subject.Key, line)
	}
}

// describeAttempt returns the line of a list: the operation, what has happened to it, and its id if it has one.
func describeAttempt(r *keyRecord, what string) string {
	line := describeOperation(r.subject) + ": " + what
	if id := r.subject.ID(); id != "" { // for hapax ops, and for the ledger
		line += ". Its id is " + id
	}
	return line
}

// prolong applies the second record of an ACCEPT with a long retention. Any other change of a deadline may be the mistake.
func (k *Keeper) prolong(o *op.Op) error {
	if o.DeadlineMilli <= k.store.NowMilli {
		return nil
	}
	value, deadlineMilli, _ := k.store.Record(o.DB, o.Key)
	have := decodeRecord(o.Key, value)
	if have == nil || have.dedup == nil || !isKept(have) || o.DeadlineMilli <= deadlineMilli || !have.dedup.Prolonged(o.DeadlineMilli) {
		return nil
	}
	return k.store.Put(o.DB, o.Key, value, o.DeadlineMilli, 0)
}

// Finish returns the result. Call it once, after the last Add.
func (k *Keeper) Finish() Kept {
	byKey := func(a, b attemptKey) int { return cmp.Or(cmp.Compare(a.key, b.key), cmp.Compare(a.owner, b.owner)) }
	for _, key := range slices.SortedFunc(maps.Keys(k.doubts), byKey) {
		k.refused.list(key.db, key.key, k.doubts[key])
	}
	for _, key := range k.histories.ranTwice() {
		if !k.repeated.has(key.db, key.key) {
			k.maybeRepeated.list(key.db, key.key, k.histories[key].line)
		}
	}
	for _, isOperation := range k.opened {
		if isOperation {
			k.kept.Open++
		}
	}
	lost := k.events.Omitted()
	k.kept.Events, k.kept.Undelivered = lost.Events, lost.Undelivered
	k.kept.Repeated, k.kept.MaybeRepeated, k.kept.Refused = k.repeated.operations, k.maybeRepeated.operations, k.refused.operations
	return k.kept
}
