package shard

import (
	"unsafe"

	"github.com/hapaxkv/hapax/internal/idem"
	"github.com/hapaxkv/hapax/internal/idem/claim"
	"github.com/hapaxkv/hapax/internal/shard/multiset"
	"github.com/hapaxkv/hapax/internal/snapshot/results"
)

// An open record is a pending one of IDEM, or a claimed one of DEDUP. There are few among millions, so
// each keyspace keeps their places. A place stays the same when its entry moves. Every entry enters and
// leaves the keyspace through insert, swap and remove, so no command and no recovery can miss the index.

// openPlaces has the Place of each open record, by its kind.
type openPlaces [2]multiset.Set

func (p *openPlaces) of(kind results.Kind) *multiset.Set { return &p[kind-results.Idem] }

// openPlaceBytes is the average memory of one place, in pages that are two thirds full.
const openPlaceBytes = 12

// mayBeOpen is the only test that other keys pay for. It includes raw strings, because IDEM and DEDUP
// still accept a record that APPEND or SETRANGE has touched. An open record is too short to be big.
func mayBeOpen(e unsafe.Pointer) bool {
	flags := flagsOf(e)
	return flags&flagType >= typeRecord && flags&flagFields != 0 && flags&flagBigValue == 0
}

// openKind returns the kind of record that value may be if it is open, and None otherwise.
func openKind(value []byte) results.Kind {
	switch {
	case claim.IsClaimed(value):
		return results.Dedup
	case idem.IsPending(value):
		return results.Idem
	}
	return results.None
}

// trackOpen adds the entry at e to the indexes of open records if n is 1, and removes it if n is -1.
// The entry has passed mayBeOpen.
func (ks *keyspace) trackOpen(slot uint16, e unsafe.Pointer, n int64) {
	x := ks.parse(e)
	kind := openKind(x.value)
	if kind == results.None {
		return
	}
	if place := uint64(placeAt(int(slot), uint64(position(ks.hashOf(e))))); n > 0 {
		ks.open.of(kind).Add(place)
	} else {
		ks.open.of(kind).Remove(place)
	}
	ks.addIndex(n * openPlaceBytes)
	if leaseEndMilli, held := claim.HeldUntil(x.value); held {
		ks.held.track(leaseEndMilli, x.deadline(), n)
	}
}

// ScanOpen is ScanRecords for the open records of one kind. It visits only the buckets that have
// such a record, so the other keys cost nothing.
func (tx *Tx) ScanOpen(cursor uint64, count int, kind results.Kind, emit func(key []byte, v Value)) uint64 {
	wants := func(value []byte) bool { return len(value) <= claim.MaxClaimedBytes && openKind(value) == kind }
	w := scan{tx: tx, emit: emit, wants: wants, open: kind, count: min(max(count, 1), maxScanRecords)}
	return w.run(cursor)
}

// openRecords is scan.slots for ScanOpen.
func (w *scan) openRecords(ks *keyspace, from, end Place) Place {
	for !w.done() {
		found, ok := ks.open.of(w.open).AtLeast(uint64(from))
		if !ok || Place(found) >= end {
			from = end
			break
		}
		slot := uint16(found >> 32)
		from = placeAt(int(slot), w.bucket(ks, ks.rec(slot), slot, uint32(found)))
	}
	w.tx.observe(ks.last) // the result depends on the slots without open records too (I5)
	return from
}
