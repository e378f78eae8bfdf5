package shard

import (
	"fmt"

	"github.com/hapaxkv/hapax/internal/shard/arena"
	"github.com/hapaxkv/hapax/internal/shard/coll"
	"github.com/hapaxkv/hapax/internal/wal/journal"
	"github.com/hapaxkv/hapax/internal/wal/op"
)

// ApplyError is returned for a record that does not fit the records before it. LSN is 0
// for an entry of a snapshot.
type ApplyError struct {
	LSN  journal.LSN
	Code op.Code
	Why  string
}

func (e *ApplyError) Error() string {
	if e.LSN == 0 {
		return "an entry of the snapshot cannot be loaded: " + e.Why
	}
	return fmt.Sprintf("record %d (opcode %d) cannot be applied: %s", e.LSN, e.Code, e.Why)
}

// Apply applies one recovered record. It reads no clock and no random numbers (I2), and
// applies records of expired keys like all others.
func (s *Store) Apply(lsn journal.LSN, o *op.Op) error {
	if o.Code.OfKey() {
		k := MakeKey(o.Key)
		sh := s.shardOf(k.Slot)
		sh.mu.Lock()
		defer sh.mu.Unlock()
		return s.applyToKey(sh, &k, lsn, o)
	}
	if !o.Code.Silent() {
		for i := range s.shards {
			s.shards[i].mu.Lock()
			defer s.shards[i].mu.Unlock()
		}
	}
	return s.applyToAll(lsn, o)
}

// applyToKey applies a record about key k of sh, which is locked.
func (s *Store) applyToKey(sh *shard, k *Key, lsn journal.LSN, o *op.Op) error {
	if o.DB >= s.databases {
		return &ApplyError{lsn, o.Code, s.tooFew(o.DB)}
	}
	ks := s.keyspace(sh, o.DB)
	rec := ks.rec(k.Slot)
	why, err := ks.apply(k, rec, o)
	if err != nil {
		return fmt.Errorf("record %d: %w", lsn, err)
	}
	if why != "" {
		return &ApplyError{lsn, o.Code, why}
	}
	ks.stamp(rec, lsn)
	sh.raiseFence(o.Fence)
	return nil
}

// applyToAll applies a record that is not about a key. If it changes something, all shards are
// locked.
func (s *Store) applyToAll(lsn journal.LSN, o *op.Op) error {
	if o.DB >= s.databases || o.DB2 >= s.databases {
		return &ApplyError{lsn, o.Code, s.tooFew(max(o.DB, o.DB2))}
	}
	switch {
	case o.Code.Silent():
	case o.Code == op.Library && string(o.Key) == purgeMark:
		s.purges.Add(1)
	case o.Code == op.Library:
		s.libraries.apply(lsn, o)
	case o.Code == op.Slots:
		return s.applySlots(lsn, o)
	case o.Code == op.Take:
		return s.applyTake(lsn, o)
	case o.Code == op.FlushDB, o.Code == op.FlushAll, o.Code == op.SwapDB:
		for i := range s.shards {
			s.shards[i].apply(lsn, o)
		}
	default:
		return &ApplyError{lsn, o.Code, "the opcode is unknown"}
	}
	return nil
}

// tooFew returns the reason why a record of database db is refused.
func (s *Store) tooFew(db int) string {
	return fmt.Sprintf("it needs database %d, but databases is set to %d: start with databases %d or more", db, s.databases, db+1)
}

// apply applies a record about a whole database. The shard is locked.
func (sh *shard) apply(lsn journal.LSN, o *op.Op) {
	switch o.Code {
	case op.FlushDB:
		sh.flush(o.DB)
		sh.dbs[o.DB].lsn = lsn
	case op.FlushAll:
		for db := range sh.dbs {
			sh.flush(db)
			sh.dbs[db].lsn = lsn
		}
	case op.SwapDB:
		sh.swap(o.DB, o.DB2)
		sh.dbs[o.DB].lsn = lsn
		sh.dbs[o.DB2].lsn = lsn
	}
}

// apply applies a record about key k. If the record does not fit, why says so.
func (ks *keyspace) apply(k *Key, rec *slotRec, o *op.Op) (why string, err error) {
	var c cell
	found := rec.word != 0 && ks.find(ks.leaf(rec.word, position(k.Hash)), k, &c) != nil
	if o.Code == op.Put || o.Code == op.IdempotencyPut || o.Code == op.DedupPut {
		return ks.applyPut(k, rec, o, &c, found)
	}
	if !found {
		return "its key does not exist", nil
	}
	if o.Code == op.Splice || o.Code == op.SetDeadline && o.DeadlineMilli == 0 {
		if err := ks.bringBack(k, &c, nil); err != nil {
			if givesUp := ks.shard().givesUp; givesUp != nil && givesUp(k.Bytes, err) {
				err = ks.applyLost(k, &c, o)
			}
			return "", err
		}
	}
	old := arena.Ref(0)
	switch o.Code {
	case op.Add, op.Remove, op.Cut, op.Place, op.FieldDeadline:
		return ks.applyEdit(k, rec, o, &c)
	case op.Delete:
		old = ks.remove(k.Slot, &c)
		defer ks.shrinkIndex(rec, position(k.Hash))
	case op.SetDeadline:
		r, ok := ks.prepareDeadline(k, &c, o.DeadlineMilli)
		if !ok {
			return "", ErrNoMemory
		}
		old = ks.setDeadline(k.Slot, &c, o.DeadlineMilli, r)
	case op.Splice:
		if isCollection(flagsOf(c.e)) {
			return "its key holds a collection", nil
		}
		if o.Offset > maxValueBytes || int64(len(o.Value)) > maxValueBytes-o.Offset {
			return "it makes the value longer than the maximum", nil
		}
		splicing, ok := ks.prepareSplice(k, &c, int(o.Offset), len(o.Value), 0)
		if !ok {
			return "", ErrNoMemory
		}
		old = ks.splice(k.Slot, &c, &splicing, o.Value)
	}
	if old != 0 {
		ks.freeEntry(old)
	}
	return "", nil
}

// applyEdit applies a record about the collection at c.
func (ks *keyspace) applyEdit(k *Key, rec *slotRec, o *op.Op, c *cell) (why string, err error) {
	x := ks.parse(c.e)
	if x.flags&flagType != o.Type {
		return "its key holds another type", nil
	}
	var all Collection
	ks.openElements(&x, &all)
	e, ok := op.Elements{}, true
	switch n, t := int64(all.Len()), Type(o.Type); o.Code {
	case op.Cut:
		if o.Offset > n || o.Count > n-o.Offset || t != List && t != SortedSet && t != Stream {
			return "there are not so many elements", nil
		}
	case op.Place:
		if o.Offset > n || o.Raw && o.Offset == n || t != List {
			return "there are not so many elements", nil
		}
	}
	switch o.Code {
	case op.Remove, op.FieldDeadline:
		e, ok = coll.DecodeNames(Type(o.Type), o.Value)
	case op.Add, op.Place:
		e, ok = coll.Decode(Type(o.Type), o.Value)
	}
	if !ok || o.Code == op.Place && e.Count != 1 {
		return errElements.Error(), nil
	}
	_, old, ok := ks.edit(k, c, o, e, 0)
	if !ok {
		return "", ErrNoMemory
	}
	if old != 0 {
		ks.freeEntry(old)
	}
	if c.e == nil {
		ks.shrinkIndex(rec, position(k.Hash))
	}
	return "", nil
}

// maxValueBytes is the limit that an entry's length field and a 64-bit address space set.
// Redis has a limit of 512 MB by default.
const maxValueBytes = 1<<35 - 1

func (ks *keyspace) applyPut(k *Key, rec *slotRec, o *op.Op, c *cell, found bool) (why string, err error) {
	if Type(o.Type) > Stream {
		return fmt.Sprintf("its type %d is unknown", o.Type), nil
	}
	d := draft{key: k, typ: Type(o.Type), raw: o.Raw, deadlineMilli: o.DeadlineMilli, nowMilli: o.TMilli}
	r, _, err := ks.store(&d, o.Value, nil)
	if err == errElements {
		return err.Error(), nil
	}
	if err != nil {
		return "", err
	}
	if found {
		ks.freeEntry(ks.swap(k.Slot, c, r))
		return "", nil
	}
	leaf, ok := ks.makeRoom(rec, k.Hash)
	if !ok {
		ks.freeEntry(r)
		return "", ErrNoMemory
	}
	ks.insert(k, leaf, r)
	return "", nil
}
