package shard

import (
	"errors"
	"unsafe"

	"github.com/hapaxkv/hapax/internal/shard/arena"
	"github.com/hapaxkv/hapax/internal/shard/coll"
	"github.com/hapaxkv/hapax/internal/wal/op"
)

// The entry of a small collection holds all elements. The entry of a larger one holds the root
// of a tree, whose blocks are in the same arenas as the entries (package tree).

// errElements is returned for a value that does not encode elements of its type.
var errElements = errors.New("the value does not have the elements of its type")

func isCollection(flags byte) bool {
	t := flags & flagType
	return t != byte(String) && t < typeRecord
}

// roomFor returns the size of the largest value that fits into an entry with this key.
func roomFor(k *Key) int {
	const most = arena.MaxBlockBytes - entryHead - 16 - 2 // with the longest deadlines
	if n := len(k.Bytes); n <= maxKeyBytes {
		return most - uvarintBytes(n) - n
	}
	return most - 5 - 8 - handleBytes
}

// build makes a collection of elements and returns what its entry has to hold.
func (ks *keyspace) build(k *Key, t Type, elements []byte) (value []byte, err error) {
	e, ok := coll.Decode(t, elements)
	if !ok {
		return nil, errElements
	}
	ed := ks.editor()
	if !ed.Begin(&ks.trees, t, nil, roomFor(k), e, e.Count) {
		return nil, ErrNoMemory
	}
	ed.Add(e.Bytes)
	value = ks.valueOf(ed)
	if ed.OutsideBytes() >= ks.shard().ownBytes {
		value, _ = ks.settle(ed, k, 0, value)
	}
	return value, nil
}

func (ks *keyspace) valueOf(ed *coll.Editor) []byte {
	value := ed.Value()
	if value != nil && value[0] == 0 {
		ks.hasTrees = true
	}
	return value
}

// editor returns the editor of the shard, which is locked.
func (ks *keyspace) editor() *coll.Editor {
	sh := ks.shard()
	if sh.editor == nil {
		sh.editor = new(coll.Editor)
	}
	return sh.editor
}

// openElements opens the collection in entry x.
func (ks *keyspace) openElements(x *entry, c *coll.Collection) {
	c.Open(ks.treesOf(x.value), Type(x.flags&flagType), x.value)
}

// outsideBytes returns how much memory the collection in entry x takes outside of it.
func (ks *keyspace) outsideBytes(x *entry) int64 {
	var c coll.Collection
	ks.openElements(x, &c)
	return c.OutsideBytes()
}

// freeElements frees what a collection takes outside of its entry.
func (ks *keyspace) freeElements(t Type, value []byte) {
	if number := coll.SpaceOf(value); number != 0 {
		ks.dropOwn(number)
		return
	}
	var c coll.Collection
	c.Open(&ks.trees, t, value)
	c.Free()
	ks.sweepLater()
}

// fits tells whether a value of n bytes can replace value in the block of the entry at c. The block may be a
// sixteenth too large, so that a queue does not move with each push and pop.
func (ks *keyspace) fits(c *cell, value []byte, n int) bool {
	head := int(uintptr(unsafe.Pointer(&value[0])) - uintptr(c.e))
	need, have := entryUnits(head+n), ks.arena.Units(c.r)
	return uvarintBytes(n) == uvarintBytes(len(value)) && need <= have && have <= need+need/16
}

// firstDeadline returns when the first field of a hash expires after a change by a record with this
// code, or an earlier time. x is its entry before the change.
func firstDeadline(x entry, ed *coll.Editor, code op.Code) int64 {
	if code == op.Tick {
		return ed.FirstDeadline()
	}
	return earlier(x.fieldDeadline(), ed.AddedDeadline())
}

// valueIn returns the value of an entry.
func (ks *keyspace) valueIn(e unsafe.Pointer) []byte {
	return ks.valueAt(e, ks.keyEnd(e))
}

// appendInPlace tries the short way to add to the stream whose entry holds value.
func (ks *keyspace) appendInPlace(value []byte, e *op.Elements) bool {
	return e.Count == 1 && ks.editor().AppendInPlace(ks.treesOf(value), value, e.Bytes)
}

// edit changes the collection at c as record o says. e are the decoded elements or names of o. A Tick
// removes the fields that have expired at its deadline. edit returns how many elements were added or
// removed, and the entry that was replaced or removed, or 0. If it has removed the entry, c.e is nil,
// and the caller has to call shrinkIndex. If the system refuses memory, ok is false and nothing has
// changed.
func (ks *keyspace) edit(k *Key, c *cell, o *op.Op, e op.Elements, clock uint32) (n int, old arena.Ref, ok bool) {
	x := ks.parse(c.e)
	t := Type(x.flags & flagType)
	ed, added := ks.editor(), e
	if t == Stream && o.Code == op.Add && ks.appendInPlace(x.value, &e) {
		setClock(c.e, clock)
		return 1, 0, true
	}
	switch o.Code {
	case op.Remove: // e are names
		added = op.Elements{}
	case op.FieldDeadline:
		added.Bytes = nil
	}
	touched := e.Count + int(o.Count)
	if t == Stream && o.Code == op.Remove {
		touched = coll.TouchedByRemove(e.Bytes)
	}
	number := coll.SpaceOf(x.value)
	if number != 0 && !ks.arena.Reserve(1) || // for a new entry, if the elements move back
		!ed.Begin(&ks.memoryAt(number).trees, t, x.value, roomFor(k), added, touched) {
		return 0, 0, false
	}
	outside := ed.OutsideBytes()
	before := ed.Len()
	switch {
	case o.Code == op.Remove:
		ed.Remove(e.Bytes)
	case o.Code == op.FieldDeadline:
		ed.SetDeadline(e.Bytes, o.DeadlineMilli)
	case o.Code == op.Tick:
		ed.Expire(o.DeadlineMilli)
	case o.Code == op.Cut:
		ed.Cut(int(o.Offset), int(o.Count))
	case o.Code == op.Place && o.Raw:
		ed.Set(int(o.Offset), e.Bytes)
	case o.Code == op.Place:
		ed.Insert(int(o.Offset), e.Bytes)
	case t == List:
		ed.Push(e.Bytes, o.Raw)
	default:
		ed.Add(e.Bytes)
	}
	n = max(ed.Len()-before, before-ed.Len())
	expires, fieldMilli := x.flags&flagFields == flagFields, int64(0)
	if expires || ed.AddedDeadline() != 0 {
		fieldMilli = firstDeadline(x, ed, o.Code)
	}
	value, left := ks.valueOf(ed), 0
	now := ed.OutsideBytes()
	if number != 0 || now >= ks.shard().ownBytes {
		value, left = ks.settle(ed, k, number, value)
		now = ed.OutsideBytes()
	}
	switch {
	case value == nil:
		old = ks.remove(k.Slot, c)
		c.e = nil
	case (fieldMilli != 0) == expires && ks.fits(c, x.value, len(value)):
		ks.resized(c.e, now-outside)
		if fieldMilli != 0 {
			writeDeadline(x.deadlineAt, x.deadline(), fieldMilli)
		}
		at := unsafe.Pointer(&x.value[0])
		putUvarint(unsafe.Add(at, -uvarintBytes(len(value))), len(value))
		copy(unsafe.Slice((*byte)(at), len(value)), value)
		setClock(c.e, clock)
		ks.dropOwn(left)
		return n, 0, true
	default:
		key, _ := ks.bigHandles(c.e)
		d := draft{key: k, typ: t, deadlineMilli: x.deadline(), fieldMilli: fieldMilli, clock: clock, valueBytes: len(value), keyBlock: key}
		r, p, _ := ks.newEntry(&d) // Begin has reserved the memory
		copy(unsafe.Slice((*byte)(p), len(value)), value)
		old = ks.swap(k.Slot, c, r)
		if key != 0 {
			disownKey(ks.arena.At(old))
		}
	}
	disown(ks.arena.At(old))
	ks.dropOwn(left)
	return n, old, true
}
