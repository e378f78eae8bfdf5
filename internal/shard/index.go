package shard

import (
	"sync/atomic"
	"unsafe"

	"github.com/hapaxkv/hapax/internal/shard/arena"
)

// The index of a slot is a trie over the high half of the hash, which is called the
// position. A leaf is a segment of 1 to 64 buckets. The buckets split the leaf's range of
// positions evenly and in order, so the order of keys stays the same when a segment grows
// or splits, which SCAN needs.
//
// Nearly always the slot has a single leaf. Keys with the same hash tag share a slot,
// which can then hold many keys. Such a slot has nodes of up to 512 words above its
// leaves. Every operation touches only a few nodes and one or two segments, so none takes
// long, however many keys there are.
//
// A word refers to a leaf or a node. For a leaf it holds the reference (bits 0 to 31),
// the number of buckets (32 to 38), and the depth, which is the number of position bits
// that led to it (40 to 45). For a node it holds the reference, the logarithm of its size
// (32 to 35) and its depth. 0 is an empty slot.
type word uint64

const (
	nodeFlag word = 1 << 63

	maxBuckets   = 64
	maxNodeBits  = 9
	maxDepth     = 32
	maxLevels    = 4   // of nodes. Each level adds 9 bits
	mergeEntries = 256 // two neighbours with at most so many entries become one segment
)

func leafWord(r arena.Ref, buckets, depth int) word {
	return word(r) | word(buckets)<<32 | word(depth)<<40
}

func nodeWord(r arena.Ref, bits, depth int) word {
	return nodeFlag | word(r) | word(bits)<<32 | word(depth)<<40
}

func (w word) isNode() bool   { return w&nodeFlag != 0 }
func (w word) ref() arena.Ref { return arena.Ref(w) }
func (w word) buckets() int   { return int(w>>32) & 0x7f }
func (w word) nodeBits() int  { return int(w>>32) & 0xf }
func (w word) depth() int     { return int(w>>40) & 0x3f }

func position(hash uint64) uint32 { return uint32(hash >> 32) }

// home returns the bucket of leaf w that hash chooses.
func (w word) home(hash uint64) int {
	return int(uint64(position(hash)<<w.depth()) * uint64(w.buckets()) >> 32)
}

// child returns the index of the word in node w that position leads to.
func (w word) child(position uint32) int {
	return int(position << w.depth() >> (32 - w.nodeBits()))
}

// capacity returns how many entries a segment holds before it grows: seven eighths of its
// cells, or all cells of a single bucket.
func capacity(buckets int) int {
	if buckets == 1 {
		return bucketCells
	}
	return buckets * bucketCells * 7 / 8
}

// bucketsFor returns the number of buckets for a new segment, which will be three
// quarters full.
func bucketsFor(entries int) int {
	return min(max((entries+8)/9, 1), maxBuckets)
}

// grown returns the next size of a segment that is full.
func grown(buckets int) int { return min(buckets+max(buckets/4, 1), maxBuckets) }

// leaf returns the leaf that position leads to.
func (ks *keyspace) leaf(w word, position uint32) word {
	for w.isNode() {
		w = *ks.nodeAt(w, w.child(position))
	}
	return w
}

func (ks *keyspace) nodeAt(w word, index int) *word {
	return (*word)(unsafe.Add(ks.arena.At(w.ref()), index*8))
}

// descend finds the leaf for position and the lowest node above it.
func (ks *keyspace) descend(rec *slotRec, position uint32) (p trail) {
	p.at = &rec.word
	p.leaf = *p.at
	for at := p.at; p.leaf.isNode(); {
		p.node, p.at = p.leaf, at
		at = ks.nodeAt(p.node, p.node.child(position))
		p.leaf = *at
	}
	return p
}

// trail is a leaf and the lowest node above it. node is 0 if the slot has only this leaf.
// at is where the word of the node is stored, or that of the leaf if there is no node.
type trail struct {
	leaf, node word
	at         *word
}

// store changes a word that a prefetch may be reading without the lock.
func (w *word) store(v word) { atomic.StoreUint64((*uint64)(w), uint64(v)) }

// span returns which words of node w refer to a leaf of this depth at position.
func (w word) span(position uint32, depth int) (from, n int) {
	n = 1 << (w.nodeBits() - (depth - w.depth()))
	return w.child(position) &^ (n - 1), n
}

// setLeaf makes w the leaf at position, in the place that t describes.
func (ks *keyspace) setLeaf(t *trail, position uint32, w word) {
	if t.node == 0 {
		t.at.store(w)
		return
	}
	from, n := t.node.span(position, w.depth())
	for i := from; i < from+n; i++ {
		ks.nodeAt(t.node, i).store(w)
	}
}

// makeRoom makes sure that the segment for hash has room for one more entry. It returns
// the leaf, or false when there is no memory. Clients do not see this change.
func (ks *keyspace) makeRoom(rec *slotRec, hash uint64) (word, bool) {
	if rec.word == 0 {
		w, ok := ks.newSegment(1, 0)
		if !ok {
			return 0, false
		}
		rec.word.store(w)
		return w, true
	}
	for {
		t := ks.descend(rec, position(hash))
		n, entries := t.leaf.buckets(), ks.entries(t.leaf)
		switch {
		case entries < capacity(n):
			return t.leaf, true
		case n < maxBuckets:
			if !ks.resize(&t, position(hash), grown(n)) {
				return 0, false
			}
		case t.leaf.depth() < maxDepth:
			if !ks.split(&t, position(hash)) {
				return 0, false
			}
		default:
			// Hundreds of keys have the same 32-bit position. A client cannot
			// cause this without knowing the secrets of the hash.
			return t.leaf, entries < n*bucketCells
		}
	}
}

func (ks *keyspace) entries(leaf word) int { return int(*countIn(ks.arena.At(leaf.ref()))) }

func (ks *keyspace) newSegment(buckets, depth int) (word, bool) {
	r, ok := ks.arena.Alloc(buckets * bucketUnits)
	if !ok {
		return 0, false
	}
	clear(unsafe.Slice((*byte)(ks.arena.At(r)), buckets*bucketBytes))
	ks.addIndex(int64(buckets * bucketBytes))
	return leafWord(r, buckets, depth), true
}

func (ks *keyspace) freeSegment(w word) {
	ks.addIndex(-int64(w.buckets() * bucketBytes))
	ks.arena.Release(w.ref())
}

func (ks *keyspace) newNode(bits, depth int) (word, bool) {
	r, ok := ks.arena.Alloc(1 << bits)
	if !ok {
		return 0, false
	}
	ks.addIndex(8 << bits)
	return nodeWord(r, bits, depth), true
}

func (ks *keyspace) freeNode(w word) {
	ks.addIndex(-8 << w.nodeBits())
	ks.arena.Release(w.ref())
}

// copyEntries adds the entries of segment from to the segments that to returns.
func (ks *keyspace) copyEntries(from word, to func(hash uint64) word) {
	segment := ks.arena.At(from.ref())
	for i := range from.buckets() {
		b := bucketAt(segment, i)
		ks.preload(b)
		for c := range bucketCells {
			if *tagAt(b, c) == 0 {
				continue
			}
			r := *refIn(b, c)
			hash := ks.hashOf(ks.arena.At(r))
			w := to(hash)
			put(ks.arena.At(w.ref()), w.buckets(), w.home(hash), hash, r)
		}
	}
}

// preload reads the beginning of each entry of a bucket, so that the processor waits for
// all of them at the same time and not one after the other.
func (ks *keyspace) preload(b unsafe.Pointer) {
	sum := uint32(0)
	for c := range bucketCells {
		if r := *refIn(b, c); r != 0 {
			sum += *(*uint32)(ks.arena.At(r))
		}
	}
	ks.preloaded += sum
}

// resize changes the number of buckets of t's leaf.
func (ks *keyspace) resize(t *trail, position uint32, buckets int) bool {
	w, ok := ks.newSegment(buckets, t.leaf.depth())
	if !ok {
		return false
	}
	ks.copyEntries(t.leaf, func(uint64) word { return w })
	ks.setLeaf(t, position, w)
	ks.freeSegment(t.leaf)
	return true
}

// split replaces the leaf of t by two leaves. If the node above has no room for both, it
// gets twice as large or a new node is added.
func (ks *keyspace) split(t *trail, position uint32) bool {
	depth := t.leaf.depth() + 1
	if !ks.deepen(t, position, depth) {
		return false
	}
	bit := uint32(1) << (32 - depth)
	var n [2]int
	segment := ks.arena.At(t.leaf.ref())
	for i := range t.leaf.buckets() {
		b := bucketAt(segment, i)
		for c := range bucketCells {
			if *tagAt(b, c) != 0 {
				n[half(ks.hashOf(ks.arena.At(*refIn(b, c))), bit)]++
			}
		}
	}
	low, ok := ks.newSegment(bucketsFor(n[0]+1), depth)
	if !ok {
		return false
	}
	high, ok := ks.newSegment(bucketsFor(n[1]+1), depth)
	if !ok {
		ks.freeSegment(low)
		return false
	}
	halves := [2]word{low, high}
	ks.copyEntries(t.leaf, func(hash uint64) word { return halves[half(hash, bit)] })
	ks.setLeaf(t, position&^bit, low)
	ks.setLeaf(t, position|bit, high)
	ks.freeSegment(t.leaf)
	return true
}

func half(hash uint64, bit uint32) int {
	if position(hash)&bit != 0 {
		return 1
	}
	return 0
}

// deepen makes sure that t's node can hold different leaves of this depth.
func (ks *keyspace) deepen(t *trail, position uint32, depth int) bool {
	if t.node != 0 && depth <= t.node.depth()+t.node.nodeBits() {
		return true
	}
	if t.node == 0 || t.node.nodeBits() == maxNodeBits {
		// Replace the leaf by a node of two words that both refer to the leaf.
		w, ok := ks.newNode(1, depth-1)
		if !ok {
			return false
		}
		*ks.nodeAt(w, 0), *ks.nodeAt(w, 1) = t.leaf, t.leaf
		if t.node != 0 {
			t.at = ks.nodeAt(t.node, t.node.child(position))
		}
		t.at.store(w)
		t.node = w
		return true
	}
	w, ok := ks.newNode(t.node.nodeBits()+1, t.node.depth())
	if !ok {
		return false
	}
	for i := range 1 << t.node.nodeBits() {
		v := *ks.nodeAt(t.node, i)
		*ks.nodeAt(w, 2*i), *ks.nodeAt(w, 2*i+1) = v, v
	}
	t.at.store(w)
	ks.freeNode(t.node)
	t.node = w
	return true
}

// shrinkIndex frees index memory that is no longer needed after a removal. A segment that
// is less than a third full shrinks. Two small neighbours become one segment. A node with
// a single leaf is replaced by this leaf. An empty slot frees its whole index. Without
// memory for the smaller segment, nothing changes.
func (ks *keyspace) shrinkIndex(rec *slotRec, position uint32) {
	if rec.keys == 0 {
		w := rec.word
		rec.word.store(0)
		ks.freeIndex(w)
		return
	}
	for {
		t := ks.descend(rec, position)
		if t.node != 0 && ks.merge(&t, position) {
			continue
		}
		n, entries := t.leaf.buckets(), ks.entries(t.leaf)
		if n > 1 && entries < n*bucketCells/3 {
			ks.resize(&t, position, bucketsFor(entries))
		}
		return
	}
}

// merge joins the leaf of t with its neighbour, if both were made by one split and are
// small.
func (ks *keyspace) merge(t *trail, position uint32) bool {
	depth := t.leaf.depth()
	if depth == t.node.depth() { // left by a split that got no memory
		t.at.store(t.leaf)
		ks.freeNode(t.node)
		return true
	}
	bit := uint32(1) << (32 - depth)
	other := *ks.nodeAt(t.node, t.node.child(position^bit))
	entries := ks.entries(t.leaf)
	if other.isNode() || other.depth() != depth || entries+ks.entries(other) > mergeEntries {
		return false
	}
	w, ok := ks.newSegment(bucketsFor(entries+ks.entries(other)), depth-1)
	if !ok {
		return false
	}
	ks.copyEntries(t.leaf, func(uint64) word { return w })
	ks.copyEntries(other, func(uint64) word { return w })
	if depth-1 == t.node.depth() {
		t.at.store(w)
		ks.freeNode(t.node)
	} else {
		ks.setLeaf(t, position, w)
	}
	ks.freeSegment(t.leaf)
	ks.freeSegment(other)
	return true
}

// freeIndex frees all nodes and segments below w, but not the entries.
func (ks *keyspace) freeIndex(w word) {
	if w == 0 {
		return
	}
	if !w.isNode() {
		ks.freeSegment(w)
		return
	}
	for i := 0; i < 1<<w.nodeBits(); {
		v := *ks.nodeAt(w, i)
		width := 1
		if !v.isNode() {
			width = 1 << (w.nodeBits() - (v.depth() - w.depth()))
		}
		ks.freeIndex(v)
		i += width
	}
	ks.freeNode(w)
}

// slotEnd is the end of a slot's positions.
const slotEnd = 1 << 32

// bounds returns the range of positions that leaf w covers. end is not part of it.
// position is one position in the leaf.
func (w word) bounds(position uint32) (start, end uint64) {
	span := uint64(slotEnd) >> w.depth()
	start = uint64(position) &^ (span - 1)
	return start, start + span
}

// next returns the first position behind the bucket of leaf w that position leads to. A
// walk in hash order continues there. Even if the leaf grows or splits meanwhile, the
// walk has visited everything before this position and nothing after it.
func (w word) next(position uint32) uint64 {
	depth, n := w.depth(), uint64(w.buckets())
	local := uint64(w.home(uint64(position)<<32)+1) << 32 // end of the bucket in the leaf, times n
	local = (local + n - 1) / n
	start := uint64(position) &^ (slotEnd>>depth - 1)
	return start + (local+1<<depth-1)>>depth
}
