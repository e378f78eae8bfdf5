package session

import (
	"math"
	"time"

	"github.com/hapaxkv/hapax/internal/command"
	"github.com/hapaxkv/hapax/internal/shard"
)

// Eviction keeps the store below maxmemory. Its time per round is limited, so that no client
// waits long because another one writes or because the limit was lowered:
//
//   - A write evicts keys to make room for its own bytes. If the time is over before there
//     is room, the write may still run if it freed at least as many bytes as it adds. So
//     the store does not grow while it is over the limit. Otherwise the write waits for the
//     next round.
//   - The tick continues in every round until the store is below the limit.

const (
	evictSliceNano  = 500 * int64(time.Microsecond)
	evictMaxBatches = 64 // per call, in case the clock stands still

	// evictAheadBytes are freed beyond what is needed, so that only one in a few small
	// writes has to evict.
	evictAheadBytes = 4 << 10

	// evictLogBytes is what the records of one batch may take in the log.
	evictLogBytes = 4 << 10
)

// errNotYet means that a write must wait until eviction has made room.
const errNotYet = command.Error("eviction has not freed enough memory yet")

// errBarred means that a write must wait for a script that has closed the gate. Until its end, nothing
// can be evicted, and the used memory includes half of the script.
const errBarred = command.Error("a script has the keys")

// makeRoom returns nil if a write of so many bytes may run now. Otherwise it returns
// ErrOOM, errNotYet or errBarred.
func (ex *Executor) makeRoom(bytes int64) error {
	owes := &ex.cur.owesBytes
	if ex.roomFor(bytes) || ex.pauseNow() != nil { // a pause lets only scripts with no-writes come here
		*owes = 0
		return nil
	}
	if ex.instance.Engine.Store.Barred() {
		return errBarred
	}
	if *owes == 0 {
		*owes = bytes
	}
	err := ex.evict(bytes, owes)
	if err != errNotYet {
		*owes = 0
	}
	return err
}

// roomFor returns true if the store may grow by so many bytes.
func (ex *Executor) roomFor(bytes int64) bool {
	return ex.instance.Engine.Store.UsedBytes()+bytes <= ex.tun.MaxMemory
}

// evict makes room for so many bytes, or at least frees what the caller owes. It
// returns errNotYet if it must continue in the next round, errBarred if the gate is closed,
// and ErrOOM if nothing can be evicted.
func (ex *Executor) evict(bytes int64, owes *int64) error {
	if ex.tx == nil || ex.tun.PolicyAtLimit() == shard.NoEviction || bytes > ex.tun.MaxMemory {
		return command.ErrOOM
	}
	clock := ex.instance.Engine.Clock
	if ex.evictUntilNano == 0 {
		ex.evictUntilNano = clock.MonoNano() + evictSliceNano
	}
	o := shard.Eviction{LogBytes: evictLogBytes, Samples: ex.tun.EvictionSamples}
	o.Audited, o.KeepRecords = ex.ctx.Audited, ex.ctx.Unaudited != nil // (I13)
	for n := 0; !ex.roomFor(bytes); n++ {
		if n > 0 && (n == evictMaxBatches || clock.MonoNano() >= ex.evictUntilNano) {
			if *owes <= 0 {
				return nil
			}
			return errNotYet
		}
		if ex.log != nil && ex.room(o.LogBytes, false) != nil {
			return command.ErrOOM
		}
		o.FreeBytes = ex.instance.Engine.Store.UsedBytes() + bytes - ex.tun.MaxMemory + evictAheadBytes
		ex.tx.Begin(ex.ctx.NowMilli, 0)
		done := ex.tx.Evict(o)
		ex.tx.End()
		ex.observe(nil)
		ex.tally.Counters[command.EvictedKeys] += int64(done.Keys)
		*owes -= done.FreedBytes
		ex.instance.nothingToEvict.Store(done.FreedBytes == 0 && done.LogBytes == 0 && !ex.tx.Barred)
		switch {
		case ex.tx.Barred:
			return errBarred
		case done.LogBytes > 0:
			o.LogBytes = done.LogBytes // the next key has a very long name
		case done.FreedBytes == 0:
			return command.ErrOOM
		}
	}
	return nil
}

// EvictMore evicts for one round if the store is over its limit. It returns true if
// there is more to evict. During CLIENT PAUSE it does nothing.
func (ex *Executor) EvictMore() bool {
	if ex.tun.MaxMemory == 0 || ex.roomFor(0) || ex.pauseNow() != nil {
		return false
	}
	all := int64(math.MaxInt64)
	return ex.evict(0, &all) == errNotYet
}
