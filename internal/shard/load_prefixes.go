package shard

import (
	"iter"
	"unsafe"

	"github.com/hapaxkv/hapax/internal/shard/arena"
	"github.com/hapaxkv/hapax/internal/shard/keypack"
)

// renumberPrefixes gives the numbers of the table to the prefixes that save the most memory. The table serves prefixes as
// they come, and a load brings them in another order than the clients did. So without this step, a store that fitted
// its limit could be full after a start. It visits no key unless a hundredth of the memory may be at stake.
func (ks *keyspace) renumberPrefixes() error {
	worthBytes := ks.entryTotal / 100
	if ks.patterns.MissedBytes() <= worthBytes {
		return nil
	}
	census := ks.patterns.NewCensus()
	for e := range ks.packedEntries() {
		packed, _, behind := ks.packedKey(e)
		otherBytes := packedEntryBytes(e, behind) - len(packed)
		inlineBytes, numberedBytes := ks.patterns.BothLengths(packed)
		census.Add(packed, (entryUnits(otherBytes+inlineBytes)-entryUnits(otherBytes+numberedBytes))*arena.UnitBytes)
	}
	return census.Renumber(worthBytes, ks.repack)
}

// repack makes the entries anew whose packed key is stale.
func (ks *keyspace) repack(stale func(packed []byte) bool) error {
	var buf keypack.Buffer
	for e := range ks.packedEntries() {
		if packed, _, _ := ks.packedKey(e); !stale(packed) {
			continue
		}
		var x entry
		var c cell
		k := MakeKey(ks.parsePacked(e, &x, &buf))
		if !ks.lookup(&k, &c) {
			panic("shard: no lookup finds a packed key") // (I15)
		}
		ref, _ := x.ref()
		if err := ks.putRef(&k, &c, ref, x.deadline()); err != nil {
			return err
		}
	}
	return nil
}

func (ks *keyspace) packedEntries() iter.Seq[unsafe.Pointer] {
	return func(yield func(unsafe.Pointer) bool) {
		for rec := range ks.usedSlots() {
			for r := range ks.entriesOf(rec.word) {
				if e := ks.arena.At(r); isPacked(e) && !yield(e) {
					return
				}
			}
		}
	}
}
