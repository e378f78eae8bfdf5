package shard

import (
	"math"

	"github.com/hapaxkv/hapax/internal/shard/keyhash"
)

// An index that grows key by key unpacks and hashes each key several more times, which took 40% of a large load. But a
// snapshot has the keys of a slot roughly in the order of their old positions. If 500 consecutive keys cover a tenth of
// the positions, the slot has about 5,000. So a load makes the whole index of a large slot at once.
//
// The estimate is only a hint. An index that is too small grows as usual, and trimIndexes replaces one that is too large.

const (
	leastRunKeys  = 256 // for an estimate, whose standard error is then 6%
	sampledKeys   = 9
	mostKeysAhead = 128 // times the keys of the run. It bounds the memory that a wrong estimate takes (I12)

	// New leaves are about as full as those that have grown, so that a full store still fits its limit after a start.
	loadedFillPercent = 82
	leastFillPercent  = 72
	loadedLeafKeys    = maxBuckets * bucketCells * loadedFillPercent / 100
	mostIndexedKeys   = loadedLeafKeys << maxNodeBits // fit below one node
)

// presize prepares the index of a slot for a run of its keys. If the system refuses memory, it does nothing.
func (l *Loader) presize(ks *keyspace, rec *slotRec, run []Key) {
	if len(run) == 1 || rec.word.isNode() {
		return
	}
	known := int(rec.keys) + len(run)
	if expected := max(l.expectedKeys(run), known); expected > capacity(maxBuckets) {
		ks.reindex(rec, expected)
	} else if buckets := ks.loadedBuckets(known); buckets > rec.word.buckets() {
		if leaf, ok := ks.newSegment(buckets, 0); ok {
			ks.replaceIndex(rec, leaf)
		}
	}
}

// loadedBuckets returns the size of a slot's only segment: no more than if it had grown to so many entries.
//
// In a nearly empty keyspace, spare buckets weigh nothing beside the directory of slots. There the size is that of earlier
// releases, so that the lockstep test can compare the order of keys with theirs.
func (ks *keyspace) loadedBuckets(entries int) int {
	if int(ks.keys.Load()) < len(ks.recs)/8 {
		return bucketsFor(entries)
	}
	buckets := 1
	for capacity(buckets) < entries && buckets < maxBuckets {
		buckets = grown(buckets)
	}
	return min(buckets, bucketsFor(entries))
}

// expectedKeys returns about how many keys the slot of a run has, or 0 if the run is too short to tell. It ignores the
// keys that are loaded already, because another worker may have brought them from any part of the slot.
func (l *Loader) expectedKeys(run []Key) int {
	if len(run) < leastRunKeys {
		return 0
	}
	low, high := uint32(math.MaxUint32), uint32(0)
	for i := range sampledKeys { // more than both ends, because the keys within a piece need not be in order
		at := position(keyhash.With(&l.secrets, run[i*(len(run)-1)/(sampledKeys-1)].Bytes))
		low, high = min(low, at), max(high, at)
	}
	return int(uint64(len(run)) * slotEnd / max(uint64(high-low), slotEnd/mostKeysAhead))
}

// reindex gives a slot a new index for so many keys. If the system refuses memory, it does nothing.
func (ks *keyspace) reindex(rec *slotRec, keys int) {
	keys = min(keys, mostIndexedKeys)
	depth := 0
	for keys>>depth > loadedLeafKeys {
		depth++
	}
	if !ks.arena.Reserve(1 + 1<<depth) {
		return
	}
	buckets := max((keys>>depth*maxBuckets+loadedLeafKeys/2)/loadedLeafKeys, 1)
	var root word
	if depth == 0 {
		root, _ = ks.newSegment(buckets, 0)
	} else {
		root, _ = ks.newNode(depth, 0)
		for i := range 1 << depth {
			*ks.nodeAt(root, i), _ = ks.newSegment(buckets, depth)
		}
	}
	ks.replaceIndex(rec, root)
}

// replaceIndex moves the entries of a slot to an empty index. If that must grow and gets no memory, the old one stays.
func (ks *keyspace) replaceIndex(rec *slotRec, empty word) {
	old, next := rec.word, slotRec{word: empty}
	for r := range ks.entriesOf(old) {
		hash := ks.hashOf(ks.arena.At(r))
		leaf, ok := ks.makeRoom(&next, hash)
		if !ok {
			ks.freeIndex(next.word)
			return
		}
		put(ks.arena.At(leaf.ref()), leaf.buckets(), leaf.home(hash), hash, r)
	}
	rec.word.store(next.word)
	ks.freeIndex(old)
}

// trimIndexes replaces the indexes for which too many keys were expected.
func (ks *keyspace) trimIndexes() {
	for rec := range ks.usedSlots() {
		if !rec.word.isNode() || rec.keys > mostIndexedKeys {
			continue
		}
		cells := 0
		for leaf := range ks.leavesOf(rec.word) {
			cells += leaf.buckets() * bucketCells
		}
		if int(rec.keys) < cells*leastFillPercent/100 {
			ks.reindex(rec, int(rec.keys))
		}
	}
}
