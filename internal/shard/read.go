package shard

import "unsafe"

// locate finds a live key of the selected database and stores its place in tx.ks, tx.rec
// and tx.at. If there is no such key, tx.rec is the record of its slot, or nil if the
// database is empty in this shard. An expired key is removed.
func (tx *Tx) locate(k *Key) bool {
	behind, _ := tx.locateBehind(k)
	return behind != nil
}

// locateBehind is locate for callers that read the value next. behind is the address
// behind the key in the entry, or nil if there is no live key. deadlineMilli is 0 for
// none.
func (tx *Tx) locateBehind(k *Key) (behind unsafe.Pointer, deadlineMilli int64) {
	d := &tx.store.shardOf(k.Slot).dbs[tx.db]
	tx.observe(d.lsn)
	ks := d.ks.Load()
	tx.ks = ks
	if ks == nil {
		tx.rec = nil
		return nil, 0
	}
	rec := ks.rec(k.Slot)
	tx.rec = rec
	tx.observe(rec.lsn)
	if rec.word == 0 {
		return nil, 0
	}
	behind = ks.find(ks.leaf(rec.word, position(k.Hash)), k, &tx.at)
	if behind == nil {
		return nil, 0
	}
	flags := flagsOf(tx.at.e)
	switch flags & flagFields {
	case 0:
		return behind, 0
	case flagFields:
		return tx.locateExpiring(k)
	}
	deadlineMilli = readDeadline(behind, flags)
	if deadlineMilli <= tx.now {
		if deadlineMilli <= tx.removalMilli(k.Slot) {
			tx.reclaim(ks, rec, k.Slot, deadlineMilli)
			ks.shrinkIndex(rec, position(k.Hash))
		}
		return nil, 0
	}
	return behind, deadlineMilli
}

// Get reads a live key, updates its access clock and counts a hit or a miss. An expired
// key is never returned.
func (tx *Tx) Get(k *Key) (v Value, found bool) {
	found = tx.Read(k, &v)
	return v, found
}

// Peek is Get without the access clock and the counts.
func (tx *Tx) Peek(k *Key) (v Value, found bool) {
	found = tx.peek(k, &v)
	return v, found
}

// Look is Get without the access clock.
func (tx *Tx) Look(k *Key) (v Value, found bool) {
	found = tx.LookInto(k, &v)
	return v, found
}

// LookInto is Look for hot paths, as Read is Get.
func (tx *Tx) LookInto(k *Key, v *Value) bool {
	if !tx.peek(k, v) {
		tx.missed(k)
		return false
	}
	tx.Hits++
	return true
}

// missed counts a read of a key that does not exist, and reports it if somebody wants to know.
func (tx *Tx) missed(k *Key) {
	tx.Misses++
	if tx.store.misses.Load() {
		tx.addChange(tx.db, k.Bytes, EventMiss)
	}
}

// Read is Get for hot paths. It fills v directly, while Get's result is copied between
// stack frames, which took 4% of a GET in pipelines of 64. If there is no such key, v is
// unchanged.
func (tx *Tx) Read(k *Key, v *Value) bool {
	if !tx.peek(k, v) {
		tx.missed(k)
		return false
	}
	tx.Hits++
	tx.touch(tx.at.e)
	return true
}

func (tx *Tx) peek(k *Key, v *Value) bool {
	behind, deadlineMilli := tx.locateBehind(k)
	if behind == nil {
		return false
	}
	flags := flagsOf(tx.at.e)
	v.Type, v.Raw = typeOf(flags)
	v.DeadlineMilli = deadlineMilli
	v.Bytes = nil
	if v.Type == String {
		if v.Bytes = tx.ks.valueAt(tx.at.e, behind); isRef(flags, v.Bytes) {
			v.Bytes = nil // also if the next line panics
			v.Bytes = tx.valueOnDisk(k)
		}
	}
	return true
}

// Touch updates the access clock and tells whether the key exists.
func (tx *Tx) Touch(k *Key) bool {
	if !tx.locate(k) {
		return false
	}
	tx.touch(tx.at.e)
	return true
}

// Access is the answer to OBJECT and MEMORY USAGE.
type Access struct {
	IdleSec   int64
	Freq      uint8
	SizeBytes int64 // entry, value with all elements, and its share of the index
	LFU       bool  // the access clock counts frequency, so IdleSec means nothing
}

// Access returns data about a live key without updating its access clock.
func (tx *Tx) Access(k *Key) (Access, bool) {
	if !tx.locate(k) {
		return Access{}, false
	}
	clock := clockOf(tx.at.e)
	return Access{
		IdleSec:   tx.idleSec(clock),
		Freq:      uint8(tx.frequency(clock)),
		LFU:       tx.lfu,
		SizeBytes: tx.ks.entryBytesAt(tx.at.r) + int64(tx.at.buckets*bucketBytes)/int64(*countIn(tx.at.segment)),
	}, true
}

// Len returns the number of keys of the selected database. Like DBSIZE in Redis, it
// includes expired keys that were not removed yet. The caller holds LockAll.
func (tx *Tx) Len() int64 {
	n := int64(0)
	for i := range tx.store.shards {
		d := &tx.store.shards[i].dbs[tx.db]
		tx.observe(d.lsn)
		if ks := d.ks.Load(); ks != nil {
			tx.observe(ks.last)
			n += ks.keys.Load() - ks.hiddenKeys.Load()
		}
	}
	return n
}
