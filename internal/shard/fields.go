package shard

import (
	"math"
	"unsafe"

	"github.com/hapaxkv/hapax/internal/shard/coll"
	"github.com/hapaxkv/hapax/internal/wal/op"
)

// Fields of hashes expire as keys do: from its deadline on, a field does not exist, and no record
// says so (I10). Whoever finds a hash first removes what has expired of it. So no command can see an expired
// field, and each hash counts only its live ones. A hash that loses its last field is removed.

// SetFieldDeadline gives fields of the hash under k another deadline, and 0 removes it. The caller has
// checked that these fields exist. Errors are as for Add.
func (tx *Tx) SetFieldDeadline(k *Key, names *op.Elements, deadlineMilli int64) error {
	if names.Count == 0 || !tx.locate(k) {
		return nil
	}
	o := op.Op{Code: op.FieldDeadline, Type: uint8(Hash), Value: names.Bytes, DeadlineMilli: deadlineMilli}
	_, err := tx.edit(k, &o, *names)
	return err
}

// locateExpiring is the end of locateBehind for a hash with fields that expire.
func (tx *Tx) locateExpiring(k *Key) (behind unsafe.Pointer, deadlineMilli int64) {
	if tx.expire(tx.ks, tx.rec, k.Slot, math.MaxInt) {
		tx.ks.shrinkIndex(tx.rec, position(k.Hash))
		return nil, 0
	}
	if tx.hides(tx.ks) {
		return nil, 0
	}
	behind = tx.ks.keyEnd(tx.at.e)
	return behind, readDeadline(behind, flagsOf(tx.at.e))
}

// expire removes the entry at tx.at if it has expired, or what has expired of its fields. It returns
// true if no entry is left. The caller then calls shrinkIndex when it no longer needs the segment. Of
// a large hash, each step removes about 2000 fields.
func (tx *Tx) expire(ks *keyspace, rec *slotRec, slot uint16, steps int) (removed bool) {
	untilMilli := tx.removalMilli(slot)
	if deadline := ks.deadlineOf(tx.at.e); deadline != 0 && deadline <= untilMilli {
		tx.reclaim(ks, rec, slot, deadline)
		return true
	}
	if flagsOf(tx.at.e)&flagFields != flagFields {
		return false
	}
	fields := 0
	key := ks.keyOf(tx.at.e)
	k := Key{key, slot, ks.hashOf(tx.at.e)}
	for ; steps > 0 && tx.at.e != nil; steps-- {
		x := ks.parse(tx.at.e)
		if first := x.fieldDeadline(); first == 0 || first > untilMilli {
			break
		}
		o := op.Op{Code: op.Tick, DeadlineMilli: untilMilli, Count: coll.ExpireLeaves}
		n, old, ok := ks.edit(&k, &tx.at, &o, op.Elements{}, clockOf(tx.at.e))
		if !ok {
			break // the system refuses memory, so these fields expire later
		}
		if old != 0 {
			tx.discard(ks, old)
		}
		if n > 0 {
			tx.observeExpiry(ks, rec, ks.editor().LatestExpired())
		}
		fields += n
	}
	if fields > 0 && tx.heard(slot) {
		tx.addChange(tx.db, key, EventHExpired)
		if tx.at.e == nil {
			tx.addChange(tx.db, key, EventHExpiredAll)
		}
	}
	tx.ExpiredFields += int64(fields)
	return tx.at.e == nil
}
