package shard

import (
	"fmt"

	"github.com/hapaxkv/hapax/internal/shard/arena"
	"github.com/hapaxkv/hapax/internal/snapshot/results"
	"github.com/hapaxkv/hapax/internal/wal/op"
)

// loadedRefs adds up what keyspace.insert would count for the packed entries of one run. insert parses each entry again
// and changes seven atomic counters, which took a quarter of a load.
type loadedRefs struct {
	keys                               int
	entryBytes, valueBytes, savedBytes int64
}

func (ks *keyspace) countLoaded(slot uint16, n *loadedRefs) {
	if n.keys == 0 {
		return
	}
	ks.countKeys(slot, n.keys)
	ks.countExpires(slot, n.keys)
	ks.countRecords(slot, n.keys, n.entryBytes)
	ks.addEntry(n.entryBytes)
	ks.disk.records.Add(int64(n.keys))
	ks.disk.valueBytes.Add(n.valueBytes)
	ks.disk.savedBytes.Add(n.savedBytes)
}

// loadRef adds an entry of a checkpoint whose record is on disk. The caller passes n to countLoaded before it unlocks
// the shard, also after an error.
func (ks *keyspace) loadRef(k *Key, rec *slotRec, o *op.Op, n *loadedRefs) error {
	leaf, ok := ks.makeRoom(rec, k.Hash)
	if !ok {
		return ErrNoMemory
	}
	if ks.find(leaf, k, &cell{}) != nil {
		return &LoadError{fmt.Sprintf("key %.64q appears twice", k.Bytes)}
	}
	ref, ok := results.ParseRef(o.Value)
	if !ok || ref.ValueBytes == 0 || o.DeadlineMilli == 0 || o.Raw {
		return &LoadError{fmt.Sprintf("the reference of key %.64q is malformed", k.Bytes)}
	}
	r, err := ks.newRef(k, &ref, o.DeadlineMilli, 0)
	if err != nil {
		return err
	}
	e := ks.arena.At(r)
	if !isPacked(e) {
		ks.insert(k, leaf, r)
		return nil
	}
	put(ks.arena.At(leaf.ref()), leaf.buckets(), leaf.home(k.Hash), k.Hash, r)
	units := ks.arena.Units(r)
	n.keys++
	n.entryBytes += int64(units) * arena.UnitBytes
	n.valueBytes += int64(ref.ValueBytes)
	n.savedBytes += int64(unpackedUnits(len(k.Bytes), flagsOf(e), len(o.Value))-units) * arena.UnitBytes
	ks.disk.addToFile(ref.File, int64(ref.ValueBytes))
	return nil
}
