package engine

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/hapaxkv/hapax/internal/base/vfs/vfstest"
	"github.com/hapaxkv/hapax/internal/datadir"
	"github.com/hapaxkv/hapax/internal/engine/cause"
)

func inMemory(o *Options) { o.Log = false }
func withLog(o *Options)  { o.Log = true }

// saved marks the current state as saved in a snapshot. Without a log, only such a state
// survives.
func (w *world) saved() {
	if w.err == nil && w.eng.Snapshots.Status().LastErr == nil {
		w.acked = len(w.states) - 1
	}
}

// leaveMemory ends a store without a log, cleanly or not. Everything that was not saved
// is lost.
func (w *world) leaveMemory() {
	w.try(func() error { return w.eng.Close() })
	if w.err == nil {
		w.eng, w.states = nil, w.states[:w.acked+1]
	}
}

// alternate is a workload in which the log is switched off and on again.
func alternate(w *world) {
	w.try(w.open)
	for range 10 {
		w.random()
	}
	w.snapshot(nil)
	for range 10 {
		w.random()
	}
	w.restart(inMemory)
	for range 10 {
		w.random()
	}
	w.snapshot(w.random)
	w.snapshot(nil)
	w.saved()
	w.random()
	w.leaveMemory()
	w.opts.Log = true
	w.try(w.open)
	if w.err == nil {
		w.check("with a log again")
	}
	for range 10 {
		w.random()
	}
	w.commit()
	w.snapshot(w.random)
	w.restart()
	w.random()
	w.commit()
}

// Without a log, only data in a snapshot counts as acknowledged, and only snapshots write
// files. After a crash before the manifest names the snapshot, the store is unchanged,
// and so is the old log.
func TestLogOffAndOnAgainAtEveryCrashPoint(t *testing.T) {
	const seed = 31
	whole := newWorld(t, seed)
	alternate(whole)
	require.NoError(t, whole.err)
	require.Zero(t, whole.failed)
	whole.leave()
	points := whole.fs.Changes()
	require.Greater(t, points, 60)
	for at := 0; at < points; at += sampleStride() {
		w := newWorld(t, seed)
		w.fs.HaltAfter(at)
		alternate(w)
		require.ErrorIs(t, w.err, vfstest.ErrHalted, "point %d", at)
		w.leave()
		for crash := range uint64(4) {
			where := fmt.Sprintf("point %d, crash %d", at, crash)
			back := w.crashed(crash*1000+uint64(at), withLog)
			if crash%2 == 1 {
				back.opts.Log = false
			}
			require.NoError(t, back.open(), where)
			back.check(where)
			if back.opts.Log {
				back.goOn(where)
			}
			back.leave()
		}
	}
}

func TestWithoutLogWhatIsThereIsLoadedAndLeftAlone(t *testing.T) {
	w := twoSnapshots(t)
	before, changes := w.mem.Kill(), w.fs.Changes()
	w.opts.Log = false
	require.NoError(t, w.open())
	w.check("read only")
	w.random()
	_, err := Open(w.opts)
	require.ErrorIs(t, err, datadir.ErrInUse, "a directory with a store in it is locked")
	require.NoError(t, w.eng.Close())
	require.Equal(t, changes+2, w.fs.Changes(), "only the directory was made sure of, by each Open")
	for _, dir := range []string{"data", "data/wal", "data/snapshot"} {
		was, err := before.List(dir)
		require.NoError(t, err)
		is, err := w.mem.List(dir)
		require.NoError(t, err)
		require.Equal(t, was, is)
	}
}

// A log that begins after a snapshot does not continue from the older snapshot. So the
// older one is useless from then on, and must not be used.
func TestLogBegunAfterASnapshotMakesTheOneBeforeUseless(t *testing.T) {
	w := newWorld(t, 35, inMemory)
	require.NoError(t, w.open())
	for range 2 {
		w.random()
		w.snapshot(nil)
	}
	require.NoError(t, w.eng.Close())
	both := w.manifest().Snapshots
	require.Len(t, both, 2)

	back := w.killed(withLog)
	require.NoError(t, back.open())
	back.check("with a log")
	require.Equal(t, both[:1], back.manifest().Snapshots)
	require.Equal(t, []string{datadir.SnapshotName(both[0].ID)}, files(t, back.mem, "data/snapshot", ""))
	back.goOn("with a log")
	back.leave()
}

func TestFirstSnapshotWithoutLog(t *testing.T) {
	w := newWorld(t, 32, inMemory)
	require.NoError(t, w.open())
	for range 20 {
		w.random()
	}
	require.Zero(t, w.fs.Changes(), "nothing is touched before it is asked for")
	w.snapshot(w.random)
	w.snapshot(nil)
	w.saved()
	require.Zero(t, w.failed)
	w.random()
	w.leaveMemory()
	require.NoError(t, w.open())
	w.check("from the snapshot")
	require.NoError(t, w.eng.Close())
}

// Another server has created a store in a directory that was empty.
func TestFirstSnapshotFindsAnotherStore(t *testing.T) {
	w := newWorld(t, 33, inMemory)
	require.NoError(t, w.open())
	w.random()
	other := w.opts
	other.Log = true
	e := opened(t, other)
	put(t, e, "theirs", "1", 0)
	start := func() error {
		_, err := w.eng.Snapshots.Start(cause.Save)
		require.NoError(t, err)
		for !w.eng.Snapshots.Step() {
		}
		return w.eng.Snapshots.Status().LastErr
	}
	require.ErrorIs(t, start(), datadir.ErrInUse)
	require.NoError(t, e.Close())
	require.ErrorContains(t, start(), "another server has written to it")
	require.NoError(t, w.eng.Close())
	back := opened(t, other)
	_, _, ok := get(back, "theirs")
	require.True(t, ok)
	require.NoError(t, back.Close())
}

// Without a log, an older snapshot is not as good as the newest. So it is not loaded
// automatically.
func TestWithoutLogADamagedSnapshotIsFinal(t *testing.T) {
	w := newWorld(t, 34, inMemory)
	require.NoError(t, w.open())
	w.put(0, "a", "1", 0)
	w.snapshot(nil)
	w.put(0, "a", "2", 0)
	w.snapshot(nil)
	require.NoError(t, w.eng.Close())
	m := w.manifest()
	w.edit(newestSnapshot(m), flip(int(m.Snapshots[0].SizeBytes)/2))
	for _, log := range []bool{false, true} {
		back := w.copied(t, func(o *Options) { o.Log = log })
		back.refused(datadir.SnapshotName(2), "there is no log with the changes since then", "repair")
	}
}

// A log that begins after a snapshot is useless without that snapshot, whichever segment
// it begins with.
func TestDamagedSnapshotBeforeTheLogBeganIsFinal(t *testing.T) {
	w := newWorld(t, 38, inMemory)
	require.NoError(t, w.open())
	w.put(0, "a", "1", 0)
	w.snapshot(nil)
	w.saved()
	w.restart(withLog)
	w.put(0, "b", "1", 0)
	w.stop()
	m := w.manifest()
	w.edit(newestSnapshot(m), flip(int(m.Snapshots[0].SizeBytes)/2))
	w.refused(datadir.SnapshotName(1), "the log does not reach back to its first record", "hapax-server restore")
}

// After a run without a log, the old log is never read again.
func TestTheOldLogStaysOut(t *testing.T) {
	w := newWorld(t, 35)
	require.NoError(t, w.open())
	for range 60 {
		w.random()
	}
	w.restart(inMemory)
	w.flushAll()
	w.put(0, "only", "this", 0)
	w.snapshot(nil)
	w.saved()
	w.leaveMemory()
	require.NoError(t, w.err)
	require.Empty(t, segments(t, w.mem))
	require.Zero(t, w.manifest().LogID)
	w.opts.Log = true
	require.NoError(t, w.open())
	w.check("only this")
	require.Len(t, found(w.eng), 1)
	require.NoError(t, w.eng.Close())
}

// A process is killed after it renamed the new manifest, but before that is durable. The
// power fails while the next start acts on that manifest.
func TestPowerCutAfterAKillAroundTheManifest(t *testing.T) {
	const seed = 31
	whole := newWorld(t, seed)
	alternate(whole)
	require.NoError(t, whole.err)
	whole.leave()
	text := func(mem *vfstest.Mem) string {
		m, err := datadir.ReadManifest(mem, "data")
		require.NoError(t, err)
		return fmt.Sprint(m)
	}
	tried := 0
	for at := 0; at < whole.fs.Changes(); at += crashStride {
		w := newWorld(t, seed)
		w.fs.HaltAfter(at)
		alternate(w)
		w.leave()
		certain := true
		for crash := range uint64(4) {
			certain = certain && text(w.mem.Crash(crash)) == text(w.mem)
		}
		for point := 0; !certain; point++ {
			where := fmt.Sprintf("point %d, then %d", at, point)
			back := w.killed(withLog)
			back.fs.HaltAfter(point)
			if back.open() == nil {
				back.leave()
				break
			}
			back.leave()
			for crash := range uint64(3) {
				tried++
				again := back.crashed(crash, withLog)
				require.NoError(t, again.open(), where)
				again.check(where)
				again.leave()
			}
		}
	}
	require.Greater(t, tried, 50)
}

func TestFirstSnapshotWithoutLogAtEveryCrashPoint(t *testing.T) {
	life := func(w *world) {
		w.try(w.open)
		for range 5 {
			w.random()
		}
		for range 2 {
			w.snapshot(nil)
			w.saved()
			w.random()
		}
	}
	const seed = 37
	whole := newWorld(t, seed, inMemory)
	life(whole)
	require.NoError(t, whole.err)
	require.Zero(t, whole.failed)
	whole.leave()
	for at := 0; at < whole.fs.Changes(); at += crashStride {
		w := newWorld(t, seed, inMemory)
		w.fs.HaltAfter(at)
		life(w)
		require.ErrorIs(t, w.err, vfstest.ErrHalted, "point %d", at)
		w.leave()
		for crash := range uint64(8) {
			where := fmt.Sprintf("point %d, crash %d", at, crash)
			back := w.crashed(crash, withLog)
			back.opts.Log = crash%2 == 0
			require.NoError(t, back.open(), where)
			back.check(where)
			back.leave()
		}
	}
}
