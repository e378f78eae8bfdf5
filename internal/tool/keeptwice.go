package tool

import (
	"cmp"
	"maps"
	"slices"

	"github.com/hapaxkv/hapax/internal/wal/op"
)

// This file finds the operations that may have run twice, because a mistake had removed their records. It only feeds
// the report of a restore, and has no say in which records are kept.

// openAttempt is an open claim of DEDUP, or a pending record of IDEM.
type openAttempt struct {
	owner         string
	holds         bool  // no other attempt can take over
	leaseEndMilli int64 // 0 for IDEM, which has no lease
	deadlineMilli int64
	endsByDelete  bool // its release deletes the key, and leaves no record
	restored      bool // it was open at the restored time
}

func attemptOf(r *keyRecord, deadlineMilli int64) *openAttempt {
	a := &openAttempt{owner: string(r.owner), holds: r.holds, deadlineMilli: deadlineMilli, endsByDelete: true}
	if r.dedup != nil {
		a.leaseEndMilli, a.endsByDelete = r.dedup.MomentMilli, len(r.fingerprint)+len(r.dedup.Attempt) == 0
	}
	return a
}

// keyHistory has the attempts of one key that were not released, and so may have had an effect.
type keyHistory struct {
	ended int          // how many of them are over
	first string       // what became of the first one that is over, for the operator
	open  *openAttempt // or nil
	line  string       // describes the operation, once a second attempt has begun
}

func (h *keyHistory) end(how string) {
	h.ended, h.first, h.open = h.ended+1, cmp.Or(h.first, how), nil
}

// release ends the open attempt without an effect. But the release of an operation that was stuck at the restored time
// may be the very mistake, as after a wrong "hapax ops resolve".
func (h *keyHistory) release(tMilli int64) {
	if a := h.open; a.restored && a.holds && tMilli >= a.leaseEndMilli {
		h.end("it was released while its outcome was unknown")
	}
	h.open = nil
}

// displace ends the open attempt, because another one has the key at tMilli. It does not count an attempt that the
// store would have replaced without the mistake too, as in the takeover of a lease.
func (h *keyHistory) displace(tMilli int64) {
	switch a := h.open; {
	case tMilli < a.leaseEndMilli:
		// An owner that has lost its record claims the key again, only to store its result. That looks like a retry.
		h.end("it was still in progress")
	case a.holds && tMilli < a.deadlineMilli, h.ended > 0:
		h.end("it was stuck")
	}
	h.open = nil
}

func (h *keyHistory) mayHaveRunTwice() bool { return h.ended > 1 || h.ended == 1 && h.open != nil }

// histories follows the attempts in the later log. It has a key only while the store's record may not tell its history.
type histories map[dbKey]*keyHistory

// start returns the history of a key. If there is none yet, it makes one from the store's record, which may be nil.
func (hs histories) start(key dbKey, have *keyRecord, deadlineMilli int64) *keyHistory {
	h := hs[key]
	if h != nil {
		return h
	}
	h = &keyHistory{}
	switch {
	case have == nil || have.isMark():
	case have.state == attemptCompleted:
		h.end("it was completed")
	case have.state == attemptOpen:
		h.open = attemptOf(have, deadlineMilli)
		h.open.restored = true
	}
	hs[key] = h
	return h
}

// add takes the later record next, which o writes. The store has the record have with this deadline, or nil.
func (hs histories) add(tMilli int64, o *op.Op, next, have *keyRecord, deadlineMilli int64) {
	key := dbKey{o.DB, next.subject.Key}
	isKnown := have != nil && have.state == attemptCompleted && have.sameOwner(next) && have.dedup != nil
	if o.Code == op.Put || isKnown || next.isMark() && hs[key] == nil {
		return // no operation has run here
	}
	h := hs.start(key, have, deadlineMilli)
	continues := h.open != nil && h.open.owner == string(next.owner)
	switch {
	case next.isMark() && continues:
		h.open = nil
	case next.state == attemptReleased && continues:
		h.release(tMilli)
	case next.isMark(), next.state == attemptReleased:
	case next.state == attemptOpen && continues:
		renewed := attemptOf(next, o.DeadlineMilli)
		h.open.leaseEndMilli, h.open.deadlineMilli = renewed.leaseEndMilli, renewed.deadlineMilli
	default:
		if h.open != nil && !continues {
			h.displace(tMilli)
		}
		if h.ended > 0 {
			h.line = describeAttempt(next, h.first+", and then began again")
		}
		h.open = attemptOf(next, o.DeadlineMilli)
		if next.state == attemptCompleted {
			h.end("it was completed")
		}
	}
}

// deleted takes the deletion of a key, which is how IDEM and a plain claim of DEDUP are released.
func (h *keyHistory) deleted(tMilli int64) {
	if h.open != nil && h.open.endsByDelete && tMilli < h.open.deadlineMilli {
		h.release(tMilli)
	}
}

// forgetIfPlain drops the history of a key if the record that the store has just taken tells all of it.
func (hs histories) forgetIfPlain(key dbKey, taken *keyRecord) {
	if h := hs[key]; h != nil && h.open == nil && (h.ended == 0 || h.ended == 1 && taken.state == attemptCompleted) {
		delete(hs, key)
	}
}

// ranTwice returns the keys that may have run twice, sorted.
func (hs histories) ranTwice() []dbKey {
	keys := slices.DeleteFunc(slices.Collect(maps.Keys(hs)), func(key dbKey) bool { return !hs[key].mayHaveRunTwice() })
	slices.SortFunc(keys, func(a, b dbKey) int { return cmp.Or(cmp.Compare(a.key, b.key), cmp.Compare(a.db, b.db)) })
	return keys
}
