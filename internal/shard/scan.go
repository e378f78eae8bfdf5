package shard

import (
	"math"

	"github.com/hapaxkv/hapax/internal/shard/keyhash"
	"github.com/hapaxkv/hapax/internal/slotmap"
	"github.com/hapaxkv/hapax/internal/snapshot/results"
)

// A cursor consists of a slot (bits 32 to 45) and a position in the slot's hash order.
// The scan continues with the first key at this position or after it. A key's slot and
// position stay the same when the index grows or splits and when entries move. So a scan
// finds a key exactly once if the key exists all the time.

// SlotCursor returns the cursor with which a scan begins at the keys of a slot.
func SlotCursor(slot uint16) uint64 { return uint64(slot) << 32 }

// EndCursor is behind the last slot. A scan from there finds nothing, and ends.
const EndCursor = slotmap.Slots << 32

// A cluster cursor has ClusterCursor as its two highest bits. Its scan ends a call at the first hidden slot, where an
// ordinary one goes past it. So a client can go from group to group, and misses no slot that moves meanwhile.
// The hash order differs between processes. So within a slot, such a cursor also names the order in bits 46 to 61,
// and another process begins that slot again.
const (
	ClusterCursor = 1 << 62
	placeBits     = 1<<46 - 1
)

func orderBits() uint64 { return keyhash.Of(nil) >> 48 << 46 }

// runInCluster is run for a cluster cursor.
func (w *scan) runInCluster(cursor uint64) uint64 {
	from := cursor & placeBits
	if cursor&^placeBits != ClusterCursor|orderBits() {
		from = from >> 32 << 32
	}
	w.stopsAtHidden = true
	switch next := w.run(from); {
	case w.atHidden && next == from:
		return cursor
	case next == 0:
		return 0
	case uint32(next) == 0:
		return ClusterCursor | next
	default:
		return ClusterCursor | orderBits() | next
	}
}

// scanBucketsPerKey bounds the buckets that a call of Scan visits for every
// key it was asked for, when it finds fewer.
const scanBucketsPerKey = 10

// Scan visits about count entries from cursor on, calls emit for each live one, and
// returns the next cursor. Cursor 0 starts a scan, and a returned 0 ends it. Every key
// that exists during the whole scan is emitted at least once. Any cursor is safe.
//
// Scan takes the locks itself, one shard at a time, so no Lock call may come before.
// If Tx.Barred is set afterwards, the result is not complete. LockAll is the exception: under it, a whole scan in one Tx sees the state of one moment
// and emits every key once. Keys and values are borrowed only during the call of emit,
// which may use AgeMilli and Fence for its key.
func (tx *Tx) Scan(cursor uint64, count int, emit func(key []byte, v Value)) uint64 {
	w := scan{tx: tx, emit: emit, count: max(count, 1)}
	return w.run(cursor)
}

// run is one call of Scan, ScanRecords or ScanOpen.
func (w *scan) run(cursor uint64) uint64 {
	if cursor>>62 == ClusterCursor>>62 {
		return w.runInCluster(cursor)
	}
	tx, s := w.tx, w.tx.store
	slots := len(s.shards) << s.shift
	w.buckets = scanBucketsPerKey * min(w.count, 1<<40)
	slot, position := cursor>>32, uint32(cursor)
	if slot >= uint64(slots) {
		return 0
	}
	for at := int(slot); at < slots; {
		sh := s.shardOf(uint16(at))
		if tx.all {
			at, position = w.shard(sh, at, position)
		} else {
			if !tx.lockOne(sh) {
				return 0
			}
			at, position = w.shard(sh, at, position)
			tx.unlockOne()
		}
		if w.done() && at < slots {
			return SlotCursor(uint16(at)) | uint64(position)
		}
	}
	return 0
}

// scan is the state of one call of Scan.
type scan struct {
	tx             *Tx
	emit           func(key []byte, v Value)
	count, buckets int // still to visit

	wants   func(value []byte) bool    // only for ScanRecords and ScanOpen
	open    results.Kind               // only for ScanOpen
	peek    func(ks *keyspace, c cell) // only for PeekRecords, in place of emit
	started bool                       // it has visited a whole leaf

	sinceMilli int64 // only for PeekRecords

	stopsAtHidden, atHidden bool // only for a cluster cursor
}

func (w *scan) done() bool { return w.count <= 0 || w.buckets <= 0 || w.atHidden }

// shard continues in one shard, which is locked, until the shard ends or enough was
// visited. It returns where it stopped.
func (w *scan) shard(sh *shard, slot int, position uint32) (int, uint32) {
	end := sh.first + sh.slots
	if sh.hidden == nil {
		return w.slots(sh, slot, position, end)
	}
	for slot < end && !w.done() {
		if sh.hides(uint16(slot)) {
			if w.atHidden = w.stopsAtHidden; !w.atHidden {
				slot, position = slot+1, 0
			}
			continue
		}
		held := slot + 1
		for held < end && !sh.hides(uint16(held)) {
			held++
		}
		slot, position = w.slots(sh, slot, position, held)
	}
	return slot, position
}

// slots is shard for the slots before end.
func (w *scan) slots(sh *shard, slot int, position uint32, end int) (int, uint32) {
	d := &sh.dbs[w.tx.db]
	w.tx.observe(d.lsn)
	ks := d.ks.Load()
	if ks == nil {
		return end, 0
	}
	if w.open != results.None {
		next := w.openRecords(ks, placeAt(slot, uint64(position)), placeAt(end, 0))
		return int(next >> 32), uint32(next)
	}
	for slot < end && !w.done() {
		rec := &ks.recs[slot-ks.first]
		// The result depends on empty slots too (I5).
		w.tx.observe(rec.lsn)
		if rec.word == 0 || w.wants != nil && rec.expires == 0 {
			slot, position = slot+1, 0
			continue
		}
		next := w.step(ks, rec, uint16(slot), position)
		if w.tx.observe(rec.lsn); next == slotEnd {
			slot, position = slot+1, 0
		} else {
			position = uint32(next)
		}
	}
	return slot, position
}

// bucket visits the keys whose home is the bucket at position, from position on. They are
// in this bucket and in those after it. It returns the position of the next bucket.
func (w *scan) bucket(ks *keyspace, rec *slotRec, slot uint16, position uint32) uint64 {
	leaf := ks.leaf(rec.word, position)
	segment, n := ks.arena.At(leaf.ref()), leaf.buckets()
	home := leaf.home(uint64(position) << 32)
	removed := false
	for i, steps := home, 0; steps < n; steps++ {
		w.buckets--
		b := bucketAt(segment, i)
		ks.preload(b)
		for c := range bucketCells {
			if *tagAt(b, c) == 0 {
				continue
			}
			r := *refIn(b, c)
			e := ks.arena.At(r)
			hash := ks.hashOf(e)
			if hash>>32 < uint64(position) || leaf.home(hash) != home {
				continue
			}
			w.count--
			if w.selects(ks, e) && w.visit(ks, rec, slot, cell{segment, n, home, i, c, r, e}) {
				removed = true
			}
		}
		if *passed(b) == 0 {
			break
		}
		if i++; i == n {
			i = 0
		}
	}
	next := leaf.next(position)
	if removed {
		ks.shrinkIndex(rec, position)
	}
	return next
}

// visit emits a live entry or removes an expired one.
func (w *scan) visit(ks *keyspace, rec *slotRec, slot uint16, c cell) (removed bool) {
	if w.peek != nil {
		w.peek(ks, c)
		return false
	}
	if flagsOf(c.e)&flagFields != 0 {
		w.tx.at = c
		if w.tx.expire(ks, rec, slot, math.MaxInt) {
			return true
		}
		if w.tx.hides(ks) {
			return false
		}
		c.e = w.tx.at.e
	}
	var x entry
	key := ks.parseWithKey(c.e, &x, &w.tx.visitedKey)
	w.emit(key, x.asValue())
	return false
}
