package shard

import (
	"github.com/hapaxkv/hapax/internal/slotmap"
	"github.com/hapaxkv/hapax/internal/wal/journal"
	"github.com/hapaxkv/hapax/internal/wal/op"
)

// Ownership is the group's map of slots, as the last op.Slots has it. It never changes. Replacing it needs the locks of
// all shards, so it stays the same while a transaction has one.
//
// The slots that the group does not hold are hidden: their keys are in no scan, count or event, and are not evicted.
// In slots that it imports nothing expires either, because records of the source may still refer to these keys.
type Ownership struct {
	State *slotmap.State
	LSN   journal.LSN // of its record. 0 if that is a part of a snapshot

	// Doubted: the group serves no slot, whatever it holds. It was restored, replaced or forgotten.
	Doubted bool

	text   []byte
	hidden slotmap.Set
}

// Ownership returns nil if the group has no map of slots. It is safe from any goroutine.
func (s *Store) Ownership() *Ownership { return s.ownership.Load() }

// Ownership is that of the store.
func (tx *Tx) Ownership() *Ownership { return tx.store.Ownership() }

// Holds tells whether the group's log says that it owns the slot (I16).
func (o *Ownership) Holds(slot uint16) bool { return !o.hidden.Has(slot) }

// Imports tells whether the slot is on its way to this group.
func (o *Ownership) Imports(slot uint16) bool {
	return o.State.Import != nil && o.State.Import.Slots.Has(int(slot))
}

// AwaitsVerdict tells whether the group has all keys of an import, and its source answers. o may be nil.
func (o *Ownership) AwaitsVerdict() bool {
	return o != nil && o.State.Import != nil && o.State.Import.Ready && !o.State.Group(o.State.Import.ID.From).Silent
}

// Text returns State as it is in the log. Nobody may change it.
func (o *Ownership) Text() []byte { return o.text }

func (o *Ownership) record() *op.Op {
	if o == nil {
		return nil
	}
	return &op.Op{Code: op.Slots, Value: o.text}
}

func newOwnership(state *slotmap.State, text []byte) *Ownership {
	o := &Ownership{State: state, text: text, Doubted: state.Restored || state.Replaced || state.Group(state.Self).Gone}
	o.hidden.Add(state.Runs.Where(func(r slotmap.Run) bool { return !r.Held })...)
	return o
}

// PutSlots logs state in place of the map, and raises the fences of all shards to fence. event is for the audit file, and
// gets a line if tx has a witness. The caller holds LockAll, and never changes state again.
func (tx *Tx) PutSlots(state *slotmap.State, fence int64, event string) {
	s, o := tx.store, newOwnership(state, state.Encode())
	record := tx.recordOfDatabases(op.Slots)
	record.Key, record.Value, record.Fence = []byte(event), o.text, fence
	tx.depend = append(tx.depend, &o.LSN)
	tx.appendAll() // first, because others read o without a lock
	before := s.Ownership()
	s.takeOwnership(o, fence)
	tx.reportSlots(before)
}

// reportSlots tells the listener that the map is no longer before.
func (tx *Tx) reportSlots(before *Ownership) {
	event, now := EventSlots, tx.store.Ownership()
	for i, hidden := range &now.hidden {
		if before == nil && hidden != 0 || before != nil && hidden&^before.hidden[i] != 0 {
			event = EventSlotsLost
		}
	}
	tx.changes = append(tx.changes, Change{Event: event})
}

// applySlots applies an op.Slots. All shards are locked.
func (s *Store) applySlots(lsn journal.LSN, record *op.Op) error {
	state, err := slotmap.Decode(record.Value)
	if err != nil {
		return &ApplyError{lsn, record.Code, err.Error()}
	}
	o := newOwnership(state, append([]byte(nil), record.Value...))
	o.LSN = lsn
	s.takeOwnership(o, record.Fence)
	return nil
}

func (s *Store) takeOwnership(o *Ownership, fence int64) {
	s.setOwnership(o)
	for i := range s.shards {
		s.shards[i].raiseFence(fence)
	}
}

// setOwnership needs the locks of all shards. o may be nil.
func (s *Store) setOwnership(o *Ownership) {
	before := s.ownership.Swap(o)
	for i := range s.shards {
		sh := &s.shards[i]
		if sh.hidden = nil; o != nil {
			sh.hidden = &o.hidden
		}
		if before != nil && o != nil && before.hidden == o.hidden {
			continue
		}
		for db := range sh.dbs {
			if ks := sh.dbs[db].ks.Load(); ks != nil {
				ks.countHidden()
			}
		}
	}
}

func (sh *shard) hides(slot uint16) bool { return sh.hidden != nil && sh.hidden.Has(slot) }

func (ks *keyspace) countHidden() {
	var keys, expires int64
	for i := range ks.recs {
		if ks.shard().hides(uint16(ks.first + i)) {
			keys, expires = keys+int64(ks.recs[i].keys), expires+int64(ks.recs[i].expires)
		}
	}
	ks.hiddenKeys.Store(keys)
	ks.hiddenExpires.Store(expires)
}

// Serves tells whether a command may use this slot, if the group is not in doubt. The caller has locked it.
func (tx *Tx) Serves(slot uint16) bool {
	return !tx.store.shardOf(slot).hides(slot) && !tx.store.Freezes(slot)
}

// Load is what some slots have. The bytes are estimates, from the averages of their shards. They are those of
// unpacked entries, because a move sends whole keys, and its target may pack fewer of them.
type Load struct {
	Keys        int64
	MemoryBytes int64 // without the records that are in memory only until they move to disk
	SizeBytes   int64 // with all records
}

// LoadOf returns what the first slots of r have, and the last of these. It takes as many as stay within limitBytes, and one
// at least. The caller holds LockAll.
func (tx *Tx) LoadOf(r slotmap.Range, limitBytes int64) (l Load, last int) {
	for slot := r.First; slot <= r.Last; slot++ {
		ks := tx.store.shardOf(uint16(slot)).dbs[0].ks.Load()
		if ks == nil || ks.rec(uint16(slot)).keys == 0 {
			continue
		}
		keys := int64(ks.rec(uint16(slot)).keys)
		share := float64(keys) / float64(ks.keys.Load())
		entryBytes := ks.entryTotal + ks.disk.savedBytes.Load()
		sizeBytes := int64(share * float64(entryBytes+ks.disk.valueBytes.Load()))
		if l.Keys > 0 && l.SizeBytes+sizeBytes > limitBytes {
			return l, slot - 1
		}
		memoryBytes := entryBytes + ks.indexTotal - int64(len(ks.recs)*slotRecBytes)
		if ks.shard().queue.leastBytes > 0 {
			memoryBytes -= ks.disk.movableBytes.Load()
		}
		l = Load{l.Keys + keys, l.MemoryBytes + int64(share*float64(memoryBytes)), l.SizeBytes + sizeBytes}
	}
	return l, r.Last
}

// HasKeys tells whether clients of a Redis Cluster can see any key. It is safe from any goroutine.
func (s *Store) HasKeys() bool { return s.DBStats(0).Keys > 0 }

// HiddenKeys returns how many keys are in hidden slots. It is safe from any goroutine.
func (s *Store) HiddenKeys() (keys int64) {
	for i := range s.shards {
		if ks := s.shards[i].dbs[0].ks.Load(); ks != nil {
			keys += ks.hiddenKeys.Load()
		}
	}
	return keys
}
