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

	text   []byte
	hidden slotmap.Set
}

// Ownership returns nil unless the group has ever been one of several. It is safe from any goroutine.
func (s *Store) Ownership() *Ownership { return s.ownership.Load() }

// Holds tells whether the group's log says that it owns the slot (I16).
func (o *Ownership) Holds(slot uint16) bool { return !o.hidden.Has(slot) }

// Imports tells whether the slot is on its way to this group.
func (o *Ownership) Imports(slot uint16) bool {
	return o.State.Import != nil && o.State.Import.Slots.Has(int(slot))
}

func (o *Ownership) record() *op.Op {
	if o == nil {
		return nil
	}
	return &op.Op{Code: op.Slots, Value: o.text}
}

func newOwnership(state *slotmap.State, text []byte) *Ownership {
	o := &Ownership{State: state, text: text}
	o.hidden.Add(state.Runs.Where(func(r slotmap.Run) bool { return !r.Held })...)
	return o
}

// applySlots applies an op.Slots. All shards are locked.
func (s *Store) applySlots(lsn journal.LSN, record *op.Op) error {
	state, err := slotmap.Decode(record.Value)
	if err != nil {
		return &ApplyError{lsn, record.Code, err.Error()}
	}
	o := newOwnership(state, append([]byte(nil), record.Value...))
	o.LSN = lsn
	s.setOwnership(o)
	for i := range s.shards {
		s.shards[i].raiseFence(record.Fence)
	}
	return nil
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
