package engine

import (
	"sync"
	"sync/atomic"

	"github.com/hapaxkv/hapax/internal/base/budget"
	"github.com/hapaxkv/hapax/internal/datadir"
	"github.com/hapaxkv/hapax/internal/engine/transfer"
)

// A node with a damaged result file takes a snapshot of the leader in place of its files (replica/mend.go). Until then
// it serves all other keys. A leader that cannot read all its records sends no snapshot, so nobody gets a worse copy.

// maxMends is how often a process does that. A disk that damages files more often needs a person.
const maxMends = 3

// mends is what a node notes about this.
type mends struct {
	done         atomic.Int64
	noRoom, many sync.Once // log lines
}

// Damaged tells whether keys refer to a result file that was found damaged. Safe from any goroutine.
func (e *Engine) Damaged() bool {
	damaged := e.results.DamagedFiles()
	if len(damaged) == 0 {
		return false
	}
	live := e.Store.LiveBytes()
	for _, id := range damaged {
		if live[id] > 0 {
			return true
		}
	}
	return false
}

// damageShortage is Shortage for a node that has room for entries.
func (e *Engine) damageShortage() (transfer.Shortage, bool) {
	g := e.journal.Group()
	if g.Leads() || g.Mending() || g.Reloading() || !e.Damaged() {
		return transfer.Shortage{}, false
	}
	if e.mends.done.Load() >= maxMends {
		e.mends.many.Do(func() {
			e.opts.Warnf("This node has replaced damaged result files %d times since its start, so its disk is probably bad. "+
				"It keeps its files now. Replace the disk, and start the node with an empty directory", maxMends)
		})
		return transfer.Shortage{}, false
	}
	fits := e.disk.Budget().Grant(budget.Checkpoint) / 5 * 4 // the log grows meanwhile
	if e.Sender.OlderNodes() {
		fits = fits / 8 * 5 // the load writes result files too
	}
	if need := e.Sender.TransferBytes(); need > fits {
		if e.awaitsFetched() { // the fetch uses the space, and logs it if there is too little
			return transfer.Shortage{}, false
		}
		e.mends.noRoom.Do(func() {
			e.opts.Warnf("This node cannot replace its damaged result file: the leader's data has about %d MB, "+
				"and %d MB of the disk are free. Free some space", need>>20, max(fits, 0)>>20)
		})
		return transfer.Shortage{}, false
	}
	return transfer.Shortage{max(g.FirstForMend(), 1) - 1, fits}, true
}

// awaitsFetched tells whether this node has begun to fetch a snapshot that it still needs.
func (e *Engine) awaitsFetched() bool {
	e.dir.Lock()
	defer e.dir.Unlock()
	return e.journal.Group().MayInstall(e.fetched)
}

func (h nodeHost) Damaged() bool { return h.e.Damaged() }

func (h nodeHost) Mended() {
	h.e.mends.done.Add(1)
	h.e.opts.Warnf("This node has replaced its damaged result files with the data of the leader. Check the disk")
}

// Shortage returns false if this node needs no snapshot, or if none would help.
func (e *Engine) Shortage() (transfer.Shortage, bool) {
	last, lacks := e.journal.Group().LacksRoom()
	if !lacks {
		return e.damageShortage()
	}
	log := e.journal.Log()
	freed := int64(0)
	if log.SegmentFor(log.Last()+1) != log.SegmentFor(log.FirstLSN()) {
		freed = log.BytesSince(log.FirstLSN())
	}
	e.dir.Lock()
	for _, s := range e.dir.Manifest().Snapshots {
		freed += s.SizeBytes
	}
	e.dir.Unlock()
	resultBytes, _ := e.results.Totals()
	freed += resultBytes
	disk := e.disk.Budget()
	disk.FreeBytes -= 2 * datadir.MaxManifestBytes
	// With half of what is freed, a node whose disk is full of other files does not fetch one snapshot after the other.
	fits := min(disk.GrantSnapshot(budget.Checkpoint), freed/2)
	return transfer.Shortage{last, fits}, fits > 0
}
