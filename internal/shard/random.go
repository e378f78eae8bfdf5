package shard

import (
	"math"

	"github.com/hapaxkv/hapax/internal/shard/keyhash"
)

// Limits of Random when it finds only expired keys: first it samples, then it walks.
const (
	randomTries = 128
	randomWalk  = 100_000
)

// Random returns a live key that it picks with rnd. The key is borrowed until End. Call
// LockAll first. Random removes expired keys that it finds. If nearly all of a hundred
// thousand keys are expired, it may find no live key, until the expiry walk has removed
// the expired ones.
func (tx *Tx) Random(rnd uint64) ([]byte, bool) {
	for range randomTries {
		ks := tx.pickShard(&rnd)
		if ks == nil {
			break
		}
		x, ok := ks.sample(&rnd, choice{})
		if !ok {
			break
		}
		if ks.shard().hides(x.slot) {
			continue
		}
		tx.observe(x.rec.lsn)
		position := position(ks.hashOf(x.c.e))
		tx.at = x.c
		if tx.expire(ks, x.rec, x.slot, math.MaxInt) {
			ks.shrinkIndex(x.rec, position)
		} else if !tx.hides(ks) {
			return ks.keyOf(tx.at.e), true
		}
	}
	return tx.walkForLive(rnd)
}

// pickShard picks a shard of the selected database. Shards with more keys are more
// likely. It returns nil when there are no keys.
func (tx *Tx) pickShard(rnd *uint64) *keyspace {
	s := tx.store
	total := uint64(0)
	for i := range s.shards {
		d := &s.shards[i].dbs[tx.db]
		tx.observe(d.lsn)
		if ks := d.ks.Load(); ks != nil {
			total += uint64(ks.keys.Load())
		}
	}
	if total == 0 {
		return nil
	}
	n := keyhash.Scramble(rnd) % total
	for i := range s.shards {
		ks := s.shards[i].dbs[tx.db].ks.Load()
		if ks == nil {
			continue
		}
		if in := uint64(ks.keys.Load()); n >= in {
			n -= in
			continue
		}
		return ks
	}
	return nil
}

// walkForLive searches for a live key, beginning at a random slot. The result that there
// is none depends on every slot (I5).
func (tx *Tx) walkForLive(rnd uint64) (key []byte, ok bool) {
	s := tx.store
	slots := len(s.shards) << s.shift
	first := int(rnd % uint64(slots))
	w := scan{tx: tx, count: randomWalk, buckets: randomWalk}
	w.emit = func(k []byte, _ Value) {
		key, ok = append([]byte{}, k...), true
		w.count = 0
	}
	for _, from := range []int{first, 0} {
		for at := from; at < slots && !w.done(); {
			at, _ = w.shard(s.shardOf(uint16(at)), at, 0)
		}
	}
	return key, ok
}
