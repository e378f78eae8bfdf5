package shard

import "github.com/hapaxkv/hapax/internal/slotmap"

// SlotMap returns the State of Store.Ownership, or nil. It locks nothing, and the reply waits for no record: it is
// only for telling clients where to ask.
func (tx *Tx) SlotMap() *slotmap.State {
	if o := tx.store.Ownership(); o != nil {
		return o.State
	}
	return nil
}
