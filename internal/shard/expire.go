package shard

import (
	"sync"
	"sync/atomic"
)

// reclaim removes the expired entry at tx.at. The caller calls shrinkIndex when it no
// longer needs the segment.
//
// An expiry needs no Delete record, because the deadline and T are enough to repeat it.
// But a client that has seen the key expire must not see it again after a crash and a
// restart with a slower clock (I10). So the log must contain a T that is not before the
// deadline. If it does not yet, a Tick is appended. Readers of the slot wait for it as
// for a write (I5). One Tick covers all keys that have expired by then.
func (tx *Tx) reclaim(ks *keyspace, rec *slotRec, slot uint16, deadline int64) {
	tx.observeExpiry(ks, rec, deadline)
	if tx.heard(slot) {
		tx.addChange(tx.db, ks.keyOf(tx.at.e), EventExpired)
	}
	tx.discard(ks, ks.remove(slot, &tx.at))
	tx.Expired++
}

// observeExpiry makes this Tx and all later readers of the slot wait until the log contains a T that
// is not before this deadline.
func (tx *Tx) observeExpiry(ks *keyspace, rec *slotRec, deadline int64) {
	if deadline > tx.log.LastT() {
		tx.log.Lock()
		tx.append(&tick)
		tx.log.Unlock()
	}
	lsn := tx.log.Last() // not before the record that contains such a T
	tx.observe(lsn)
	ks.stamp(rec, lsn)
}

// expiryWalk is the place where the last ExpireStep stopped.
type expiryWalk struct {
	mu       sync.Mutex
	db       int
	slot     int
	position uint64 // in the slot, 0..1<<32
	heldSec  int64  // see advanceHeld

	rounds     atomic.Int64
	leftFields bool // in this round, a hash had more expired fields than one visit removes

	// The earliest deadline of a key or field that this round has met, and that of the last round. 0: none.
	earliestSoFarMilli int64
	earliestMilli      atomic.Int64
}

// ExpiryDue tells whether a deadline has passed that the last round of ExpireStep has met. Safe from any goroutine.
func (s *Store) ExpiryDue(nowMilli int64) bool {
	deadlineMilli := s.expiry.earliestMilli.Load()
	return deadlineMilli != 0 && deadlineMilli <= nowMilli
}

// emptySlotsPerBucket: visiting so many slots without deadlines costs as much as visiting
// one bucket.
const emptySlotsPerBucket = 16

// ExpireStep removes expired entries. It visits at most buckets buckets, continues where
// the last step stopped, and locks one shard at a time. It returns how many entries it
// removed, and whether it finished a round over all databases. Call it between Begin and
// End. If another goroutine is in ExpireStep, it does nothing.
func (tx *Tx) ExpireStep(buckets int) (reclaimed int, wrapped bool) {
	s := tx.store
	w := &s.expiry
	if !w.mu.TryLock() {
		return 0, false
	}
	defer w.mu.Unlock()
	tx.advanceHeld(w)
	before := tx.Expired + tx.ExpiredFields
	for cost := buckets * emptySlotsPerBucket; cost > 0 && !wrapped; {
		sh := s.shardOf(uint16(w.slot))
		ks := sh.dbs[w.db].ks.Load()
		if ks != nil && ks.expires.Load()+ks.fields.Load() > 0 {
			if !tx.lockOne(sh) {
				return int(tx.Expired - before), true
			}
			tx.db = w.db
			cost -= tx.expireShard(sh, w, cost)
			tx.unlockOne()
		} else {
			w.slot, w.position = sh.first+sh.slots, 0
			cost--
		}
		if ks != nil && w.slot == sh.first+sh.slots {
			ks.oldestIdem.endWalk()
			ks.oldestDedup.endWalk()
		}
		if w.slot == len(s.shards)<<s.shift {
			w.slot = 0
			if w.db++; w.db >= s.databases {
				if !w.leftFields {
					w.rounds.Add(1)
				}
				w.earliestMilli.Store(w.earliestSoFarMilli)
				w.db, wrapped, w.leftFields, w.earliestSoFarMilli = 0, true, false, 0
			}
		}
	}
	return int(tx.Expired + tx.ExpiredFields - before), wrapped
}

// expireShard continues in one shard, which is locked, and returns the cost. At the end
// of the shard, w.slot is the first slot of the next shard.
func (tx *Tx) expireShard(sh *shard, w *expiryWalk, budget int) (cost int) {
	ks := sh.dbs[w.db].ks.Load() // may have changed before the lock was taken
	end := sh.first + sh.slots
	var ttl ttlSample
	for w.slot < end && cost < budget {
		if ks == nil {
			w.slot, w.position = end, 0
			break
		}
		i := w.slot - ks.first
		if i%groupSlots == 0 && w.position == 0 && ks.groups[i/groupSlots].expires+ks.groups[i/groupSlots].fields == 0 {
			w.slot += min(groupSlots, end-w.slot)
			cost++
			continue
		}
		rec := &ks.recs[i]
		if rec.expires+rec.fields == 0 {
			w.slot, w.position = w.slot+1, 0
			cost++
			continue
		}
		cost += emptySlotsPerBucket
		if w.position = tx.expireBucket(ks, rec, uint16(w.slot), uint32(w.position), &ttl); w.position == slotEnd {
			w.slot, w.position = w.slot+1, 0
		}
	}
	if ks != nil {
		ttl.note(ks)
	}
	return cost
}

// expireBucket removes the expired entries of the bucket at position of a slot. It
// returns the position of the next bucket.
func (tx *Tx) expireBucket(ks *keyspace, rec *slotRec, slot uint16, position uint32, ttl *ttlSample) uint64 {
	leaf := ks.leaf(rec.word, position)
	segment, n := ks.arena.At(leaf.ref()), leaf.buckets()
	index := leaf.home(uint64(position) << 32)
	b := bucketAt(segment, index)
	ks.preload(b)
	w, removed := &tx.store.expiry, false
	for i := range bucketCells {
		if *tagAt(b, i) == 0 {
			continue
		}
		r := *refIn(b, i)
		e := ks.arena.At(r)
		deadline := ks.deadlineOf(e)
		w.earliestSoFarMilli = earlier(w.earliestSoFarMilli, deadline)
		if deadline > tx.now {
			ttl.add(deadline - tx.now)
			if holdsRecord(e) {
				tx.notePending(ks, e, deadline)
			}
		}
		if flags := flagsOf(e) & flagFields; flags == flagFields || deadline != 0 && deadline <= tx.now {
			tx.at = cell{segment, n, leaf.home(ks.hashOf(e)), index, i, r, e}
			if tx.expire(ks, rec, slot, 1) {
				removed = true
				w.earliestSoFarMilli = earlier(w.earliestSoFarMilli, tx.now) // a smaller index can hide keys from this round
			} else if flags == flagFields {
				x := ks.parse(tx.at.e)
				first := x.fieldDeadline()
				w.earliestSoFarMilli = earlier(w.earliestSoFarMilli, first)
				w.leftFields = w.leftFields || first != 0 && first <= tx.removalMilli(slot)
			}
		}
	}
	next := leaf.next(position)
	if removed {
		ks.shrinkIndex(rec, position)
	}
	return next
}

// ttlSample adds up the times to live that a walk finds.
type ttlSample struct{ sumMilli, n int64 }

func (t *ttlSample) add(ttlMilli int64) {
	// A deadline in the very far future must not overflow the sum.
	t.sumMilli += min(ttlMilli, 1<<44)
	t.n++
}

// note moves the average by a fiftieth towards the sample, as Redis does.
func (t *ttlSample) note(ks *keyspace) {
	if t.n == 0 {
		return
	}
	sample := t.sumMilli / t.n
	if avg := ks.avgTTLMilli.Load(); avg != 0 {
		sample = avg - avg/50 + sample/50
	}
	ks.avgTTLMilli.Store(sample)
}
