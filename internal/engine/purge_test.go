package engine

import (
	"fmt"
	"maps"
	"path"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/hapaxkv/hapax/internal/base/budget"
	"github.com/hapaxkv/hapax/internal/base/vfs"
	"github.com/hapaxkv/hapax/internal/base/vfs/vfstest"
	"github.com/hapaxkv/hapax/internal/datadir"
	"github.com/hapaxkv/hapax/internal/engine/cause"
	"github.com/hapaxkv/hapax/internal/engine/snapshotter"
	"github.com/hapaxkv/hapax/internal/shard"
	"github.com/hapaxkv/hapax/internal/snapshot/results"
	"github.com/hapaxkv/hapax/internal/testkit/residue"
)

const hourMilli = 3600 * 1000

func purgesDaily(o *Options) { o.Rules.PurgeWithinMilli = dayMilli }

// tick does what a server does in the background, until no purge runs.
func (w *world) tick() {
	for steps := 0; w.err == nil && !w.fs.Halted() && (steps == 0 || w.eng.Purge.Status().Running); steps++ {
		require.Less(w.t, steps, 100_000, "the purge does not end")
		tx := w.eng.Store.NewTx()
		tx.Begin(w.eng.Clock.NowMilli(), 0)
		tx.ExpireStep(1 << 14)
		tx.End()
		w.eng.Cron(w.eng.Clock.NowMilli())
		w.eng.Snapshots.Step()
	}
}

func (w *world) passHours(n int) {
	for range n {
		w.clock.AdvanceMilli(hourMilli)
		w.tick()
	}
}

// purge does what the command PURGE does.
func (w *world) purge() error {
	w.requestPurge()
	w.tick()
	return w.eng.Purge.Status().LastErr
}

func (w *world) requestPurge() {
	w.do(0, func(tx *shard.Tx) error { tx.RequestPurge(); return nil }, func(state) {})
	w.commit()
}

// save does what the command SAVE does, and returns the name of its file.
func (w *world) save() string {
	require.NoError(w.t, w.take(cause.Save))
	return slices.Max(w.copies())
}

// inEachKindOfStore runs a test with the options of each kind of store.
func inEachKindOfStore(t *testing.T, test func(t *testing.T, kind func(o *Options))) {
	for name, kind := range map[string]func(o *Options){
		"results on disk": func(*Options) {},
		"all in memory":   noResultFiles,
		"without a log":   func(o *Options) { o.Log, o.Rules.Save = false, []snapshotter.SaveRule{{Seconds: 1 << 30}} },
	} {
		t.Run(name, func(t *testing.T) { test(t, kind) })
	}
}

func (w *world) residue() []string { return residue.Find(w.mem, "data", "secret") }

// withSecrets returns a store whose files have values that were replaced, deleted and have expired.
func withSecrets(t *testing.T, change ...func(o *Options)) *world {
	w := stored(t, 8, change...)
	for _, key := range []string{"replaced", "deleted", "expired"} {
		deadline := startMilli + int64(dayMilli)
		if key == "expired" {
			deadline = startMilli + 1000
		}
		w.put(0, key, completed("secret"+strings.Repeat("-", 200)), deadline)
	}
	w.put(1, "secret key", "v", startMilli+1000)
	w.checkpoints(1)
	require.NoError(t, w.take(cause.Save))
	w.put(0, "in the log", "secret", 0)
	w.put(0, "replaced", completed(""), startMilli+dayMilli)
	w.del(0, "deleted")
	w.del(0, "in the log")
	w.commit()
	w.clock.AdvanceMilli(1000)
	return w
}

func TestPurgeLeavesNoRemovedData(t *testing.T) {
	for name, change := range map[string]func(o *Options){
		"results on disk": func(*Options) {},
		"all in memory":   func(o *Options) { o.Results = ResultOptions{} },
		"without a log":   func(o *Options) { o.Log = false },
	} {
		w := withSecrets(t, change)
		if w.opts.Log {
			require.NoError(t, vfs.Replace(w.mem, "data/wal/wal-0000000000000001.seg.cut-64", func(f vfs.File) error {
				_, err := f.WriteAt([]byte("secret"), 0)
				return err
			}))
		}
		require.NotEmpty(t, w.residue(), name)
		require.NoError(t, w.purge(), name)
		require.Empty(t, residue.Find(w.mem.Crash(1), "data", "secret"), name)
		require.EqualValues(t, startMilli+1000, w.eng.Purge.Status().UpToMilli, name)
		require.EqualValues(t, 4, w.eng.Snapshots.Status().Started, "%s: it takes two snapshots", name)
		w.reopened(change)
	}
}

func TestQuietStorePurgesWithinADay(t *testing.T) {
	for _, restarts := range []bool{false, true} {
		w := withSecrets(t, purgesDaily)
		w.tick()
		for range 3 {
			require.NotEmpty(t, w.residue())
			if w.passHours(7); restarts {
				clock := w.clock
				require.NoError(t, w.eng.Close())
				w = w.killed(purgesDaily)
				w.clock.AdvanceMilli(clock.WallMilli() - w.clock.WallMilli())
				require.NoError(t, w.open())
				t.Cleanup(w.leave)
			}
		}
		require.Empty(t, w.residue(), "restarts: %v", restarts)
	}
}

func TestAutomaticPurgeSparesAFreshBackup(t *testing.T) {
	inEachKindOfStore(t, func(t *testing.T, kind func(o *Options)) {
		for _, restarts := range []bool{false, true} {
			w := stored(t, 8, purgesDaily, kind)
			w.tick()
			w.passHours(17)
			w.put(0, "k", "secret", 0)
			saved := w.save()
			if w.tick(); restarts {
				w = w.killed(purgesDaily, kind)
				w.clock.AdvanceMilli(startMilli + 17*hourMilli - w.clock.WallMilli())
				require.NoError(t, w.open())
				t.Cleanup(w.leave)
			}
			w.del(0, "k")
			w.commit()
			w.passHours(2)
			require.Len(t, w.residue(), 1, "restarts: %v", restarts)
			require.Contains(t, w.residue()[0], saved)
			require.EqualValues(t, startMilli+17*hourMilli, w.eng.Purge.Status().UpToMilli)
			w.passHours(21)
			require.Empty(t, w.residue())
		}
	})
}

// The client of a SAVE cannot know that a purge is running, or that a start has found an unfinished one.
func TestPurgeSparesALaterSave(t *testing.T) {
	inEachKindOfStore(t, func(t *testing.T, kind func(o *Options)) {
		for steps, ended := 0, false; !ended; steps += 1 + steps/4 {
			w := withSecrets(t, kind)
			w.expire()
			if w.requestPurge(); steps == 0 && w.opts.Log {
				w = w.reopened(kind)
			}
			for range steps {
				w.expire()
				w.eng.Cron(w.eng.Clock.NowMilli())
				w.eng.Snapshots.Step()
			}
			w.eng.Snapshots.Await()
			ended = w.eng.Purge.Status().Served > 0
			saved := w.save()
			w.tick()
			require.NoError(t, w.eng.Purge.Status().LastErr)
			require.Contains(t, w.copies(), saved, "after %d steps", steps)
			require.Empty(t, w.residue())
		}
	})
}

// Such a file may have the erased data, but its client has not copied it yet.
func TestPurgeNamesASaveThatWasRunning(t *testing.T) {
	inEachKindOfStore(t, func(t *testing.T, kind func(o *Options)) {
		w := withSecrets(t, kind)
		_, err := w.eng.Snapshots.Start(cause.BgSave)
		require.NoError(t, err)
		for w.eng.Snapshots.Status().KeysDone == 0 {
			w.eng.Snapshots.Step()
		}
		saved := strings.TrimSuffix(files(t, w.mem, "data/snapshot", vfs.TempSuffix)[0], vfs.TempSuffix)
		saved = strings.Replace(saved, datadir.CheckpointSuffix, datadir.SnapshotSuffix, 1)
		require.ErrorContains(t, w.purge(), saved)
		require.Contains(t, w.copies(), saved)
		require.NoError(t, w.purge())
		require.NotContains(t, w.copies(), saved)
		require.Empty(t, w.residue())
	})
}

func TestSparedSaveGoesAfterTwoOtherSnapshots(t *testing.T) {
	w := withSecrets(t, noResultFiles)
	w.requestPurge()
	saved := w.save()
	w.tick()
	require.NoError(t, w.take(cause.Growth))
	require.Contains(t, w.copies(), saved)
	require.NoError(t, w.take(cause.Growth))
	require.NotContains(t, w.copies(), saved)
}

func TestLowerPurgeWithinTakesEffectAtOnce(t *testing.T) {
	w := withSecrets(t, purgesDaily)
	w.tick()
	for range 2 { // the start and the end of a purge each begin a pause
		w.put(0, "k", "secret", 0)
		w.del(0, "k")
		w.commit()
		w.eng.Snapshots.SetRules(snapshotter.Rules{PurgeWithinMilli: 60_000})
		w.clock.AdvanceMilli(60_000)
		w.tick()
		require.Empty(t, w.residue())
		w.eng.Snapshots.SetRules(snapshotter.Rules{PurgeWithinMilli: dayMilli})
		require.NoError(t, w.purge())
	}
}

func TestPurgeOnADiskThatTheServerFilled(t *testing.T) {
	for name, c := range map[string]struct {
		kind    func(o *Options)
		deleted func(i, n int) bool
	}{
		"a few results":       {func(*Options) {}, func(i, n int) bool { return i == n-1 }},
		"most keys of memory": {noResultFiles, func(i, _ int) bool { return i%50 > 0 }},
	} {
		t.Run(name, func(t *testing.T) {
			w := stored(t, 0, c.kind)
			w = w.reopened(c.kind, func(o *Options) { o.SegmentBytes = 1 << 20 })
			w.eng.Snapshots.SetRules(snapshotter.Rules{LogMinBytes: 1 << 20, LogGrowthPercent: 100})
			w.leaveFree(12 << 20)
			n := w.fill()
			w.put(0, "k", "secret", 0)
			w.del(0, "k")
			for i := range n {
				if c.deleted(i, n) {
					w.del(0, fmt.Sprint("r", i, "-0"))
				}
			}
			w.eng.Snapshots.SetRules(snapshotter.Rules{}) // the purge must free space by itself
			require.NoError(t, w.purge(), w.log.text())
			require.Empty(t, w.residue())
			w.reopened(c.kind)
		})
	}
}

// Records with all lifetimes up to 30 days expire one after the other.
func TestPurgesCopyARecordAboutOnce(t *testing.T) {
	const records = 240
	w := stored(t, 0, purgesDaily)
	for i := range records {
		w.store(fmt.Sprint("r", i, "-"), 1, int64(i+1)*3*hourMilli)
	}
	w.checkpoints(1)
	seen, written := map[uint32]bool{}, int64(0)
	_, storedBytes := w.eng.results.Totals()
	for range 31 * 4 {
		for id, file := range w.eng.results.All() {
			if !seen[id] {
				seen[id], written = true, written+file.ValueBytes
			}
		}
		w.clock.AdvanceMilli(6 * hourMilli)
		w.tick()
	}
	require.Less(t, written, 2*storedBytes)
	require.Empty(t, w.resultFiles())
}

func TestPurgeAtEveryPowerCut(t *testing.T) {
	for operations := 0; ; operations++ {
		w := withSecrets(t, purgesDaily)
		w.fs.HaltAfter(operations)
		if err := w.purge(); !w.fs.Halted() {
			require.NoError(t, err)
			require.Greater(t, operations, 20)
			return
		}
		next := w.crashed(uint64(operations), purgesDaily)
		next.clock.AdvanceMilli(2000)
		require.NoError(t, next.open())
		next.check(fmt.Sprint("after ", operations))
		if next.tick(); w.err == nil { // the request was in the log
			require.Empty(t, next.residue(), operations)
		}
		next.leave()
		w.leave()
	}
}

func TestPurgeSaysWhatStays(t *testing.T) {
	w := withSecrets(t)
	require.NoError(t, w.mem.MkdirAll("data/repair-1"))
	require.ErrorContains(t, w.purge(), "repair-1")
	require.Empty(t, w.residue())
	require.Zero(t, w.eng.Purge.Status().UpToMilli)

	w = withSecrets(t)
	key := shard.MakeKey([]byte("r0"))
	ref, _ := w.eng.Store.RefOf(0, &key, 0)
	w.damageResults(ref.File)
	require.ErrorContains(t, w.purge(), results.Name(ref.File))

	w = withSecrets(t)
	w.fs.Inject(vfstest.Fault{Op: vfstest.OpRemove, Path: ".hsnap", Sticky: true, Err: vfs.ErrLocked})
	require.ErrorContains(t, w.purge(), ".hsnap")
	w.fs.Clear()
	w.fs.Full(true)
	require.ErrorContains(t, w.purge(), "no space")
	w.fs.Full(false)
	w.clock.AdvanceMilli(60_000) // the pause after a failed snapshot
	require.NoError(t, w.purge())
	require.Empty(t, w.residue())
}

// damageResults flips a bit in the first block of a result file. A second call repairs it.
func (w *world) damageResults(id uint32) {
	f, err := w.mem.Open(path.Join("data", results.DirName, results.Name(id)))
	require.NoError(w.t, err)
	defer f.Close()
	b := []byte{0}
	_, err = f.ReadAt(b, 40)
	require.NoError(w.t, err)
	_, err = f.WriteAt([]byte{b[0] ^ 1}, 40)
	require.NoError(w.t, err)
}

func TestBackgroundCheckReadsEachFileOnceAWeek(t *testing.T) {
	const files = 14
	w := stored(t, 0, func(o *Options) { o.Rules.CheckEveryMilli = 7 * dayMilli })
	for i := range files {
		w.store(fmt.Sprint("r", i, "-"), 2, 30*dayMilli)
		w.checkpoints(1)
	}
	w.damageResults(3)
	w.tick()
	w.passHours(7 * 12)
	require.InDelta(t, files/2, w.eng.ResultStatus().CheckedFiles, 1, "the work is spread over the week")
	w.passHours(7 * 12)
	st := w.eng.ResultStatus()
	require.Equal(t, [3]int64{files, 1, 0}, [3]int64{st.CheckedFiles, st.DamagedFiles, st.Reads})
	require.Contains(t, w.log.text(), "A result file cannot be read: results/"+results.Name(3))

	w.damageResults(3)
	require.NoError(t, w.mem.Remove(path.Join("data", results.DirName, results.Name(5))))
	w.passHours(7 * 24)
	require.Equal(t, []uint32{5}, w.eng.results.DamagedFiles())
}

func TestBackgroundCheckWaitsForADescriptor(t *testing.T) {
	w := stored(t, 2, func(o *Options) { o.Rules.CheckEveryMilli = dayMilli })
	w.checkpoints(1)
	w.damageResults(1)
	w.tick()
	w.fs.Inject(vfstest.Fault{Op: vfstest.OpOpen, Path: datadir.ResultDir, Sticky: true, Err: syscall.EMFILE})
	w.passHours(24)
	st := w.eng.ResultStatus()
	require.Zero(t, st.CheckedFiles+st.DamagedFiles)
	require.False(t, w.eng.results.FindDamage(slices.Collect(maps.Values(w.eng.results.All())), w.eng.Stopping))
	w.fs.Clear()
	w.tick()
	require.EqualValues(t, 1, w.eng.ResultStatus().DamagedFiles, "the file has kept its turn")
}

// withLargeSegments returns a store whose log has allocated segments of 4 and 16 MiB, and used little of them.
func withLargeSegments(t *testing.T, kind func(o *Options)) *world {
	w := stored(t, 0, kind).reopened(kind, purgesDaily, func(o *Options) { o.SegmentBytes = 16 << 20 })
	for i, log := 0, w.eng.Log(); log.ReserveBytes() < 2<<20; log.Kick() {
		i++
		require.Less(t, i, 10)
		w.put(0, "filler", strings.Repeat("-", 512<<10), 0)
		w.commit()
	}
	w.del(0, "filler")
	w.checkpoints(2)
	w.tick()
	return w
}

// paysWhile fails unless the log accepts new operations after each step of a purge, and after its end.
func (w *world) paysWhile(begin func()) error {
	begin()
	for steps := 0; steps == 0 || w.eng.Purge.Status().Running; steps++ {
		require.Less(w.t, steps, 100_000, "the purge does not end")
		w.expire()
		w.eng.Cron(w.eng.Clock.NowMilli())
		w.eng.Snapshots.Step()
		w.eng.Log().Kick()
		require.NoError(w.t, w.eng.Log().MayGrow(1<<10), w.log.text())
	}
	return w.eng.Purge.Status().LastErr
}

// Other files have filled the disk. A purge either works, or says what it needs.
func TestPurgeStopsNoPayments(t *testing.T) {
	for name, kind := range map[string]func(o *Options){"results on disk": func(*Options) {}, "all in memory": noResultFiles} {
		t.Run(name, func(t *testing.T) {
			w := withLargeSegments(t, kind)
			w.storeNoise("r", 30)
			w.put(0, "k", completed("secret"), startMilli+30*dayMilli)
			w.checkpoints(1)
			w.del(0, "k")
			w.commit()
			for _, freeBytes := range []int64{0, 1 << 20} {
				w.leaveFree(freeBytes)
				require.ErrorContains(t, w.paysWhile(w.requestPurge), "no space", freeBytes)
				require.NoError(t, w.eng.Snapshots.Status().LastErr, "with save rules, that would stop writes")
			}
			w.leaveFree(6 << 20)
			require.NoError(t, w.paysWhile(func() { w.clock.AdvanceMilli(19 * hourMilli) }), w.log.text())
			require.Empty(t, w.residue())
			w.reopened(kind)
		})
	}
}

func TestPurgeReckonsWithCompressedSizes(t *testing.T) {
	w := stored(t, 0)
	for i := range 100 {
		w.put(0, fmt.Sprint("r", i), completed(strings.Repeat("-", 32<<10)), startMilli+dayMilli)
		w.commit()
	}
	w.put(0, "k", completed("secret"), startMilli+dayMilli)
	w.checkpoints(3)
	w.del(0, "k")
	w.leaveFree(2 << 20)
	require.NoError(t, w.paysWhile(w.requestPurge), w.log.text())
	require.Empty(t, w.residue())
}

// The copies of all files would just fit, but then the log could not grow.
func TestCopiesOfAPurgeLeaveSpaceForTheLog(t *testing.T) {
	w := stored(t, 0).reopened(func(o *Options) { o.SegmentBytes = 512 << 10 })
	for file := range 16 {
		w.storeNoise(fmt.Sprint("r", file, "-"), 16)
		w.checkpoints(1)
		w.del(0, fmt.Sprint("r", file, "-0"))
	}
	w.checkpoints(2)
	w.leaveFree(5 << 20)
	w.fs.Inject(vfstest.Fault{Op: vfstest.OpRename, Path: datadir.ManifestName, Sticky: true, Before: func() {
		require.GreaterOrEqual(t, w.eng.disk.Budget().Grant(budget.Write), int64(256<<10))
	}})
	require.NoError(t, w.paysWhile(w.requestPurge), w.log.text())
}

// The store has files from before its first start with purge-within.
func TestRestartReportsNoPurgeThatHasNotRun(t *testing.T) {
	w := withSecrets(t, purgesDaily)
	w.tick()
	w.passHours(1)
	w = w.killed(purgesDaily)
	w.clock.AdvanceMilli(2 * hourMilli)
	require.NoError(t, w.open())
	t.Cleanup(w.leave)
	w.tick()
	require.NotEmpty(t, w.residue())
	require.Zero(t, w.eng.Purge.Status().UpToMilli)
}
