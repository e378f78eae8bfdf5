package shard

import (
	"encoding/binary"
	"errors"
	"fmt"

	"github.com/hapaxkv/hapax/internal/slotmap"
	"github.com/hapaxkv/hapax/internal/wal/op"
)

// importBytes is about the most that one call of Import applies, while clients wait for the shard.
const importBytes = 32 << 10

var errNotImported = errors.New("a record is not about a key in the slots that are imported")

// Import applies and logs the first records of an Export's stream, as far as they are complete and in one shard. It
// returns how many bytes it has used, which is 0 if Barred is set. Call it between Begin and End, and lock nothing before.
func (tx *Tx) Import(stream []byte) (usedBytes int, err error) {
	for rest := stream; len(rest) >= 4 && usedBytes < importBytes; rest = stream[usedBytes:] {
		n := FirstRecordBytes(rest)
		if n > len(rest) {
			break
		}
		var o op.Op
		if err := op.Decode(rest[4:n], &o); err != nil {
			return usedBytes, err
		}
		k := MakeKey(o.Key)
		sh := tx.store.shardOf(k.Slot)
		if tx.one == nil && !tx.lockOne(sh) || tx.one != sh {
			break
		}
		if err := tx.importRecord(sh, &k, &o); err != nil {
			return usedBytes, err
		}
		usedBytes += n
	}
	return usedBytes, nil
}

// FirstRecordBytes returns the length that the first record of a stream has when it is complete, or 0 if that is not known yet.
func FirstRecordBytes(stream []byte) int {
	if len(stream) < 4 {
		return 0
	}
	return 4 + int(binary.LittleEndian.Uint32(stream))
}

func (tx *Tx) importRecord(sh *shard, k *Key, o *op.Op) error {
	if own := tx.store.Ownership(); !o.Code.OfKey() || o.DB != 0 || own == nil || !own.Imports(k.Slot) {
		return errNotImported
	}
	ks := tx.store.keyspace(sh, 0)
	if o.Code == op.Delete && !ks.lookup(k, &cell{}) {
		return nil // see Export.addWhole
	}
	o.TMilli = tx.now
	rec := ks.rec(k.Slot)
	if why, err := ks.apply(k, rec, o); err != nil {
		return err
	} else if why != "" {
		return fmt.Errorf("a record about key %.64q cannot be applied: %s", k.Bytes, why)
	}
	*tx.record(o.Code) = *o
	tx.changed(ks, rec, k)
	return nil
}

// DropBytes is about the most that one call of Drop appends, besides its longest key.
const DropBytes = 32 << 10

// Drop deletes some of the keys in these slots of database 0, all in one shard. It returns the first slot that may still
// have keys. Call it between Begin and End, and lock nothing before.
func (tx *Tx) Drop(slots slotmap.Range) (next int) {
	sh := tx.store.shardOf(uint16(slots.First))
	if !tx.lockOne(sh) {
		return slots.First
	}
	var keys [][]byte
	w := scan{tx: tx, count: 512, buckets: 1 << 20}
	sizeBytes := 0
	w.emit = func(key []byte, _ Value) {
		if sizeBytes += len(key) + deleteBytes; sizeBytes >= DropBytes {
			w.count = 0
		}
		keys = append(keys, append([]byte(nil), key...))
	}
	next, _ = w.slots(sh, slots.First, 0, min(sh.first+sh.slots, slots.Last+1))
	for _, key := range keys {
		k := MakeKey(key)
		tx.Delete(&k)
	}
	return next
}
