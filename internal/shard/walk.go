package shard

import (
	"bytes"
	"slices"
	"sync/atomic"
	"unsafe"

	"github.com/hapaxkv/hapax/internal/shard/coll"
	"github.com/hapaxkv/hapax/internal/shard/keypack"
	"github.com/hapaxkv/hapax/internal/shard/slot"
	"github.com/hapaxkv/hapax/internal/snapshot/results"
	"github.com/hapaxkv/hapax/internal/wal/journal"
	"github.com/hapaxkv/hapax/internal/wal/op"
)

// Place is a key's place in the order that Scan and Walk use. The high half is the slot,
// the low half the position in the slot's hash order.
type Place uint64

// PlaceEnd is the place after the last key.
const PlaceEnd = Place(slot.Count) << 32

func placeAt(slot int, position uint64) Place { return Place(slot)<<32 + Place(position) }

// Piece is a range of places that was read under one holding of a shard's lock. It ends
// before End. It contains the effect of all records up to LSN, and of no later ones.
type Piece struct {
	End Place
	LSN journal.LSN
}

// Limits of a piece, in addition to the limit in bytes that is passed to Next.
const (
	pieceEntries = 512
	wholeEntries = 2 * pieceEntries // a slot with more entries is read in several ranges of positions
	entryExtra   = 16               // bytes that an entry counts in addition to key and value
)

// Walk visits each entry of all databases once, piece by piece, for a snapshot. This
// includes expired entries that were not removed yet, because later records may refer to
// them.
//
// Walk uses the database numbers that were valid at the first piece, even after SWAPDB.
// So a swap only changes names, for all places at once, and Loader replays it in this
// way.
type Walk struct {
	// OnLock, if set, is called whenever Next has locked a shard. The lock is
	// held until Next returns.
	OnLock func()
	// Libraries are those at the first piece, so all records of the snapshot apply to them.
	Libraries []*Library
	// Slots is the same for the map of slots: an op.Slots, or nil if there is none.
	Slots *op.Op
	// Reads, if set, tells whether the caller reads the records in this result file. Then they count for the size of a piece.
	Reads func(file uint32) bool

	store  *Store
	at     Place
	end    Place         // the first place of a slot, or PlaceEnd
	passed atomic.Uint64 // at, for transactions that hold a lock of a shard
	takes  takes
	names  []int // database number at the first piece, by database.id
	parts  []part
	found  []found
	order  []placed
	bytes  int // of found

	emitted entry                     // the one that Next is emitting
	in      *keyspace                 // of that entry
	key     keypack.Buffer            // for its key
	ref     [results.MaxRefBytes]byte // for its reference

	elements op.Elements // of the collection that is being emitted
	large    []large     // what Rest has not emitted yet

	slot       int    // the slot that width belongs to
	width      uint64 // positions to read at a time in a large slot
	entryBytes int    // average size of an entry in the last piece
}

// part is one database of the current shard.
type part struct {
	db int // number at the first piece
	ks *keyspace
}

// found is an entry of the current piece.
type found struct {
	e    unsafe.Pointer
	part int32
	size int32 // in bytes, cut off at 1<<30
}

// placed is the position and size of a found entry. cut uses it to choose a boundary.
type placed struct {
	position uint32
	size     int32
}

// large is a collection of which Next has emitted only the first element.
type large struct {
	db   int
	key  []byte
	typ  Type
	view *coll.View
	in   *memory
	next int // rank of the next element
}

func (l *large) end() {
	l.in.Lock()
	defer l.in.Unlock()
	l.in.endView(l.view)
}

// NewWalk begins a walk. Only one goroutine may use it. Transactions can run meanwhile, but no other
// walk.
func (s *Store) NewWalk() *Walk {
	w := &Walk{store: s, end: PlaceEnd, slot: -1}
	s.walk.Store(w)
	return w
}

// Next visits the next piece. It calls emit under the shard's lock, slot by slot, with
// bytes that are borrowed during the call. A piece ends after about limitBytes. All
// pieces together cover all places without gaps. While a transaction is suspended, Next visits
// nothing and returns an empty piece. At the end of the walk, Next visits
// nothing and more is false.
func (w *Walk) Next(limitBytes int, emit func(db int, key []byte, v Value)) (p Piece, more bool) {
	if w.at == w.end {
		return Piece{}, false
	}
	sh := w.store.shardOf(uint16(w.at >> 32))
	sh.mu.Lock()
	defer sh.mu.Unlock()
	if w.store.bars(nil) {
		return Piece{}, true
	}
	if w.OnLock != nil {
		w.OnLock()
	}
	p.LSN = w.lastLSN()
	if w.at == 0 {
		w.Libraries, w.Slots = w.store.libraries.saved(), w.store.Ownership().record()
	}
	w.open(sh)
	p.End = w.gather(sh, max(limitBytes, 1))
	for i := range w.found {
		f := &w.found[i]
		pt := &w.parts[f.part]
		w.in = pt.ks
		key := pt.ks.parseWithKey(f.e, &w.emitted, &w.key)
		v := w.emitted.asValue()
		if v.Type != String {
			v.Bytes = w.elementsOf(pt, &w.emitted, v.Type)
		}
		emit(pt.db, key, v)
	}
	w.at = p.End
	w.passed.Store(uint64(p.End))
	return p, true
}

// BeganMilli is for the emit of Next: if the entry is a pending IDEM operation, it returns when that
// began, and otherwise 0. nowMilli is a recent T.
func (w *Walk) BeganMilli(nowMilli int64) int64 {
	return w.in.beganMilli(w.emitted.at, nowMilli)
}

// elementsOf returns the elements of a collection. If the collection is large, it returns only
// the first element, and takes a view from which Rest reads the others.
func (w *Walk) elementsOf(pt *part, x *entry, t Type) []byte {
	var c coll.Collection
	pt.ks.openElements(x, &c)
	w.elements.Reset()
	m := pt.ks.memoryOf(x.value)
	v := c.View(m.shard().largeBytes, m)
	if v == nil {
		c.AppendTo(&w.elements)
		return w.elements.Bytes
	}
	next := c.AppendFrom(0, 1, &w.elements)
	w.large = append(w.large, large{pt.db, bytes.Clone(pt.ks.keyOf(x.at)), t, v, m, next})
	return w.elements.Bytes
}

// Rest emits more elements of the large collections in the last piece, about limitBytes at a
// time, and holds no lock meanwhile. Call it until more is false, then call Next.
func (w *Walk) Rest(limitBytes int, emit func(db int, key []byte, t Type, elements []byte)) (more bool) {
	if len(w.large) == 0 {
		return false
	}
	l := &w.large[0]
	w.elements.Reset()
	l.next = l.view.AppendFrom(l.next, max(limitBytes, len(l.key)), &w.elements) // each call emits the key too
	emit(l.db, l.key, l.typ, w.elements.Bytes)
	if l.next == l.view.Size() {
		l.end()
		w.large = w.large[1:]
	}
	return true
}

// Close ends a walk early. A walk that has reached its end needs no Close.
func (w *Walk) Close() {
	w.store.walk.CompareAndSwap(w, nil)
	w.closeTakes()
	for i := range w.large {
		w.large[i].end()
	}
	w.large = nil
}

// lastLSN returns the LSN of the last record. It takes the log's lock, so this is never a
// record in the middle of a transaction. A snapshot could otherwise end there.
func (w *Walk) lastLSN() journal.LSN {
	l := w.store.log
	l.Lock()
	defer l.Unlock()
	return l.Last()
}

// open sets w.parts to the databases of sh that have keys.
func (w *Walk) open(sh *shard) {
	if w.names == nil {
		w.names = make([]int, len(sh.dbs))
		for db := range sh.dbs {
			w.names[sh.dbs[db].id] = db
		}
	}
	clear(w.parts)
	w.parts = w.parts[:0]
	for db := range sh.dbs {
		if ks := sh.dbs[db].ks.Load(); ks != nil && ks.keys.Load() > 0 {
			w.parts = append(w.parts, part{w.names[sh.dbs[db].id], ks})
		}
	}
}

// gather collects entries from w.at on until there are enough or the shard ends. It
// returns where it stopped.
func (w *Walk) gather(sh *shard, limitBytes int) Place {
	w.found, w.bytes = w.found[:0], 0
	end := min(sh.first+sh.slots, int(w.end>>32))
	slot, position := int(w.at>>32), uint64(uint32(w.at))
	for slot < end {
		i := slot - sh.first
		if position == 0 && i%groupSlots == 0 && w.emptyGroup(i/groupSlots) {
			slot = min(slot+groupSlots, end)
			continue
		}
		keys := w.keysIn(i)
		whole := keys <= wholeEntries && keys*w.entryBytes <= 2*limitBytes
		if keys > 0 && len(w.found) > 0 && (!whole || len(w.found)+keys > wholeEntries) {
			break
		}
		next, full := uint64(slotEnd), false
		if keys > 0 {
			next, full = w.gatherSlot(slot, i, position, keys, whole && position == 0, limitBytes)
		}
		if position = next; position == slotEnd {
			slot, position = slot+1, 0
		}
		if full {
			break
		}
	}
	if len(w.found) > 0 {
		w.entryBytes = w.bytes / len(w.found)
	}
	return placeAt(slot, position)
}

// gatherSlot collects entries of a slot from position on. It returns where it stopped,
// and whether the piece is full.
func (w *Walk) gatherSlot(slot, i int, position uint64, keys int, whole bool, limitBytes int) (next uint64, full bool) {
	if w.slot != slot {
		n := pieceEntries / 2
		if w.entryBytes > 0 {
			n = min(n, limitBytes/w.entryBytes+1)
		}
		w.slot, w.width = slot, max(slotEnd/uint64(keys), 1)*uint64(n)
	}
	to := uint64(slotEnd)
	if !whole {
		to = min(position+w.width, slotEnd)
	}
	n, before := len(w.found), w.bytes
	for pt := range w.parts {
		w.gatherRange(pt, i, position, to)
	}
	took := w.bytes - before
	switch {
	case w.bytes > 2*limitBytes:
		w.width = max(min(w.width, (to-position)/uint64(took/limitBytes+1)), 1)
		return w.cut(n, before, to, limitBytes), true
	case took <= limitBytes/4 && len(w.found)-n < pieceEntries/4:
		w.width = min(2*w.width, slotEnd)
	}
	return to, w.bytes >= limitBytes || len(w.found) >= pieceEntries
}

func (w *Walk) emptyGroup(group int) bool {
	for i := range w.parts {
		if w.parts[i].ks.groups[group].keys != 0 {
			return false
		}
	}
	return true
}

// keysIn returns how many entries all databases have in slot i of the shard.
func (w *Walk) keysIn(i int) int {
	n := 0
	for pt := range w.parts {
		n += int(w.parts[pt].ks.recs[i].keys)
	}
	return n
}

// gatherRange collects the entries of one database in slot i of the shard, from position
// from up to to.
func (w *Walk) gatherRange(pt, i int, from, to uint64) {
	ks := w.parts[pt].ks
	rec := &ks.recs[i]
	if rec.word == 0 {
		return
	}
	for from < to {
		leaf := ks.leaf(rec.word, uint32(from))
		start, end := leaf.bounds(uint32(from))
		if start == from && end <= to {
			for b := range leaf.buckets() {
				w.gatherBucket(pt, bucketAt(ks.arena.At(leaf.ref()), b), nil)
			}
		} else {
			w.gatherPart(pt, leaf, from, min(end, to))
		}
		from = end
	}
}

// gatherPart collects the entries of a leaf from position from up to to. They are in the
// home buckets of these positions and in the buckets after them.
func (w *Walk) gatherPart(pt int, leaf word, from, to uint64) {
	ks := w.parts[pt].ks
	segment, n := ks.arena.At(leaf.ref()), leaf.buckets()
	first, last := leaf.home(from<<32), leaf.home((to-1)<<32)
	in := func(hash uint64) bool { p := hash >> 32; return p >= from && p < to }
	for steps := range n {
		b := bucketAt(segment, (first+steps)%n)
		w.gatherBucket(pt, b, in)
		if first+steps >= last && *passed(b) == 0 {
			return
		}
	}
}

// gatherBucket collects the entries of bucket b. If in is not nil, it collects only those
// for which in returns true.
func (w *Walk) gatherBucket(pt int, b unsafe.Pointer, in func(hash uint64) bool) {
	ks := w.parts[pt].ks
	ks.preload(b)
	for c := range bucketCells {
		r := *refIn(b, c)
		if r == 0 {
			continue
		}
		e := ks.arena.At(r)
		if in != nil && !in(ks.hashOf(e)) {
			continue
		}
		size := w.sizeOf(ks, e)
		w.found = append(w.found, found{e, int32(pt), int32(size)})
		w.bytes += size
	}
}

// sizeOf returns about how many bytes the entry at e adds to a piece.
func (w *Walk) sizeOf(ks *keyspace, e unsafe.Pointer) (size int) {
	if isPacked(e) {
		_, keyBytes, _ := ks.packedKey(e)
		size = keyBytes + results.MaxRefBytes + entryExtra
	} else {
		size = min(len(ks.plainKey(e))+len(ks.valueIn(e))+entryExtra, 1<<30)
	}
	if isCollection(flagsOf(e)) {
		x := ks.parse(e)
		size += int(min(ks.outsideBytes(&x), ks.shard().largeBytes))
	}
	if w.Reads != nil {
		x := ks.parse(e)
		if ref, onDisk := x.ref(); onDisk && w.Reads(ref.File) {
			size += int(ref.ValueBytes)
		}
	}
	return size
}

// cut shortens a piece that is too large. Only the entries from number n on may be
// removed, and before is the size of the others. It returns the position where the piece
// ends now. This is to if all these entries have the same position.
func (w *Walk) cut(n, before int, to uint64, limitBytes int) uint64 {
	w.order = w.order[:0]
	for i := range w.found[n:] {
		f := &w.found[n+i]
		w.order = append(w.order, placed{position(w.parts[f.part].ks.hashOf(f.e)), f.size})
	}
	slices.SortFunc(w.order, func(a, b placed) int { return int(int64(a.position) - int64(b.position)) })
	sum := before
	for i, o := range w.order {
		enough := sum > 0 && (sum >= limitBytes || sum+int(o.size) > 2*limitBytes)
		if enough && (i == 0 || o.position != w.order[i-1].position) {
			w.keep(n, o.position)
			return uint64(o.position)
		}
		sum += int(o.size)
	}
	return to
}

// keep removes the entries from number n on whose position is not before end.
func (w *Walk) keep(n int, end uint32) {
	kept := w.found[:n]
	for _, f := range w.found[n:] {
		if position(w.parts[f.part].ks.hashOf(f.e)) < end {
			kept = append(kept, f)
		} else {
			w.bytes -= int(f.size)
		}
	}
	w.found = kept
}
