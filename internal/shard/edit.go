package shard

import (
	"unsafe"

	"github.com/hapaxkv/hapax/internal/shard/arena"
)

// splicing is a Splice that has its memory but is not applied yet.
type splicing struct {
	offset int
	length int            // of the new value
	r      arena.Ref      // the new entry, or 0 if the present entry stays
	value  unsafe.Pointer // where the bytes of the new value are or will be
	copied bool           // value is new memory, so the old value must be copied to it
	zeroed bool           // all bytes behind the old value are zero
}

// spliceSlack: a big value that outgrows its block gets a new one with a quarter more
// room than it needs. So building a value of n bytes with many small APPENDs costs a
// multiple of n, not of n squared.
const spliceSlack = 4

// farGapBytes: if a value grows with a gap of at least this many zeros, it gets its own
// mapping. New mappings are zero. So the gap takes no time under the lock, and no memory
// until something is written there.
const farGapBytes = 1 << 20

// prepareSplice allocates what a splice of n bytes at offset needs. It returns false when
// there is no memory.
//
// A value inside its entry is replaced. A big value is edited in place if its block has
// room and is not lent. This is safe: the shard's lock keeps readers out, and Splice ends
// what its own Tx has borrowed. Without this, each SETRANGE would copy megabytes to
// change one byte.
func (ks *keyspace) prepareSplice(k *Key, c *cell, offset, n int, clock uint32) (s splicing, ok bool) {
	x := ks.parse(c.e)
	if x.onDisk() {
		panic("shard: a splice of a record that was not brought back") // (I15)
	}
	typ, wasRaw := typeOf(x.flags)
	s.offset, s.length = offset, max(len(x.value), offset+n)
	d := draft{
		key: k, typ: typ, raw: true, deadlineMilli: x.deadline(),
		clock: clock, valueBytes: s.length,
	}
	_, big := ks.bigHandles(c.e)
	if big == 0 || ks.big.Capacity(big) < s.length || ks.big.Pinned(big) {
		s.copied = true
		if _, flags := d.layout(); flags&flagBigValue != 0 {
			if d.value, ok = ks.spliceBlock(s.length, offset-len(x.value)); !ok {
				return s, false
			}
			s.zeroed = ks.big.IsSolo(d.value)
		}
	} else if s.value, s.zeroed = ks.big.Payload(big), ks.big.IsSolo(big); wasRaw && s.length == len(x.value) {
		return s, true
	} else {
		d.value = big
	}
	r, p, ok := ks.newEntry(&d)
	if !ok {
		if s.copied {
			ks.releaseBig(d.value)
		}
		return s, false
	}
	s.r, s.value = r, p
	return s, true
}

// spliceBlock allocates a block for a value that grew to n bytes. Behind the old value
// there begins a gap of gapBytes zeros.
func (ks *keyspace) spliceBlock(n, gapBytes int) (arena.Handle, bool) {
	if gapBytes >= farGapBytes {
		if h, ok := ks.big.AllocSolo(ks.big.BlockBytes(n + n/spliceSlack)); ok {
			return h, true
		}
	}
	if h, ok := ks.big.Alloc(n + n/spliceSlack); ok {
		return h, true
	}
	return ks.big.Alloc(n)
}

// splice applies s. It returns the entry that was replaced, or 0.
func (ks *keyspace) splice(slot uint16, c *cell, s *splicing, b []byte) (old arena.Ref) {
	x := ks.parse(c.e)
	value := unsafe.Slice((*byte)(s.value), s.length)
	if s.copied {
		copy(value, x.value)
	}
	if s.offset > len(x.value) && !s.zeroed {
		clear(value[len(x.value):s.offset])
	}
	copy(value[s.offset:], b)
	if s.r == 0 {
		return 0
	}
	old = ks.swap(slot, c, s.r)
	if !s.copied {
		disown(ks.arena.At(old))
	}
	return old
}

// prepareDeadline allocates a new entry if the new deadline has another length than the
// old one, or the entry is packed. It returns 0 if the deadline can be written in place.
func (ks *keyspace) prepareDeadline(k *Key, c *cell, milli int64) (arena.Ref, bool) {
	x := ks.parse(c.e)
	if x.flags&flagFields == deadlineFlag(milli, 0) && !isPacked(c.e) {
		return 0, true
	}
	if ref, onDisk := x.ref(); onDisk {
		r, err := ks.newRef(k, &ref, milli, clockOf(c.e))
		return r, err == nil
	}
	_, big := ks.bigHandles(c.e)
	typ, raw := typeOf(x.flags)
	d := draft{
		key: k, typ: typ, raw: raw, deadlineMilli: milli, fieldMilli: x.fieldDeadline(),
		record: typ == String && isRecord(x.value, milli), clock: clockOf(c.e), valueBytes: len(x.value), value: big,
	}
	r, p, ok := ks.newEntry(&d)
	if ok && big == 0 {
		copy(unsafe.Slice((*byte)(p), len(x.value)), x.value)
	}
	return r, ok
}

// setDeadline applies what prepareDeadline prepared. It returns the entry that was
// replaced, or 0.
func (ks *keyspace) setDeadline(slot uint16, c *cell, milli int64, r arena.Ref) (old arena.Ref) {
	if r == 0 {
		x := ks.parse(c.e)
		if mayBeOpen(c.e) {
			ks.trackOpen(slot, c.e, -1)
			defer ks.trackOpen(slot, c.e, 1)
		}
		writeDeadline(x.deadlineAt, milli, 0)
		return 0
	}
	old = ks.swap(slot, c, r)
	disown(ks.arena.At(old))
	return old
}
