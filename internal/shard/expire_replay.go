package shard

import "github.com/hapaxkv/hapax/internal/shard/slot"

// The log has no record for an expiry. So a replay brings back all keys that expired while the log was written, and
// they can take as much memory as the live keys. An ExpirySweep removes them as the replay goes on.
//
// ExpireStep cannot do that. It appends to the log, tells subscribers, and removes fields of hashes, whose absence a later
// record would not notice. A record that needs a removed key always fails with an ApplyError.

const (
	// sweepSampleKeys is how many keys a sweep visits before it decides whether to go on.
	sweepSampleKeys = 1024
	// sweepWorthBytes is how much a sample must free. With small keys, about one in forty has expired then.
	sweepWorthBytes = 2 * sweepSampleKeys
)

// ExpirySweep is a position in an endless walk over all keys. It is for one goroutine, which holds no lock.
type ExpirySweep struct {
	RemovedKeys int64

	store    *Store
	db, slot int
	position uint64 // in the slot, 0..1<<32

	visitedKeys, freedBytes int64 // in the present sample
}

// NewExpirySweep returns a sweep that begins at the first key.
func (s *Store) NewExpirySweep() *ExpirySweep { return &ExpirySweep{store: s} }

// Run removes keys whose deadline is not after untilMilli, for as long as it finds many. untilMilli must be a time from the
// log, so that these keys stay expired whatever the clock says (I2, I10).
func (w *ExpirySweep) Run(untilMilli int64) {
	s := w.store
	for shardsLeft := len(s.shards) * s.databases; shardsLeft >= 0; {
		sh := s.shardOf(uint16(w.slot))
		w.visitShard(sh, untilMilli)
		if w.slot == sh.first+sh.slots {
			shardsLeft--
		}
		if w.slot == slot.Count {
			w.db, w.slot = (w.db+1)%s.databases, 0
		}
		if w.visitedKeys < sweepSampleKeys {
			continue
		}
		worth := w.freedBytes >= sweepWorthBytes
		w.visitedKeys, w.freedBytes = 0, 0
		if !worth {
			return
		}
	}
}

// visitShard goes on to the end of sh, or to the end of the sample.
func (w *ExpirySweep) visitShard(sh *shard, untilMilli int64) {
	sh.mu.Lock()
	defer sh.mu.Unlock()
	ks, end := sh.dbs[w.db].ks.Load(), sh.first+sh.slots
	if ks == nil || ks.expires.Load() == 0 || w.store.bars(nil) {
		w.slot, w.position = end, 0
		return
	}
	owner := w.store.Ownership()
	for w.slot < end && w.visitedKeys < sweepSampleKeys {
		// The records of an import were decided at another group's T, which may be earlier.
		if w.position == slotEnd || ks.rec(uint16(w.slot)).expires == 0 || owner != nil && owner.Imports(uint16(w.slot)) {
			w.slot, w.position = w.slot+1, 0
			continue
		}
		w.visitBucket(ks, untilMilli)
	}
}

// visitBucket removes the expired keys of one bucket, and goes on to the next.
func (w *ExpirySweep) visitBucket(ks *keyspace, untilMilli int64) {
	rec, position := ks.rec(uint16(w.slot)), uint32(w.position)
	leaf := ks.leaf(rec.word, position)
	segment, index := ks.arena.At(leaf.ref()), leaf.home(w.position<<32)
	b, entryBytes := bucketAt(segment, index), &ks.shard().counters.entryBytes
	removedBefore, bytesBefore := w.RemovedKeys, entryBytes.Load()
	ks.preload(b)
	for i := range bucketCells {
		if *tagAt(b, i) == 0 {
			continue
		}
		w.visitedKeys++
		r := *refIn(b, i)
		e := ks.arena.At(r)
		deadlineMilli := ks.deadlineOf(e)
		if deadlineMilli != 0 && deadlineMilli <= untilMilli {
			ks.freeEntry(ks.remove(uint16(w.slot), &cell{segment, leaf.buckets(), leaf.home(ks.hashOf(e)), index, i, r, e}))
			w.RemovedKeys++
		}
	}
	w.position = leaf.next(position)
	w.freedBytes += bytesBefore - entryBytes.Load()
	if w.RemovedKeys > removedBefore {
		ks.shrinkIndex(rec, position)
	}
}
