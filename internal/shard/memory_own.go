package shard

import (
	"bytes"
	"slices"

	"github.com/hapaxkv/hapax/internal/shard/coll"
	"github.com/hapaxkv/hapax/internal/shard/tree"
)

// From 1.5 MiB on, a collection has memory of its own. Then it takes constant time to delete the
// collection or to give it to another key (see take.go), however many elements there are. The value in
// the key's entry holds the number of this memory in its keyspace.

// ownMemory is the memory of one collection.
type ownMemory struct {
	memory
	key Key // of the collection, for compaction
}

// limits are the sizes that Options.Tiny makes smaller.
type limits struct {
	// From largeBytes on, a snapshot reads a collection from a view, and a Take gives it to another key.
	// To copy so much under the shard's lock would take over 0.1 ms.
	largeBytes int64
	// From ownBytes on, a collection has memory of its own. When it shrinks to half of this, it moves back.
	// The move copies it under the shard's lock, which takes over 1 ms for each MiB, mostly to get new pages.
	// A lower limit wastes more memory in half empty slabs: a hash of 1 MiB would take 6% more.
	ownBytes int64
	// prefixRepeats is how often a prefix must repeat until packed keys store a number for it.
	prefixRepeats uint8
}

var (
	usualLimits = limits{largeBytes: 64 << 10, ownBytes: 1536 << 10, prefixRepeats: 32}
	// tinyLimits let tests meet everything that is special about large collections and packed keys.
	tinyLimits = limits{largeBytes: 100, ownBytes: 2000, prefixRepeats: 2}
)

// addOwn makes memory for the collection of k. It returns 0 if there is no number left.
func (ks *keyspace) addOwn(k *Key) (number int) {
	if number = ks.freeNumber(); number > 0 {
		m := &ownMemory{}
		m.init(ks.shard())
		m.trees.Own = true
		ks.setOwn(number, m, k)
	}
	return number
}

// freeNumber returns an unused number, or 0 if there is none.
func (ks *keyspace) freeNumber() int {
	if i := slices.Index(ks.owned, nil); i >= 0 {
		return i + 1
	}
	if len(ks.owned) == coll.MaxSpace {
		return 0
	}
	ks.owned = append(ks.owned, nil)
	return len(ks.owned)
}

func (ks *keyspace) setOwn(number int, m *ownMemory, k *Key) {
	m.key = Key{bytes.Clone(k.Bytes), k.Slot, k.Hash}
	ks.owned[number-1] = m
}

// dropOwn releases the memory of a collection with everything in it. It does nothing for number 0.
func (ks *keyspace) dropOwn(number int) {
	if number != 0 {
		ks.owned[number-1].abandon()
		ks.owned[number-1] = nil
	}
}

// memoryOf returns the memory with the elements of the collection whose entry holds value.
func (ks *keyspace) memoryOf(value []byte) *memory { return ks.memoryAt(coll.SpaceOf(value)) }

func (ks *keyspace) memoryAt(number int) *memory {
	if number == 0 {
		return &ks.memory
	}
	return &ks.owned[number-1].memory
}

func (ks *keyspace) treesOf(value []byte) *tree.Space { return &ks.memoryOf(value).trees }

// settle moves the collection in ed, which is that of k, to memory of its own if it has become large
// enough for that, and back if it has become small. number is that of its memory, and value is what the
// entry has to hold if it stays. If there is not enough memory to move, it stays. settle returns the
// value for the entry. If the collection has left memory of its own, left is the number of that: the
// caller drops it when no entry refers to it any more.
func (ks *keyspace) settle(ed *coll.Editor, k *Key, number int, value []byte) (now []byte, left int) {
	to := 0
	switch small := ed.OutsideBytes() < ks.shard().ownBytes/2; {
	case value == nil:
		return nil, number
	case number == 0:
		if to = ks.addOwn(k); to == 0 {
			return value, 0
		}
	case !small:
		coll.SetSpace(value, number)
		return value, 0
	}
	if !ed.MoveTo(&ks.memoryAt(to).trees) {
		ks.dropOwn(to)
		to, number = number, 0
	}
	ks.sweepLater()
	now = ks.valueOf(ed)
	coll.SetSpace(now, to)
	return now, number
}

// memories returns the memory of the keyspace and that of its large collections. The caller holds no
// lock.
func (ks *keyspace) memories() []*memory {
	ks.Lock()
	defer ks.Unlock()
	all := append(make([]*memory, 0, 1+len(ks.owned)), &ks.memory)
	for _, m := range ks.owned {
		if m != nil {
			all = append(all, &m.memory)
		}
	}
	return all
}
