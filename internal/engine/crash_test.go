package engine

import (
	"fmt"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/hapaxkv/hapax/internal/base/vfs/vfstest"
	"github.com/hapaxkv/hapax/internal/datadir"
	"github.com/hapaxkv/hapax/internal/snapshot"
	"github.com/hapaxkv/hapax/internal/testkit/testsize"
	"github.com/hapaxkv/hapax/internal/wal"
	"github.com/hapaxkv/hapax/internal/wal/journal"
	"github.com/hapaxkv/hapax/internal/wal/op"
)

// life is a workload with three snapshots and the batches of the mover, writes between all of their steps, and a clean
// restart. It stops at the first failure.
func life(w *world) {
	w.try(w.open)
	for range 30 {
		w.random()
	}
	w.changeSet(replace)
	w.commit()
	for range 3 {
		w.snapshot(func() {
			if w.random(); w.onDisk && w.err == nil && !w.eng.Mover.Step() && w.rnd.IntN(4) == 0 {
				w.clock.AdvanceMilli(lateMilli)
			}
			if w.rnd.IntN(8) == 0 {
				w.changeSet(setChange(w.rnd.IntN(int(changes))))
			}
			if w.rnd.IntN(2) == 0 {
				w.commit()
			}
		})
		for i := range 25 {
			if w.random(); w.onDisk && i%12 == 11 {
				w.move(w.random)
			}
		}
		w.commit()
	}
	w.restart()
	w.random()
	w.commit()
	w.snapshot(w.random)
	w.commit()
}

// restart stops cleanly and starts again.
func (w *world) restart(change ...func(o *Options)) {
	w.try(func() error {
		defer func() { w.eng = nil }()
		return w.eng.Close()
	})
	if w.err != nil {
		return
	}
	w.acked = len(w.states) - 1
	for _, f := range change {
		f(&w.opts)
	}
	w.try(w.open)
	if w.err == nil && w.fs.Halted() { // while it removed old files, which does not stop a start
		w.err = vfstest.ErrHalted
	}
	if w.err == nil {
		w.check("orderly restart")
	}
}

// goOn checks that a recovered store works: it takes a snapshot, stops cleanly and starts
// again.
func (w *world) goOn(where string) {
	w.t.Helper()
	w.random()
	w.snapshot(w.random)
	w.random()
	w.commit()
	w.restart()
	require.NoError(w.t, w.err, where)
}

// complete checks that all files in the manifest exist before a start repairs anything.
// So no file is removed too early.
func (w *world) complete(where string) {
	w.t.Helper()
	m, err := datadir.ReadManifest(w.mem, "data")
	require.NoError(w.t, err, where)
	if m == nil {
		return
	}
	for _, s := range m.Snapshots {
		name := "data/snapshot/" + s.Name()
		f, err := w.mem.Open(name)
		require.NoError(w.t, err, where)
		r, err := snapshot.Open(f, name)
		require.NoError(w.t, err, where)
		require.NoError(w.t, r.Load(discard{}, snapshot.LoadOptions{}), where)
		require.Equal(w.t, s, datadir.SnapshotRef{ID: r.Info().ID, LastLSN: r.Info().LastLSN, SizeBytes: r.Info().SizeBytes, Checkpoint: r.Info().Checkpoint}, where)
		w.completeResults(r, where)
	}
	first := journal.LSN(1)
	if n := len(m.Snapshots); n > 0 && m.FirstSegment > 1 {
		first = m.Snapshots[n-1].LastLSN + 1
	}
	if m.LogID != 0 {
		_, err = wal.Inspect(wal.Options{FS: w.mem, Dir: "data/wal", FirstLSN: first, FirstSegment: m.FirstSegment,
			LogID: m.LogID, ReachLSN: m.ReachLSN, MustExist: true}, func(*wal.Found) error { return nil }, nil)
		require.NoError(w.t, err, where)
	}
}

// discard is a sink that keeps nothing.
type discard struct{}

func (discard) Entries([]op.Op) error                   { return nil }
func (discard) Elements(*op.Op) error                   { return nil }
func (discard) Library(*op.Op) error                    { return nil }
func (discard) Slots(*op.Op) error                      { return nil }
func (discard) Taken(journal.LSN, *op.Op) error         { return nil }
func (discard) Pieces([]snapshot.Piece) error           { return nil }
func (discard) Record(journal.LSN, int64, *op.Op) error { return nil }

// loseNewest removes the newest snapshot. The one before it and the log must be enough,
// whenever the crash came.
func (w *world) loseNewest() {
	w.t.Helper()
	m, err := datadir.ReadManifest(w.mem, "data")
	require.NoError(w.t, err)
	if m != nil && len(m.Snapshots) > 0 && m.LogID != 0 {
		w.remove(newestSnapshot(m))
	}
}

func TestEveryCrashPoint(t *testing.T) {
	testsize.Slow(t)
	for _, seed := range []uint64{11, 14, onDiskSeeds + 1} { // the second one writes its log directly
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			t.Parallel()
			crashEverywhere(t, seed)
		})
	}
}

// sampleStride is the distance between the operations that crash or fail.
// It is odd and no multiple of 3, because the tests choose their variants by these remainders.
func sampleStride() int { return testsize.Of(5, crashStride) }

func crashEverywhere(t *testing.T, seed uint64) {
	whole := newWorld(t, seed)
	life(whole)
	require.NoError(t, whole.err)
	require.Zero(t, whole.failed)
	whole.leave()
	points := whole.fs.Changes()
	require.Greater(t, points, 150)
	if whole.onDisk {
		require.NotEmpty(t, files(t, whole.mem, "data/snapshot", datadir.CheckpointSuffix))
		require.NotEmpty(t, files(t, whole.mem, "data/results", ""))
	} else {
		require.Len(t, files(t, whole.mem, "data/snapshot", datadir.SnapshotSuffix), 2)
	}
	require.Greater(t, segments(t, whole.mem)[0], uint64(1), "old segments go")

	for at := int(seed) % sampleStride(); at < points; at += sampleStride() { // make test-long runs them all
		w := newWorld(t, seed)
		w.fs.HaltAfter(at)
		life(w)
		require.ErrorIs(t, w.err, vfstest.ErrHalted, "point %d", at)
		w.leave()
		for crash := range uint64(2) {
			where := fmt.Sprintf("point %d, crash %d", at, crash)
			back := w.crashed(crash*1000 + uint64(at))
			back.complete(where)
			if crash == 0 {
				back.loseNewest()
			}
			require.NoError(t, back.open(), where)
			back.check(where)
			if (at+int(crash))%3 == 0 {
				back.goOn(where)
			}
			back.leave()
		}
	}
}

// After a power cut or a kill, the power fails again at every operation of the next
// start.
func TestEveryCrashPointOfRecovery(t *testing.T) { crashRecovery(t, 12) }

func TestEveryCrashPointOfRecoveryOnDisk(t *testing.T) {
	t.Parallel()
	crashRecovery(t, onDiskSeeds+3)
}

func crashRecovery(t *testing.T, seed uint64) {
	whole := newWorld(t, seed)
	life(whole)
	require.NoError(t, whole.err)
	whole.leave()
	for at := 3; at < whole.fs.Changes(); at += (9 + 40*int(seed/onDiskSeeds)) * sampleStride() {
		w := newWorld(t, seed)
		w.fs.HaltAfter(at)
		life(w)
		w.leave()
		for point := 0; ; point++ {
			where := fmt.Sprintf("point %d, then %d", at, point)
			back := w.killed()
			if at%2 == 0 {
				back = w.crashed(uint64(at))
			}
			back.fs.HaltAfter(point)
			err := back.open()
			if err == nil {
				back.fs.Clear() // it may have halted while it removed old files
				back.check(where)
				back.leave()
				break
			}
			require.ErrorIs(t, err, vfstest.ErrHalted, where)
			back.leave()
			again := back.crashed(uint64(point))
			again.complete(where)
			require.NoError(t, again.open(), where)
			again.check(where)
			require.NoError(t, again.eng.Close())
		}
	}
}

// Each operation that changes files fails once. The server may end or continue. In both
// cases, everything acknowledged is there, also after a power cut.
func TestEveryFailedOperation(t *testing.T) { failEverywhere(t, 13) }

func TestEveryFailedOperationOnDisk(t *testing.T) {
	testsize.Slow(t)
	t.Parallel()
	failEverywhere(t, onDiskSeeds+1)
}

func failEverywhere(t *testing.T, seed uint64) {
	whole := newWorld(t, seed)
	life(whole)
	require.NoError(t, whole.err)
	whole.leave()
	survived, failed := 0, 0
	for i, failure := range []error{syscall.EIO, syscall.ENOSPC} {
		for at := 1; at <= whole.fs.Changes(); at += sampleStride() {
			if whole.onDisk && at%2 == i { // each operation fails in one of the two ways
				continue
			}
			where := fmt.Sprintf("operation %d, %v", at, failure)
			w := newWorld(t, seed)
			w.fs.Inject(vfstest.Fault{Op: vfstest.OpChange, Nth: at, Err: failure})
			life(w)
			if w.err == nil {
				survived++
				failed += w.failed
			}
			w.leave()
			back := w.crashed(uint64(at))
			back.complete(where)
			require.NoError(t, back.open(), where)
			back.check(where)
			if at%3 == 0 {
				back.goOn(where)
			}
			back.leave()
		}
	}
	require.Positive(t, survived)
	require.Positive(t, failed, "snapshots that failed while the rest went on")
}
