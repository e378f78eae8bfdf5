package shard

import (
	"iter"

	"github.com/hapaxkv/hapax/internal/shard/arena"
)

// These iterators visit a whole slot or keyspace under one holding of the lock, so only a load may use them.

// usedSlots yields the slots that have keys.
func (ks *keyspace) usedSlots() iter.Seq[*slotRec] {
	return func(yield func(*slotRec) bool) {
		for g := range ks.groups {
			if ks.groups[g].keys == 0 {
				continue
			}
			for i := g * groupSlots; i < min((g+1)*groupSlots, len(ks.recs)); i++ {
				if ks.recs[i].keys > 0 && !yield(&ks.recs[i]) {
					return
				}
			}
		}
	}
}

// leavesOf yields the leaves below w, which may be 0, in hash order.
func (ks *keyspace) leavesOf(w word) iter.Seq[word] {
	return func(yield func(word) bool) {
		for at := uint64(0); w != 0 && at < slotEnd; {
			leaf := ks.leaf(w, uint32(at))
			if !yield(leaf) {
				return
			}
			_, at = leaf.bounds(uint32(at))
		}
	}
}

// entriesOf yields the entries below w, in the hash order of their buckets. The caller may swap the entry that it got,
// but must not add or remove one.
func (ks *keyspace) entriesOf(w word) iter.Seq[arena.Ref] {
	return func(yield func(arena.Ref) bool) {
		for leaf := range ks.leavesOf(w) {
			for i := range leaf.buckets() {
				b := bucketAt(ks.arena.At(leaf.ref()), i)
				ks.preload(b)
				for c := range bucketCells {
					if r := *refIn(b, c); r != 0 && !yield(r) {
						return
					}
				}
			}
		}
	}
}
