package engine

import (
	"fmt"
	"strings"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/hapaxkv/hapax/internal/base/vfs/vfstest"
	"github.com/hapaxkv/hapax/internal/datadir"
	"github.com/hapaxkv/hapax/internal/engine/cause"
	"github.com/hapaxkv/hapax/internal/engine/snapshotter"
	"github.com/hapaxkv/hapax/internal/idem/claim"
	"github.com/hapaxkv/hapax/internal/shard"
	"github.com/hapaxkv/hapax/internal/snapshot/results"
)

// takeQueued lets the mover take the queues, and waits until that job is due.
func (w *world) takeQueued() {
	w.eng.Mover.Step()
	w.clock.AdvanceMilli(lateMilli)
}

// move moves the completed records, and calls between between the steps. It stops when the machine does.
func (w *world) move(between func()) {
	if w.err != nil {
		return
	}
	for w.takeQueued(); w.err == nil && w.eng.Mover.Step(); {
		if between != nil {
			between()
		}
	}
}

func (w *world) recordsOnDisk() int { return int(w.eng.ResultStatus().Records) }

func TestRecordsMoveLateAndWithoutACheckpoint(t *testing.T) {
	w := stored(t, 20)
	require.False(t, w.eng.Mover.Step(), "most retries come soon")
	w.store("young", 5, dayMilli)
	w.move(nil)
	require.Equal(t, 20, w.recordsOnDisk())
	w.move(nil)
	require.Equal(t, 25, w.recordsOnDisk())
	require.Equal(t, []uint32{1}, w.resultFiles(), "both batches are in one file")
	require.Zero(t, w.eng.Snapshots.Status().Started)
	require.Contains(t, w.manifestText(), "hapax-manifest 1\n", "every release can still open the directory")
	w.check("after two batches")

	spoilers["flipped bit"](w, w.eng.results.PathOf(1))
	require.Empty(t, w.reopened(noResultFiles).resultFiles(), "the file is only a cache of the log")
	require.Equal(t, 25, w.reopened().recordsOnDisk())
}

// This has the proportions of maxmemory 32mb, 800 MB on disk and 20 MB a second, at a 64th of the size.
func TestSlowSaveDoesNotFillTheMemory(t *testing.T) {
	const maxMemory, recordBytes = 512 << 10, 32 << 10
	w := stored(t, 0, func(o *Options) { o.Results.AfterBytes, o.Databases, o.Shards = maxMemory, 1, 1 })
	w.put(0, "index", "", 0)
	mostBytes := w.eng.Store.UsedBytes() + maxMemory // an empty index is as large as this store's whole limit
	w.eng.Snapshots.SetRules(snapshotter.Rules{MaxMemoryBytes: mostBytes})
	n, value := 0, completed(strings.Repeat("-", recordBytes))
	tick := func() {
		require.LessOrEqual(t, w.eng.Store.UsedBytes()+recordBytes, mostBytes, "operation %d would get OOM", n)
		w.put(0, fmt.Sprint("r", n), value, startMilli+dayMilli)
		w.commit()
		n++
		w.clock.AdvanceMilli(100)
		for range 20 {
			w.eng.Cron(w.eng.Clock.NowMilli())
		}
	}
	for n < 25*maxMemory/recordBytes {
		tick()
	}
	_, err := w.eng.Snapshots.Start(cause.BgSave)
	require.NoError(t, err)
	before := n
	for !w.eng.Snapshots.Step() {
		tick()
	}
	require.NoError(t, w.eng.Snapshots.Status().LastSaveErr)
	require.Greater(t, (n-before)*recordBytes, 4*maxMemory, "the save was too quick to show anything")
}

// Each change comes before each step of a batch, for records in memory and for those of a file that is recompressed.
func TestKeysChangeDuringABatch(t *testing.T) {
	rename := func(w *world, db int, to string) {
		w.do(0, func(tx *shard.Tx) error {
			from, to := shard.MakeKey([]byte("r1")), shard.MakeKey([]byte(to))
			return tx.Move(&from, db, &to, func(int) error { return nil })
		}, func(s state) { s[cell{db, to}] = s[cell{0, "r1"}]; delete(s, cell{0, "r1"}) })
	}
	for name, change := range map[string]func(w *world){
		"SET":      func(w *world) { w.put(0, "r1", completed("r7"+strings.Repeat("-", 200)), startMilli+dayMilli) },
		"DEL":      func(w *world) { w.del(0, "r1") },
		"RENAME":   func(w *world) { rename(w, 0, "other") },
		"MOVE":     func(w *world) { rename(w, 2, "r1") },
		"SWAPDB":   func(w *world) { w.swap(0, 1) },
		"FLUSHALL": func(w *world) { w.flushAll(); w.store("r", 2, 2*dayMilli) },
		"expiry":   func(w *world) { w.clock.AdvanceMilli(dayMilli); w.expire() },
	} {
		for _, copies := range []bool{false, true} {
			for steps, more := 0, true; more; steps++ {
				where := fmt.Sprintf("%s after %d steps, copies: %t", name, steps, copies)
				w := stored(t, 3)
				w.put(1, "r1", completed("of another database"), startMilli+dayMilli)
				if copies {
					w.moveInAHurry()
					w.clock.AdvanceMilli(quietMilli)
				} else {
					w.takeQueued()
				}
				for range steps {
					more = w.eng.Mover.Step()
				}
				change(w)
				w.move(nil)
				w.move(nil)
				w.check(where)
				require.Len(t, w.now(), w.recordsOnDisk(), where)
				require.True(t, !copies || w.eng.Store.LiveBytes()[1] == 0 || name == "FLUSHALL", where)
				w.leave()
			}
		}
	}
}

// moveInAHurry moves the records as if memory were short.
func (w *world) moveInAHurry() {
	w.eng.Mover.SetMaxMemory(1)
	for w.eng.Mover.Step() {
	}
	w.eng.Mover.SetMaxMemory(0)
}

func TestWalkMakesUpForAnOverflow(t *testing.T) {
	w := stored(t, 10)
	for range 1000 {
		w.states = w.states[len(w.states)-1:]
		w.put(0, "{r1}", completed("again"), startMilli+dayMilli)
	}
	w.store("{r1}", 10, dayMilli)
	w.move(nil)
	require.Equal(t, 21, w.recordsOnDisk())
}

// Whoever claims the key after its expiry must get a greater fence, and would not read the disk for it.
func TestCopiedRecordWaitsForItsFence(t *testing.T) {
	w := stored(t, 0)
	record := claim.Append(nil, &claim.Record{State: claim.Accepted, RetainMilli: claim.MinRetainMilli, Fence: 7})
	w.put(0, "copied", string(record), startMilli+dayMilli)
	w.move(nil)
	require.Zero(t, w.recordsOnDisk())
	w.eng.Store.RaiseFence(7)
	w.checkpoints(1)
	require.Equal(t, 1, w.recordsOnDisk())
}

// The second batch of a file goes wrong. The first one must stay readable, and a checkpoint must be able to name the file.
func TestBatchThatGoesWrongLeavesRecordsInMemory(t *testing.T) {
	beforeSync := func(w *world, spoil func(name string)) {
		w.fs.Inject(vfstest.Fault{Op: vfstest.OpSync, Path: results.Name(1), Before: func() { spoil(w.eng.results.PathOf(1)) }})
	}
	failing := func(op vfstest.Op) func(w *world) {
		return func(w *world) {
			w.fs.Inject(vfstest.Fault{Op: op, Path: results.Name(1), Sticky: true, Err: syscall.EIO})
		}
	}
	for name, spoil := range map[string]func(w *world){
		"failed write": failing(vfstest.OpWrite),
		"failed sync":  failing(vfstest.OpSync),
		"failed read":  failing(vfstest.OpRead),
		"short write": func(w *world) {
			beforeSync(w, func(name string) {
				f, _ := w.mem.Open(name)
				require.NoError(t, f.Truncate(int64(len(w.read(name)))-1))
			})
		},
		"wrong encoder": func(w *world) { // all checksums of its block are right
			beforeSync(w, func(name string) {
				f, _ := w.mem.Open(name)
				again := results.NewWriter(f, 1)
				for _, r := range [][2]string{{"first", "1"}, {"second", "?"}} {
					_, _ = again.Add(&results.Record{Key: []byte(r[0]), Value: []byte(completed(r[1]))}, results.Summary{Kind: results.Idem})
					_, _ = again.Sync()
				}
			})
		},
	} {
		w := stored(t, 0)
		w.put(0, "first", completed("1"), startMilli+2*dayMilli)
		w.move(nil)
		w.put(0, "second", completed("2"), startMilli+2*dayMilli)
		spoil(w)
		w.move(nil)
		require.Equal(t, 1, w.recordsOnDisk(), name)
		require.Contains(t, w.log.text(), "cannot be moved", name)
		w.fs.Clear()
		w.clock.AdvanceMilli(lateMilli)
		w.move(nil)
		require.Equal(t, 2, w.recordsOnDisk(), name)
		w.checkpoints(2)
		w.mem = w.mem.Crash(1)
		w.complete(name)
		w.reopened()
	}
}

// The snapshot began in a store without result files, so it is no checkpoint.
func TestPlainSnapshotReadsWhatMovesMeanwhile(t *testing.T) {
	w := stored(t, 20, func(o *Options) { o.Results.AfterBytes = 8 << 10 })
	_, err := w.eng.Snapshots.Start(cause.Save)
	require.NoError(t, err)
	w.eng.Snapshots.Step()
	w.store("more", 40, dayMilli)
	w.move(nil)
	require.Equal(t, 60, w.recordsOnDisk())
	w.eng.Snapshots.Await()
	require.False(t, w.eng.dir.Manifest().Snapshots[0].Checkpoint)
	got, _ := w.restored()
	require.Equal(t, w.now(), got)
	w.check("after the snapshot")
}

// The mover is at each of its steps when a checkpoint lists its files, and when it removes the unused ones.
func TestCheckpointBesideABatch(t *testing.T) {
	for checkpointSteps, running := 0, true; running; checkpointSteps++ {
		for moverSteps, more := 1, true; more; moverSteps++ {
			where := fmt.Sprint(checkpointSteps, " and ", moverSteps, " steps")
			w := stored(t, 1)
			_, err := w.eng.Snapshots.Start(cause.Growth)
			require.NoError(t, err)
			for range checkpointSteps {
				running = !w.eng.Snapshots.Step()
			}
			w.store("more", 2, 2*dayMilli)
			w.takeQueued()
			for range moverSteps {
				more = w.eng.Mover.Step()
			}
			w.eng.Snapshots.Await()
			require.NoError(t, w.eng.Snapshots.Status().LastErr, where)
			w.store("last", 1, 2*dayMilli)
			w.move(nil)
			w.move(nil)
			require.Equal(t, 4, w.recordsOnDisk(), where)
			w.check(where)
			w.complete(where)
			w.leave()
		}
	}
}

// The record is erased at each step of its batch, so it is only in a buffer, or in a file that no checkpoint names.
func TestPurgeReachesTheRunningBatch(t *testing.T) {
	for steps, more := 0, true; more; steps++ {
		w := stored(t, 3)
		w.move(nil)
		w.put(0, "erased", completed("secret"), w.eng.Clock.NowMilli()+dayMilli)
		w.takeQueued()
		for range steps {
			more = w.eng.Mover.Step()
		}
		w.del(0, "erased")
		w.requestPurge()
		for first := true; first || w.eng.Purge.Status().Running; first = false { // only the purge steps the mover
			w.expire()
			w.eng.Purge.Step(w.eng.Clock.NowMilli())
			w.eng.Snapshots.Cron(w.eng.Clock.NowMilli())
			w.eng.Snapshots.Await()
		}
		require.NoError(t, w.eng.Purge.Status().LastErr)
		w.move(nil)
		require.Empty(t, w.residue(), steps)
		w.reopened().leave()
		w.leave()
	}
}

func TestGrowingFileIsNotDamaged(t *testing.T) {
	w := stored(t, 1)
	w.move(nil)
	w.eng.results.CheckSome(startMilli, dayMilli)
	w.store("more", 1, dayMilli)
	w.fs.Inject(vfstest.Fault{Op: vfstest.OpSync, Path: datadir.ResultDir, Before: func() { w.eng.results.CheckSome(startMilli+dayMilli, dayMilli) }})
	w.move(nil)
	require.Zero(t, w.eng.ResultStatus().DamagedFiles)
}

// Writes and reads go on through the open descriptors, so nothing fails until the next start.
func TestFileIsRemovedWhileItGrows(t *testing.T) {
	for _, later := range []int{0, 5} {
		w := stored(t, 5)
		w.move(nil)
		w.remove(w.eng.results.PathOf(1))
		w.store("later", later, dayMilli)
		w.move(nil)
		w.checkpoints(2)
		require.Contains(t, w.log.text(), "the file is missing")
		require.Zero(t, w.eng.ResultStatus().DamagedFiles)
		require.Equal(t, 5+later, w.reopened().recordsOnDisk())
	}
}

func TestRestartHealsAFileThatNoCheckpointNames(t *testing.T) {
	for how, spoil := range spoilers {
		w := stored(t, 5)
		w.move(nil)
		spoil(w, w.eng.results.PathOf(1))
		w.eng.results.CloseFile(1)
		_, _ = w.get("r0")
		require.Contains(t, w.log.text(), "Restart the server before the next checkpoint", how)
		require.Zero(t, w.reopened().eng.ResultStatus().DamagedFiles, how)
	}
}

// Only a checkpoint removes files, and it needs the space of this one.
func TestFileThatNoCheckpointNamedGivesWayOnAFullDisk(t *testing.T) {
	w := stored(t, 0).reopened(func(o *Options) { o.SegmentBytes = 8 << 20 })
	w.put(0, "plain", strings.Repeat("-", 400<<10), 0)
	w.storeNoise("r", 50)
	w.move(nil)
	for i := range 50 {
		w.del(0, fmt.Sprint("r", i))
	}
	w.commit()
	w.leaveFree(w.eng.disk.Budget().NeedBytes[0] + 100<<10)
	require.ErrorIs(t, w.take(cause.Growth), syscall.ENOSPC)
	require.NoError(t, w.take(cause.Growth))
}

// New operations get OOM meanwhile, so the mover must not sit out its pause. Kvrocks #627 needed a restart.
func TestMoverGoesOnAsSoonAsTheDiskHasSpace(t *testing.T) {
	w := stored(t, 0).reopened(func(o *Options) { o.SegmentBytes = 8 << 20 })
	w.storeNoise("r", 50)
	w.leaveFree(w.eng.disk.Budget().NeedBytes[0] + 100<<10)
	for range 6 {
		w.clock.AdvanceMilli(60_000)
		w.move(nil)
	}
	require.True(t, w.eng.Mover.Status().LacksSpace)
	require.False(t, w.eng.Mover.Step() || w.eng.Mover.Status().Busy, "it pauses")
	w.leaveFree(1 << 30)
	w.move(nil)
	require.Equal(t, 50, w.recordsOnDisk())
}

func TestQuietServerCompressesHurriedFilesOnce(t *testing.T) {
	hurried := func(ttlMilli int64) *world {
		w := stored(t, 0)
		w.eng.Snapshots.SetRules(snapshotter.Rules{LogMinBytes: 1 << 20, LogGrowthPercent: 100})
		for i := range 40 {
			w.put(0, fmt.Sprint("r", i), completed(fmt.Sprintf("%x%s", noise(w, 300), strings.Repeat("-", 200))), startMilli+ttlMilli)
		}
		w.eng.Mover.SetMaxMemory(w.eng.Store.UsedBytes() + 1)
		for w.eng.Mover.Step() {
		}
		w.checkpoints(2)
		return w
	}
	works := func(w *world, afterMilli int64) (worked bool) {
		for w.clock.AdvanceMilli(afterMilli); w.eng.Mover.Step(); {
			worked = true
		}
		return worked
	}
	require.False(t, works(hurried(30*60_000), quietMilli), "records that expire soon are not worth it")

	w := hurried(dayMilli)
	before := w.eng.ResultStatus().FileBytes
	require.False(t, works(w, quietMilli-1))
	require.True(t, works(w, 1))
	require.True(t, w.cron(upkeepPauseMilli))
	require.True(t, w.cron(upkeepPauseMilli), "it takes two checkpoints to remove the old file")
	require.False(t, works(w, hourMilli) || w.cron(0))
	require.Less(t, w.eng.ResultStatus().FileBytes, before/4*3)
	w.reopened()

	w = hurried(dayMilli)
	require.NoError(t, w.mem.Remove(w.eng.results.PathOf(w.resultFiles()[0])))
	w.eng.results.Close()
	require.True(t, works(w, quietMilli))
	require.False(t, works(w, hourMilli) || w.cron(0), "a file that cannot be copied gets no second attempt")
}

func TestMoverNoticesWritesAndReplaysFromDisk(t *testing.T) {
	w := stored(t, 2)
	w.checkpoints(2)
	hasClients := func(afterMilli int64) bool {
		w.clock.AdvanceMilli(afterMilli)
		w.eng.Mover.Work(w.eng.Snapshots.Closed)
		return w.eng.Mover.Status().HasClients
	}
	replay := func() { _, err := w.get("r0"); require.NoError(t, err) }
	for _, request := range []func(){func() { w.store("s", 1, dayMilli) }, replay} {
		request()
		require.True(t, hasClients(0))
		require.True(t, hasClients(999))
		require.False(t, hasClients(1), "without clients, it works at full speed again")
	}
}

func TestMoverTellsAStormFromOrdinaryReplays(t *testing.T) {
	w := stored(t, 2)
	w.checkpoints(2)
	seesStorm := func(replays int, withinMilli int64) bool {
		for range replays {
			_, err := w.get("r0")
			require.NoError(t, err)
		}
		w.clock.AdvanceMilli(withinMilli)
		w.eng.Mover.Work(w.eng.Snapshots.Closed)
		return w.eng.Mover.SeesStorm()
	}
	require.False(t, seesStorm(0, 1000) || seesStorm(999, 200) || seesStorm(1000, 300))
	require.True(t, seesStorm(1000, 200))
	require.True(t, seesStorm(0, 999))
	require.False(t, seesStorm(0, 1))
}

func TestBusyServerKeepsALongerLog(t *testing.T) {
	w := stored(t, 1)
	w.checkpoints(2)
	w.eng.Snapshots.SetRules(snapshotter.Rules{LogMinBytes: 200 << 10, LogGrowthPercent: 100})
	w.storeNoise("a", 40)
	require.False(t, w.cron(upkeepPauseMilli))
	w.storeNoise("b", 15)
	require.True(t, w.cron(upkeepPauseMilli))
	require.False(t, w.cron(upkeepPauseMilli))
	require.True(t, w.cron(quietMilli), "at rest, the long log goes\n%s", w.log.text())
	require.Less(t, w.eng.Log().BytesSince(0), int64(200<<10))
	require.False(t, w.cron(quietMilli))
}

func TestLongLogGoesAlthoughItsRecordsAreGone(t *testing.T) {
	w := stored(t, 1)
	w.checkpoints(2)
	w.eng.Snapshots.SetRules(snapshotter.Rules{LogMinBytes: 200 << 10, LogGrowthPercent: 100})
	w.storeNoise("a", 40)
	require.False(t, w.cron(upkeepPauseMilli))
	w.flushAll()
	require.True(t, w.cron(quietMilli))
	require.True(t, w.cron(quietMilli), w.log.text())
	require.Less(t, w.eng.Log().BytesSince(0), int64(200<<10))
	require.False(t, w.cron(quietMilli))
}
