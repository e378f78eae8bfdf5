package engine

import (
	"fmt"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/hapaxkv/hapax/internal/base/vfs/vfstest"
	"github.com/hapaxkv/hapax/internal/datadir"
	"github.com/hapaxkv/hapax/internal/snapshot/results"
	"github.com/hapaxkv/hapax/internal/testkit/testsize"
)

// largeResultBytes is such that 17 records reach the least limit of a start, which is a third of a megabyte.
const largeResultBytes = 20 << 10

// storeForBatches stores n records of largeResultBytes.
func (w *world) storeForBatches(prefix string, n int) {
	for i := range n {
		w.put(0, fmt.Sprint(prefix, i), completed(fmt.Sprint(prefix, i, strings.Repeat("-", largeResultBytes))), startMilli+dayMilli)
	}
	w.commit()
}

// withCheckpoint returns a store that has a record on disk, and an empty log.
func withCheckpoint(t *testing.T) *world {
	w := newWorld(t, onDiskSeeds+1, func(o *Options) { o.SegmentBytes = 1 << 20 })
	require.NoError(t, w.open())
	t.Cleanup(w.leave)
	w.storeForBatches("first", 1)
	w.checkpoints(1)
	return w
}

// movingBeside makes a start move small batches while its replay goes on.
func movingBeside(o *Options) { o.Inline, o.LoadWorkers, o.Results.AfterBytes = false, 2, 1 }

// slowStart is what a start has done while each sync of a result file took as long as the replay could go on.
type slowStart struct {
	err         error
	overlaps    int   // batches during which the replay has added records
	excessBytes int64 // the most by which waiting records have exceeded the limit of a start
	crowded     bool  // the log has created a file during a batch
	batches     int64
}

// startSlowly starts the store, compares it with the model, and closes it.
func (w *world) startSlowly() slowStart {
	return w.startSlowlyAnd(func(t *testing.T, e *Engine) {
		assert.NoError(t, e.Store.Check())
		assert.Equal(t, w.now().alive(e.Clock.NowMilli()), found(e))
	})
}

// startSlowlyAnd calls started if the start has succeeded.
func (w *world) startSlowlyAnd(started func(t *testing.T, e *Engine)) (s slowStart) {
	synctest.Test(w.t, func(t *testing.T) {
		var e *Engine
		if e, s.err = Open(w.opts); s.err != nil {
			return
		}
		defer func() { _ = e.Close() }() // the machine may be down
		e.upkeep.everyBytes = largeResultBytes
		w.fs.Inject(vfstest.Fault{Op: vfstest.OpSync, Path: results.DirName, Sticky: true, Before: func() {
			if synctest.Wait(); e.Store.QueuedBytes() > 0 {
				s.overlaps++
			}
			s.excessBytes = max(s.excessBytes, e.Mover.WaitingBytes()-e.Mover.LoadLimitBytes())
		}})
		w.fs.Inject(vfstest.Fault{Op: vfstest.OpCreate, Path: datadir.WALDir, Before: func() { s.crowded = e.Mover.Status().Busy }})
		if s.err = e.Recover(); s.err == nil {
			s.batches = e.Mover.Status().Batches
			started(t, e)
		}
	})
	return s
}

func TestReplayGoesOnDuringABatchUntilItsMemoryIsUsed(t *testing.T) {
	w := withCheckpoint(t)
	w.storeForBatches("k", 100)
	s := w.killed(movingBeside).startSlowly()
	require.NoError(t, s.err)
	assert.Greater(t, s.overlaps, 3)
	assert.Less(t, s.excessBytes, int64(2*largeResultBytes))
	assert.False(t, s.crowded, "the copy of the log's tail must have the disk space for itself")

	s = w.killed(movingBeside, func(o *Options) { o.Rules.MaxMemoryBytes = 16 << 20 }).startSlowly()
	require.NoError(t, s.err)
	assert.Positive(t, s.batches)
	assert.Zero(t, s.overlaps, "near maxmemory")
}

// A start that has moved records takes a checkpoint.
func TestReplayBelowItsLimitMovesNothing(t *testing.T) {
	w := withCheckpoint(t)
	w.storeForBatches("k", 13) // more than half of the limit
	s := w.killed(movingBeside).startSlowly()
	require.NoError(t, s.err)
	require.Zero(t, s.batches)
}

// The log changes records between their copy and their adoption, and the machine fails at each operation (I9, I15).
func TestEveryCrashPointOfAReplayBesideTheMover(t *testing.T) {
	w := withCheckpoint(t)
	for i := range 12 {
		prefix := fmt.Sprint("k", i, "-")
		w.storeForBatches(prefix, 5)
		w.put(0, prefix+"0", completed(strings.Repeat("+", largeResultBytes)), startMilli+dayMilli)
		w.appendTo(0, prefix+"1", "more")
		w.setDeadline(0, prefix+"2", startMilli+2*dayMilli)
	}
	w.commit()
	require.NoError(t, w.err)
	whole := w.crashed(1, movingBeside).startSlowly()
	require.NoError(t, whole.err)
	require.Greater(t, whole.overlaps, 3)
	for at, started := 0, false; !started; at += testsize.Of(7, crashStride) {
		back := w.crashed(1, movingBeside)
		back.fs.HaltAfter(at)
		back.startSlowlyAnd(func(*testing.T, *Engine) { started = true })
		for how, again := range []*world{back.killed(), back.crashed(uint64(at))} {
			where := fmt.Sprintf("point %d, failure %d", at, how)
			again.complete(where)
			require.NoError(t, again.open(), where)
			again.check(where)
			again.leave()
		}
	}
}
