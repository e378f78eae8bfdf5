package shard

import (
	"unsafe"

	"github.com/hapaxkv/hapax/internal/idem"
)

// When a pending IDEM operation began. Its record has no room for that, so the access clock of its
// entry holds it: under every eviction policy the clock is the second in which the record was
// stored, and reads leave it alone. Recovery and followers take that time from the log, or from
// the snapshot (op.Op.TMilli), and read no clock (I2).

// aheadSec is how far an access clock may be ahead of a reader's T without counting as wrapped
// around. Another loop or node may have read its clock later, and a snapshot takes time.
const aheadSec = 24 * 3600

// isPending tells whether the entry at e is a pending IDEM operation.
func (ks *keyspace) isPending(e unsafe.Pointer) bool {
	if flagsOf(e)&(flagType|flagBigValue) != typeRecord {
		return false
	}
	return idem.IsPending(ks.valueIn(e))
}

// secondsSince returns how long before nowMilli an LRU clock was set. It is negative if that was later.
func secondsSince(clock uint32, nowMilli int64) int64 {
	return int64((second(nowMilli)+aheadSec-clock>>1)&secondMask) - aheadSec
}

// ageSec returns the age of the entry at e: since it began if it is a pending operation, and since
// its last use otherwise.
func (tx *Tx) ageSec(e unsafe.Pointer) int64 {
	clock := clockOf(e)
	if clock == 0 || clock&clockLFU != 0 {
		return tx.idleSec(clock)
	}
	return max(secondsSince(clock, tx.now), 0)
}

// AgeMilli returns that age of a live key, in whole seconds. It is off by less than one.
func (tx *Tx) AgeMilli(k *Key) int64 {
	if !tx.locate(k) {
		return 0
	}
	return 1000 * tx.ageSec(tx.at.e)
}

// beganMilli returns the start of the second in which the pending operation at e began, or 0 for other entries.
func (ks *keyspace) beganMilli(e unsafe.Pointer, nowMilli int64) int64 {
	clock := clockOf(e)
	if clock == 0 || clock&clockLFU != 0 || !ks.isPending(e) {
		return 0
	}
	return 1000 * (nowMilli/1000 - secondsSince(clock, nowMilli))
}
