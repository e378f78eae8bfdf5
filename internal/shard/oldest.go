package shard

import (
	"sync/atomic"
	"unsafe"

	"github.com/hapaxkv/hapax/internal/idem"
	"github.com/hapaxkv/hapax/internal/idem/claim"
	"github.com/hapaxkv/hapax/internal/shard/tree"
)

// How long the oldest operations have been pending. The expiry walk finds out, because it visits
// every key with a deadline, and every record has one. So a command does nothing for it, and no
// record needs memory for it. Each shard tells what the last complete walk over it found.

// oldest is the pending record of one kind that has existed for the longest time.
type oldest struct {
	found atomic.Int64 // Unix milliseconds when it began, 0 if there was none
	soFar int64        // the same for the walk that has not ended. Only ExpireStep uses it
}

// beats tells whether a record that began then is older than those that the walk has found.
func (o *oldest) beats(sinceMilli int64) bool { return o.soFar == 0 || sinceMilli < o.soFar }

func (o *oldest) endWalk() {
	o.found.Store(o.soFar)
	o.soFar = 0
}

// earlier returns the earlier of two times, of which 0 is none.
func earlier(a, b int64) int64 { return int64(tree.Earlier(uint64(a), uint64(b))) }

// notePending notes the record at e if it is pending and the oldest so far. Its age is that in IDEM
// INFO and DEDUP INFO.
func (tx *Tx) notePending(ks *keyspace, e unsafe.Pointer, deadlineMilli int64) {
	value := ks.valueIn(e)
	if sinceMilli := tx.now - 1000*tx.ageSec(e); ks.oldestIdem.beats(sinceMilli) && idem.IsPending(value) {
		ks.oldestIdem.soFar = sinceMilli
	}
	if !claim.IsClaimed(value) {
		return
	}
	stored, r := claim.Stored{Live: true, Bytes: value, DeadlineMilli: deadlineMilli, NowMilli: tx.now, GreatestFence: ks.shard().fence}, claim.Record{}
	if stored.Read(&r) == nil && r.State == claim.Claimed && ks.oldestDedup.beats(r.SinceMilli()) {
		ks.oldestDedup.soFar = r.SinceMilli()
	}
}

// OldestPending returns when the oldest pending record of IDEM and the oldest claim of DEDUP began,
// in Unix milliseconds, or 0 if there is none. It is as new as the last expiry walk. Any goroutine
// may call it.
func (s *Store) OldestPending() (idemMilli, dedupMilli int64) {
	for i := range s.shards {
		for db := range s.shards[i].dbs {
			if ks := s.shards[i].dbs[db].ks.Load(); ks != nil {
				idemMilli = earlier(idemMilli, ks.oldestIdem.found.Load())
				dedupMilli = earlier(dedupMilli, ks.oldestDedup.found.Load())
			}
		}
	}
	return idemMilli, dedupMilli
}
