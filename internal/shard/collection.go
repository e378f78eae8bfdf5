package shard

import (
	"github.com/hapaxkv/hapax/internal/shard/coll"
	"github.com/hapaxkv/hapax/internal/wal/op"
)

// Collection is a hash, set, sorted set, list or stream that a command reads. It is valid until the
// next write of its Tx, or End.
type Collection = coll.Collection

// What a Collection that is a stream returns.
type (
	StreamEntry    = coll.Entry
	StreamGroup    = coll.Group
	StreamConsumer = coll.Consumer
	StreamPending  = coll.Pending
)

// ReadCollection finds the collection of type t under k, for a command that reads. It counts
// a hit or a miss and updates the access clock. If the key does not exist, c is empty. If the
// key has another type, it returns ErrWrongType.
func (tx *Tx) ReadCollection(k *Key, t Type, c *Collection) error {
	err := tx.PeekCollection(k, t, c)
	if err == nil && !c.Exists() {
		tx.missed(k)
		return nil
	}
	c.Fetch()
	tx.Hits++
	tx.touch(tx.at.e)
	return err
}

// PeekCollection is ReadCollection for a command that writes: it neither counts nor updates
// the access clock.
func (tx *Tx) PeekCollection(k *Key, t Type, c *Collection) error {
	c.Clear(t)
	value, err := tx.locateCollection(k, t)
	if value != nil {
		c.Open(tx.ks.treesOf(value), t, value)
		if t == Hash && tx.keepsExpiredFields(tx.ks) {
			c.HideExpired(tx.now)
		}
	}
	return err
}

// locateCollection returns the value in the entry of k, or nil if there is no collection of type t.
func (tx *Tx) locateCollection(k *Key, t Type) (value []byte, err error) {
	behind, _ := tx.locateBehind(k)
	if behind == nil {
		return nil, nil
	}
	flags := flagsOf(tx.at.e)
	if flags&flagType != byte(t) {
		return nil, ErrWrongType
	}
	return tx.ks.valueAt(tx.at.e, behind), nil
}

// Elements returns an empty buffer for the elements that a command is going to write. Each
// call reuses the same buffer.
func (tx *Tx) Elements() *op.Elements {
	if tx.op.Code != 0 {
		tx.encode() // the record may borrow the buffer
	}
	if cap(tx.elements.Bytes) > keptElementsBytes {
		tx.elements.Bytes = nil
	}
	tx.elements.Reset()
	return &tx.elements
}

// keptElementsBytes limits the memory that a Tx keeps after a large command.
const keptElementsBytes = 64 << 10

// Add adds elements, at least one, to the hash, set or sorted set under k. It replaces elements
// with the same names, and returns how many names are new. If nothing changes, it writes no
// record. If the key does not exist, Add creates it. If the key has another type, it returns
// ErrWrongType. If the system refuses memory, it returns ErrNoMemory. After an error, nothing has
// changed.
func (tx *Tx) Add(k *Key, t Type, e *op.Elements) (added int, err error) {
	if tx.locate(k) {
		return tx.edit(k, &op.Op{Code: op.Add, Type: uint8(t), Value: e.Bytes}, *e)
	}
	if err := tx.Put(k, Value{Type: t, Bytes: e.Bytes}); err != nil {
		return 0, err
	}
	return tx.ks.editor().Len(), nil // the editor has just built the collection
}

// AddToStream is Add for stream s. The last lookup of tx must be the PeekCollection of k that has opened s.
// This saves XADD a second lookup.
func (tx *Tx) AddToStream(k *Key, s *Collection, e *op.Elements) error {
	if !s.Exists() || !tx.ks.appendInPlace(tx.ks.valueIn(tx.at.e), e) {
		_, err := tx.Add(k, Stream, e)
		return err
	}
	tx.record(op.Add).Value = e.Bytes
	tx.editedInPlace(k, Stream)
	return nil
}

// editedInPlace completes the newest record, which is about the collection that locate has found.
func (tx *Tx) editedInPlace(k *Key, t Type) {
	setClock(tx.at.e, tx.newClock(tx.at.e))
	tx.op.Type, tx.op.Key = uint8(t), k.Bytes
	tx.changed(tx.ks, tx.rec, k)
}

// Remove removes the elements with these names (op.Elements.Member) from a hash, set or sorted
// set, and returns how many there were. With the last element the key is removed. Errors are
// as for Add.
func (tx *Tx) Remove(k *Key, t Type, names *op.Elements) (removed int, err error) {
	if !tx.locate(k) {
		return 0, nil
	}
	return tx.edit(k, &op.Op{Code: op.Remove, Type: uint8(t), Value: names.Bytes}, *names)
}

// Cut removes n elements of a list or sorted set, beginning with the one at this rank. The
// caller has checked that they exist. With the last element the key is removed. Errors are as
// for Add.
func (tx *Tx) Cut(k *Key, t Type, rank, n int) error {
	if n == 0 || !tx.locate(k) {
		return nil
	}
	_, err := tx.edit(k, &op.Op{Code: op.Cut, Type: uint8(t), Offset: int64(rank), Count: int64(n)}, op.Elements{})
	return err
}

// Place inserts a value (op.Elements.Member) at this rank of a list, or replaces the value
// there. The caller has checked that the list is long enough. Errors are as for Add.
func (tx *Tx) Place(k *Key, rank int, replaces bool, e *op.Elements) error {
	if !tx.locate(k) {
		return nil
	}
	_, err := tx.edit(k, &op.Op{Code: op.Place, Type: uint8(List), Raw: replaces, Offset: int64(rank), Value: e.Bytes}, *e)
	return err
}

// edit changes the collection that locate has found.
func (tx *Tx) edit(k *Key, o *op.Op, e op.Elements) (n int, err error) {
	if flagsOf(tx.at.e)&flagType != o.Type {
		return 0, ErrWrongType
	}
	ks := tx.ks
	n, old, ok := ks.edit(k, &tx.at, o, e, tx.newClock(tx.at.e))
	if !ok {
		return 0, ErrNoMemory
	}
	if old != 0 {
		tx.discard(ks, old)
	}
	if tx.at.e == nil {
		ks.shrinkIndex(tx.rec, position(k.Hash))
	}
	if n > 0 || o.Code == op.Place || ks.editor().Replaced() {
		record := tx.record(o.Code)
		*record = *o
		record.DB, record.Key = tx.db, k.Bytes
		tx.changed(ks, tx.rec, k)
		if (o.Code == op.Remove || o.Code == op.Cut) && tx.heard(k.Slot) && !tx.locate(k) {
			tx.addChange(tx.db, k.Bytes, EventDel)
		}
	}
	return n, nil
}

// Replace stores a new collection under k, without a deadline, whatever the key had before.
// If a name appears twice, the last one counts. If e is empty, Replace only deletes the key.
func (tx *Tx) Replace(k *Key, t Type, e *op.Elements) error {
	if e.Count == 0 {
		tx.Delete(k)
		return nil
	}
	return tx.Put(k, Value{Type: t, Bytes: e.Bytes})
}

// Copy copies the value and deadline of from, which must exist, to key to in database db, and
// replaces what to had. Before that it calls room with the number of bytes that the value takes
// in the log. If room returns an error, Copy returns it and changes nothing.
func (tx *Tx) Copy(from *Key, db int, to *Key, room func(bytes int) error) error {
	tx.Event(EventCopyTo)
	if tx.isLarge(from) {
		return tx.take(from, db, to, true, room)
	}
	return tx.copy(from, db, to, room)
}

func (tx *Tx) copy(from *Key, db int, to *Key, room func(bytes int) error) error {
	v, _ := tx.Peek(from)
	if v.Type != String {
		var c Collection
		if err := tx.PeekCollection(from, v.Type, &c); err != nil {
			return err
		}
		e := tx.Elements()
		c.AppendTo(e)
		v.Bytes = e.Bytes
	}
	if err := room(len(v.Bytes)); err != nil {
		return err
	}
	here := tx.db
	tx.db = db
	err := tx.Put(to, v)
	tx.db = here
	return err
}

// Move is Copy, but also removes from. Recovery applies both changes or neither, so after a
// crash the value exists exactly once.
func (tx *Tx) Move(from *Key, db int, to *Key, room func(bytes int) error) error {
	gone, came := EventRenameFrom, EventRenameTo
	if db != tx.db {
		gone, came = EventMoveFrom, EventMoveTo
	}
	tx.Event(came)
	if tx.isLarge(from) {
		if err := tx.take(from, db, to, false, room); err != nil {
			return err
		}
		tx.Event(gone)
		tx.locate(from) // finds no key, but the slot
		tx.changed(tx.ks, tx.rec, from)
	} else {
		if err := tx.copy(from, db, to, room); err != nil {
			return err
		}
		tx.Event(gone)
		tx.Delete(from)
	}
	if n := len(tx.changes); n >= 2 { // clients learn first where the key left
		tx.changes[n-2], tx.changes[n-1] = tx.changes[n-1], tx.changes[n-2]
	}
	return nil
}
