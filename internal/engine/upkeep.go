package engine

import (
	"sync"
	"sync/atomic"

	"github.com/hapaxkv/hapax/internal/engine/mover"
	"github.com/hapaxkv/hapax/internal/shard"
)

// loadUpkeep does for a store that is being loaded what the background work does for a running one. It removes expired
// keys, moves completed records to disk, compacts memory and gives free pages back. The load waits meanwhile, because it
// repeats hours of writes in seconds. So a start needs no more memory than the running server did. Only a replay may go
// on while records move: see replayMover.
//
// Its methods are safe from any goroutine that holds no lock.
type loadUpkeep struct {
	store      *shard.Store
	mover      *mover.Mover
	everyBytes int64
	addedBytes atomic.Int64 // since the last run

	mu         sync.Mutex // held during a run
	expiry     *shard.ExpirySweep
	wasteBytes int64 // what the last compaction could not free
}

const (
	// upkeepBytes is how much is loaded between two runs. In a simulation, a few records must be many runs.
	upkeepBytes       = 1 << 20
	inlineUpkeepBytes = 4 << 10

	// A compaction walks over all keys. It begins when the waste has grown by leastWasteBytes, and by this part of the data.
	leastWasteBytes = 8 << 20
	wasteDivisor    = 32
	compactCost     = 100_000 // of one step: about a millisecond
)

func newLoadUpkeep(e *Engine) *loadUpkeep {
	u := &loadUpkeep{store: e.Store, mover: e.Mover, everyBytes: upkeepBytes, expiry: e.Store.NewExpirySweep()}
	if e.opts.Inline {
		u.everyBytes = inlineUpkeepBytes
	}
	return u
}

// due counts bytes that are loaded, and tells whether the caller must call run.
func (u *loadUpkeep) due(sizeBytes int) bool {
	return u.addedBytes.Add(int64(sizeBytes)) >= u.everyBytes
}

// loaded is due and run for a load that removes no key.
func (u *loadUpkeep) loaded(sizeBytes int) {
	if u.due(sizeBytes) {
		u.run(0)
	}
}

// run frees memory. It may remove keys whose deadline is not after expiredMilli, and tells whether it did.
func (u *loadUpkeep) run(expiredMilli int64) (removedKeys bool) {
	return u.runWith(u.mover.KeepUpWithLoad, expiredMilli)
}

// runWith is run with another way to move records.
func (u *loadUpkeep) runWith(keepUp func() (moved bool), expiredMilli int64) (removedKeys bool) {
	u.mu.Lock()
	defer u.mu.Unlock()
	defer u.addedBytes.Store(0) // last, so that the other workers of the load wait too
	before := u.expiry.RemovedKeys
	if expiredMilli > 0 {
		u.expiry.Run(expiredMilli)
	}
	// Only its own shard can use a free page again, and a snapshot fills one shard after the other.
	if keepUp() || u.store.CanReleasePages() {
		u.releasePages()
	}
	u.compact()
	return u.expiry.RemovedKeys > before
}

func (u *loadUpkeep) releasePages() {
	for u.store.ReleasePages(true) {
	}
}

// compact does a whole round of compaction, if that is worth its time.
func (u *loadUpkeep) compact() {
	wasteBytes, liveBytes := u.store.Waste()
	u.wasteBytes = min(u.wasteBytes, wasteBytes)
	if wasteBytes-u.wasteBytes < max(leastWasteBytes, liveBytes/wasteDivisor) {
		return
	}
	for done := false; !done && !u.store.Suspended(); { // a node runs scripts that read while it catches up
		done, _ = u.store.CompactStep(compactCost, shard.CompactOptions{MinWastePercent: 100 / wasteDivisor, Purge: true})
	}
	u.releasePages()
	u.wasteBytes, _ = u.store.Waste()
}
