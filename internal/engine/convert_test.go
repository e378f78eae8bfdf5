package engine

import (
	"fmt"
	"maps"
	"path"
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
	"github.com/hapaxkv/hapax/internal/snapshot"
	"github.com/hapaxkv/hapax/internal/snapshot/results"
)

func (w *world) copies() []string { return files(w.t, w.mem, "data/snapshot", datadir.SnapshotSuffix) }

// restored returns the content of the only copy, as a server without result files loads it.
func (w *world) restored() (state, snapshot.Info) {
	w.t.Helper()
	require.Len(w.t, w.copies(), 1)
	name := path.Join("data", datadir.SnapshotDir, w.copies()[0])
	content, err := vfs.ReadSmall(w.mem, name, 1<<30)
	require.NoError(w.t, err)
	next := w.after(vfstest.NewMem(), noResultFiles)
	defer next.leave()
	require.NoError(w.t, next.mem.MkdirAll(path.Dir(name)))
	require.NoError(w.t, writeText(next.mem, name, string(content)))
	f, err := next.mem.OpenRead(name)
	require.NoError(w.t, err)
	r, err := snapshot.Open(f, name)
	require.NoError(w.t, err)
	info := r.Info()
	m := datadir.Manifest{FirstSegment: 1, Snapshots: []datadir.SnapshotRef{{ID: info.ID, LastLSN: info.LastLSN, SizeBytes: info.SizeBytes}}}
	require.NoError(w.t, m.Write(next.mem, "data"))
	require.NoError(w.t, next.open())
	return found(next.eng), info
}

// converting starts a SAVE, and returns the number of its checkpoint when that has ended.
func (w *world) converting() (id uint64) {
	_, err := w.eng.Snapshots.Start(cause.Save)
	require.NoError(w.t, err)
	w.endRun()
	require.True(w.t, w.eng.Snapshots.Status().Running)
	return w.newestID()
}

// endRun finishes the running snapshot, and lets the conversion wait.
func (w *world) endRun() {
	for !w.eng.Snapshots.StepRun() {
	}
}

// The copy is the state of its checkpoint, whatever clients do during the checkpoint and the conversion.
func TestSaveHasTheStateOfItsCheckpoint(t *testing.T) {
	for seed := range uint64(6) {
		w := newWorld(t, onDiskSeeds+1+seed)
		require.NoError(t, w.open())
		for range 3 {
			for range 60 {
				w.random()
			}
			_, err := w.eng.Snapshots.Start(cause.Save)
			require.NoError(t, err)
			at := map[uint64]state{uint64(w.eng.Last()): w.now()}
			for !w.eng.Snapshots.Step() {
				w.random()
				at[uint64(w.eng.Last())] = w.now()
			}
			require.NoError(t, w.eng.Snapshots.Status().LastSaveErr)
			got, info := w.restored()
			require.Equal(t, at[uint64(info.LastLSN)], got)
			require.True(t, w.eng.dir.Manifest().Snapshots[0].Checkpoint, "a start does not use the copy")
		}
		w.leave()
	}
}

func TestConversionSplitsPiecesOfLargeRecords(t *testing.T) {
	w := stored(t, 0)
	for i := range 6 {
		w.put(i%3, fmt.Sprint("{one piece}", i/2), completed(strings.Repeat(fmt.Sprint(i), 200<<10)), startMilli+dayMilli)
	}
	w.checkpoints(1)
	w.converting()
	for before := int64(0); !w.eng.Snapshots.StepConversion(); before = w.eng.Snapshots.Status().KeysDone {
		require.LessOrEqual(t, w.eng.Snapshots.Status().KeysDone, before+2, "only the same key in two databases stays together")
	}
	got, _ := w.restored()
	require.Equal(t, w.now(), got)
}

func TestCheckpointsGoOnDuringAConversion(t *testing.T) {
	w := stored(t, 100)
	w.eng.Snapshots.SetRules(snapshotter.Rules{Save: []snapshotter.SaveRule{{Seconds: 0, Changes: 1}}, LogMinBytes: 1, LogGrowthPercent: 100})
	want := w.now()
	id := w.converting()
	for _, why := range []cause.Cause{cause.Save, cause.Rewrite} {
		_, err := w.eng.Snapshots.Start(why)
		require.ErrorIs(t, err, snapshotter.ErrRunning)
	}
	for range 4 {
		w.store("r", 100, 2*dayMilli)
		w.clock.AdvanceMilli(upkeepPauseMilli)
		w.eng.Cron(w.eng.Clock.NowMilli())
		require.Equal(t, cause.Save, w.eng.Snapshots.Status().Cause)
		w.endRun()
		require.Zero(t, w.eng.Store.Placement().MovableBytes)
		w.eng.Snapshots.StepConversion()
	}
	require.False(t, new(w.eng.dir.Manifest()).Names(id))
	require.Zero(t, w.eng.Snapshots.Status().Ended)
	w.eng.Snapshots.Await()
	st := w.eng.Snapshots.Status()
	require.Equal(t, []int64{1, 1, 1}, []int64{st.Started, st.Ended, st.LastSaved})
	got, _ := w.restored()
	require.Equal(t, want, got)
	w.checkpoints(1)
	require.NotContains(t, w.resultFiles(), uint32(1), "the hold has ended")
}

// Checkpoints replace all files beside the conversion, and the power fails before each change of the disk in turn.
func TestPowerCutDuringAConversion(t *testing.T) {
	for changes, halted := 0, true; halted; changes++ {
		w := stored(t, 8)
		want := w.now()
		id := w.converting()
		w.fs.HaltAfter(changes)
		for done := false; !done && w.err == nil; done = w.eng.Snapshots.StepConversion() {
			if w.eng.Snapshots.Status().KeysDone > 0 && new(w.eng.dir.Manifest()).Names(id) {
				w.store("r", 8, 2*dayMilli)
				w.try(func() error { _, err := w.eng.Snapshots.Start(cause.Growth); return err })
				w.endRun()
			}
		}
		halted = w.fs.Halted()
		next := w.crashed(uint64(changes))
		require.NoError(t, next.open())
		next.check("after a power cut")
		require.Empty(t, files(t, next.mem, "data/snapshot", vfs.TempSuffix))
		if len(next.copies()) > 0 || w.eng.Snapshots.Status().LastSaved > 0 {
			got, _ := next.restored()
			require.Equal(t, want, got)
		}
		next.leave()
		w.leave()
	}
}

func TestSaveKeepsTheKeysOfLostRecords(t *testing.T) {
	spoil := maps.Clone(spoilers)
	spoil["bad sector"] = func(w *world, name string) {
		w.fs.Inject(vfstest.Fault{Op: vfstest.OpRead, Path: name, Sticky: true, Err: syscall.EIO})
	}
	for how, spoil := range spoil {
		w := stored(t, 3)
		w.checkpoints(2)
		w.store("later", 3, dayMilli)
		w.checkpoints(2)
		w = w.reopened()
		w.eng.results.Close() // it has the file open
		spoil(w, w.eng.results.PathOf(1))
		require.NoError(t, w.take(cause.Save), how)
		require.Contains(t, w.log.text(), "lacks records that cannot be read: 3,", how)
		want := maps.Clone(w.now())
		for i := range 3 {
			want[cell{0, fmt.Sprint("r", i)}] = held{string(results.Placeholder(results.Idem)), startMilli + dayMilli}
		}
		got, _ := w.restored()
		require.Equal(t, want, got, how)
	}
}

// An error that may pass must not cost a backup its records.
func TestFailedConversionDelaysNoCheckpoint(t *testing.T) {
	w := stored(t, 10)
	w.checkpoints(1)
	w.eng.Snapshots.SetRules(snapshotter.Rules{Save: []snapshotter.SaveRule{{Seconds: 1, Changes: 1}}, LogMinBytes: 1, LogGrowthPercent: 100})
	w.fs.Inject(vfstest.Fault{Op: vfstest.OpRead, Path: results.Name(1), Sticky: true, Err: syscall.ENOMEM})
	require.True(t, w.cron(2000))
	w.store("more", 200, dayMilli)
	require.True(t, w.cron(upkeepPauseMilli))
	require.EqualValues(t, 210, w.eng.ResultStatus().Records)
	st := w.eng.Snapshots.Status()
	require.NoError(t, st.LastErr, "a checkpoint, and no retry before its time")
	require.ErrorContains(t, st.LastSaveErr, results.Name(1))
	require.True(t, w.eng.Snapshots.OnlyBackupFails(st.LastSaveErr))
	require.Len(t, files(t, w.mem, "data/snapshot", ""), 2)
	w.fs.Clear()
	require.True(t, w.cron(retryFirstMilli))
	require.NoError(t, w.eng.Snapshots.Status().LastSaveErr)
}

// storeLarge adds n records of 20 KB that compress to about a half.
func (w *world) storeLarge(prefix string, n int) {
	for i := range n {
		var text strings.Builder
		for text.Len() < 20<<10 {
			fmt.Fprintf(&text, "%016x", w.rnd.Uint64())
		}
		w.put(0, fmt.Sprint(prefix, i), completed(text.String()), startMilli+dayMilli)
		w.commit()
	}
}

// savedAsBefore leaves the directory as v0.3 did after a SAVE: the manifest names the copy.
func (w *world) savedAsBefore() {
	require.NoError(w.t, w.take(cause.Save))
	m, err := datadir.ReadManifest(w.mem, "data")
	require.NoError(w.t, err)
	m.Snapshots[0].Checkpoint = false
	m.Snapshots[0].SizeBytes = int64(len(w.read(path.Join("data", m.Snapshots[0].File()))))
	require.NoError(w.t, m.Write(w.mem, "data"))
	w.remove(path.Join("data", datadir.SnapshotDir, w.eng.dir.Manifest().Snapshots[0].Name()))
}

// The disk has no space for a second set of result files, and the memory none for the records.
func TestStartAfterSaveOnATightDisk(t *testing.T) {
	for name, save := range map[string]func(w *world){
		"this release":   func(w *world) { require.NoError(t, w.take(cause.Save)) },
		"an earlier one": (*world).savedAsBefore,
	} {
		w := stored(t, 0)
		w.storeLarge("r", 200)
		w.checkpoints(2)
		save(w)
		had := w.resultFiles()
		restartBytes := w.eng.disk.Budget().NeedBytes[budget.Restart]
		w = w.killed(func(o *Options) { o.SegmentBytes = 64 << 10 })
		defer w.leave()
		w.leaveFree(restartBytes + 1<<20)
		require.NoError(t, w.open())
		require.Equal(t, had, w.resultFiles(), name)
		require.Zero(t, w.eng.Store.Placement().MovableBytes, name)
		require.Len(t, w.copies(), 1, name)

		w.eng.Snapshots.SetRules(snapshotter.Rules{LogMinBytes: 100 << 10, LogGrowthPercent: 100})
		for i := range 120 { // more than fits beside the copy
			require.NoError(t, w.eng.Log().MayGrow(21<<10), "%s, record %d\n%s", name, i, w.log.text())
			w.storeLarge(fmt.Sprint("new", i), 1)
			w.cron(upkeepPauseMilli)
			require.NoError(t, w.eng.Snapshots.Status().LastErr, name)
		}
		require.Empty(t, w.copies(), name)
		w.check(name)
	}
}

func TestStartUsesAnEarlierSaveIfTheCheckpointIsOfNoUse(t *testing.T) {
	for name, spoil := range map[string]func(w *world){
		"result file": func(w *world) { w.remove(w.eng.results.PathOf(1)) },
		"checkpoint": func(w *world) {
			spoilers["flipped bit"](w, "data/snapshot/"+datadir.SnapshotRef{ID: 1, Checkpoint: true}.Name())
		},
		"log": func(w *world) { w.remove(path.Join("data/wal", files(t, w.mem, "data/wal", ".seg")[1])) },
	} {
		w := stored(t, 10)
		w.checkpoints(1)
		for range 8 {
			w.store("more", 50, dayMilli)
		}
		w.savedAsBefore()
		spoil(w)
		require.Contains(t, w.reopened().log.text(), "keys from data/snapshot/"+datadir.SnapshotName(2), name)
	}
}

func TestSaveReplacesTheCopyIfOnlyOneFits(t *testing.T) {
	w := stored(t, 0)
	w.storeLarge("r", 150)
	w.checkpoints(2)
	w.leaveFree(w.eng.disk.Budget().NeedBytes[budget.Restart] + 1<<20)
	err := w.take(cause.Save)
	require.ErrorIs(t, err, syscall.ENOSPC)
	require.True(t, w.eng.Snapshots.OnlyBackupFails(err))
	w.leaveFree(w.eng.disk.Budget().NeedBytes[budget.Restart] + 6<<20)
	for range 2 {
		require.NoError(t, w.take(cause.Save))
		require.Equal(t, []string{datadir.SnapshotName(w.eng.dir.Manifest().Snapshots[0].ID)}, w.copies())
	}
}

// The next checkpoint needs 2 MB, and the disk has no space for both.
func TestCopyBorrowsTheSpaceOfTheNextCheckpoint(t *testing.T) {
	w := stored(t, 0)
	w.storeLarge("r", 150)
	w.checkpoints(2)
	w.converting()
	w.storeLarge("new", 100)
	w.leaveFree(w.eng.disk.Budget().NeedBytes[budget.Restart] + 4<<20)
	for !w.eng.Snapshots.StepConversion() {
		require.Positive(t, w.eng.disk.Budget().Grant(budget.Backup), "writes go on")
	}
	require.False(t, w.cron(upkeepPauseMilli))
	require.Len(t, w.copies(), 1)
	w.checkpoints(1)
	require.Empty(t, w.copies())
}
