package shard

import (
	"unsafe"

	"github.com/hapaxkv/hapax/internal/idem"
	"github.com/hapaxkv/hapax/internal/idem/claim"
	"github.com/hapaxkv/hapax/internal/shard/arena"
	"github.com/hapaxkv/hapax/internal/snapshot/results"
)

// maxScanRecords limits the entries that one call of ScanRecords visits, and so the time for which
// it keeps other clients waiting.
const maxScanRecords = 4096

// ScanRecords is Scan for strings with a deadline whose value wants accepts. It is made for finding
// a few among millions: wants should decide by the length and the first bytes. A call visits at
// most about maxScanRecords entries, whatever count says.
func (tx *Tx) ScanRecords(cursor uint64, count int, wants func(value []byte) bool, emit func(key []byte, v Value)) uint64 {
	w := scan{tx: tx, emit: emit, wants: wants, count: min(max(count, 1), maxScanRecords)}
	return w.run(cursor)
}

// magics has the first bytes of each kind of record on disk. The scan passes them to wants in place of the
// value, so that it never reads a result file.
var magics = [...][]byte{results.Idem: []byte(idem.Magic), results.Dedup: []byte(claim.Magic)}

// selects tells whether the scan is interested in the entry at e.
func (w *scan) selects(ks *keyspace, e unsafe.Pointer) bool {
	if w.wants == nil {
		return true
	}
	flags := flagsOf(e)
	if flags&flagFields == 0 || isCollection(flags) {
		return false
	}
	behind := ks.keyEnd(e)
	if w.sinceMilli != 0 && ks.acceptedBefore(e, behind, w.sinceMilli) { // most entries end here, so this must not need the key
		return false
	}
	value := ks.valueAt(e, behind)
	if isRef(flags, value) {
		value = magics[value[0]]
	}
	return w.wants(value)
}

// acceptedBefore is results.Ref.AcceptedBefore for the entry at e, whose key ends at behind. It is false for a record in
// memory. Decoding the whole of each short reference took a third of a search.
func (ks *keyspace) acceptedBefore(e, behind unsafe.Pointer, milli int64) bool {
	if short := shortRefOf(e, behind); short != nil {
		return short.AcceptedBefore(readDeadline(behind, flagsOf(e)), milli)
	}
	x := ks.parse(e)
	ref, _ := x.ref()
	return ref.AcceptedBefore(milli)
}

// step visits keys of a slot from position on, and returns the position after them. ScanRecords
// takes whole leaves where it can, because then it needs no hashes of keys.
func (w *scan) step(ks *keyspace, rec *slotRec, slot uint16, position uint32) uint64 {
	if w.wants == nil {
		return w.bucket(ks, rec, slot, position)
	}
	leaf := ks.leaf(rec.word, position)
	start, end := leaf.bounds(position)
	switch entries := ks.entries(leaf); {
	case start == uint64(position) && entries <= w.count:
		w.count, w.buckets, w.started = w.count-entries, w.buckets-leaf.buckets(), true
		if w.wholeLeaf(ks, rec, slot, leaf) {
			ks.shrinkIndex(rec, position)
		}
		return end
	case w.started: // the next call begins with this leaf
		w.count = 0
		return uint64(position)
	}
	return w.bucket(ks, rec, slot, position)
}

// fetchAheadBuckets is how far wholeLeaf fetches entries before it reads them.
const fetchAheadBuckets = 2

// wholeLeaf visits all entries of a leaf, and tells whether it has removed expired ones.
func (w *scan) wholeLeaf(ks *keyspace, rec *slotRec, slot uint16, leaf word) (removed bool) {
	segment, n := ks.arena.At(leaf.ref()), leaf.buckets()
	for i := -fetchAheadBuckets; i < n; i++ {
		if ahead := i + fetchAheadBuckets; ahead < n {
			ks.fetchHeads(bucketAt(segment, ahead))
		}
		if i < 0 {
			continue
		}
		for c := range bucketCells {
			r := *refIn(bucketAt(segment, i), c)
			if r == 0 {
				continue
			}
			if e := ks.arena.At(r); w.selects(ks, e) {
				removed = w.visit(ks, rec, slot, cell{segment, n, leaf.home(ks.hashOf(e)), i, c, r, e}) || removed
			}
		}
	}
	return removed
}

// fetchHeads fetches the key and the first bytes of the value of each entry of bucket b.
func (ks *keyspace) fetchHeads(b unsafe.Pointer) {
	var at [bucketCells]unsafe.Pointer
	n := 0
	for c := range bucketCells {
		if r := *refIn(b, c); r != 0 {
			at[n] = ks.arena.At(r)
			n++
		}
	}
	arena.Fetch(at[:n], entryLines)
}
