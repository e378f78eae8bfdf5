package engine

import (
	"fmt"
	"maps"
	"path"
	"strings"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/hapaxkv/hapax/internal/base/vfs/vfstest"
	"github.com/hapaxkv/hapax/internal/datadir"
	"github.com/hapaxkv/hapax/internal/engine/cause"
	"github.com/hapaxkv/hapax/internal/engine/resultset"
	"github.com/hapaxkv/hapax/internal/engine/snapshotter"
	"github.com/hapaxkv/hapax/internal/idem"
	"github.com/hapaxkv/hapax/internal/idem/claim"
	"github.com/hapaxkv/hapax/internal/shard"
	"github.com/hapaxkv/hapax/internal/snapshot"
	"github.com/hapaxkv/hapax/internal/snapshot/results"
	"github.com/hapaxkv/hapax/internal/testkit/testkeys"
)

// onDiskSeeds is the first seed of the worlds in which every completed record moves to disk.
const onDiskSeeds = 100

const dayMilli = 24 * 3600 * 1000

func completed(result string) string {
	return string(idem.Append(nil, &idem.Record{State: idem.Completed, Fingerprint: []byte("f"), Owner: []byte("o"), Result: []byte(result)}))
}

// randomRecord stores a completed record, or does to a key what needs its value or keeps it.
func (w *world) randomRecord(db int, key, text string) {
	deadline := startMilli + int64(1+w.rnd.IntN(2)*1000)*1_000_000
	had, exists := w.now()[cell{db, key}]
	switch n := w.rnd.IntN(8); {
	case n > 5:
		w.accept(db, key, text, testkeys.RetentionMilli(len(text)))
	case n > 2 || !exists:
		w.put(db, key, completed(text), deadline)
	case n == 2:
		w.do(db, func(tx *shard.Tx) error {
			from, to := shard.MakeKey([]byte(key)), shard.MakeKey([]byte(key+"x"))
			return tx.Move(&from, db, &to, func(int) error { return nil })
		}, func(s state) { delete(s, cell{db, key}); s[cell{db, key + "x"}] = had })
	default:
		w.setDeadline(db, key, deadline*int64(n))
	}
}

// longKey returns a key that ends with an id. In half of the calls it is from the family of an existing key.
func (w *world) longKey() string {
	n := w.rnd.IntN(testkeys.AllForms)
	for i := range testkeys.AllForms * w.rnd.IntN(2) {
		at := (n + i) % testkeys.AllForms
		if _, exists := w.now()[cell{0, longKeys[at]}]; exists {
			return longKeys[at-at%testkeys.Twins+w.rnd.IntN(testkeys.Twins)]
		}
	}
	return longKeys[n]
}

var longKeys = func() (keys [testkeys.AllForms]string) {
	for n := range keys {
		keys[n] = testkeys.Nth(n)
	}
	return keys
}()

func acceptedRecord(result string, retainMilli int64) []byte {
	return claim.Append(nil, &claim.Record{
		State: claim.Accepted, RetainMilli: retainMilli, Fence: 1, MomentMilli: startMilli, HasResult: true, Result: []byte(result),
	})
}

// accept stores a DEDUP record that was accepted at the start.
func (w *world) accept(db int, key, result string, retainMilli int64) {
	record := acceptedRecord(result, retainMilli)
	w.do(db, func(tx *shard.Tx) error {
		k := shard.MakeKey([]byte(key))
		return tx.PutDedup(&k, record, nil, startMilli+retainMilli, tx.Fence(&k)+1)
	}, func(s state) { s[cell{db, key}] = held{string(record), startMilli + retainMilli} })
}

func (w *world) setDeadline(db int, key string, deadline int64) {
	w.do(db, func(tx *shard.Tx) error {
		k := shard.MakeKey([]byte(key))
		require.True(w.t, tx.SetDeadline(&k, deadline))
		return nil
	}, func(s state) { s[cell{db, key}] = held{s[cell{db, key}].value, deadline} })
}

// orUnreadable calls f, and returns the error of a record that it could not read.
func orUnreadable(f func() error) (err error) {
	defer func() {
		if reason := recover(); reason != nil {
			err = reason.(shard.Unreadable).Err
		}
	}()
	return f()
}

// completeResults checks that every reference of a checkpoint can be read, before a start repairs anything (I15).
func (w *world) completeResults(r *snapshot.Reader, where string) {
	dir := results.NewDir(w.mem, "data")
	defer dir.Close()
	for _, f := range r.Files() {
		require.NoError(w.t, dir.Check(f), where)
		for s := dir.Scan(f); !s.Done(); {
			require.NoError(w.t, s.Next(func(*results.Record, results.Ref) {}), where)
		}
	}
}

// stored returns a running store with n completed records under the keys r0, r1 and so on.
func stored(t *testing.T, n int, change ...func(o *Options)) *world {
	w := newWorld(t, onDiskSeeds+1, append(change, func(o *Options) { o.SegmentBytes = 16 << 10 })...)
	require.NoError(t, w.open())
	t.Cleanup(w.leave)
	w.store("r", n, dayMilli)
	return w
}

func noResultFiles(o *Options) { o.Results = ResultOptions{} }

func (w *world) store(prefix string, n int, ttlMilli int64) {
	for i := range n {
		w.put(0, fmt.Sprint(prefix, i), completed(fmt.Sprint(prefix, i, strings.Repeat("-", 200))), w.eng.Clock.NowMilli()+ttlMilli)
	}
	w.commit()
}

// take takes a whole snapshot, and returns its error.
func (w *world) take(why cause.Cause) error {
	_, err := w.eng.Snapshots.Start(why)
	require.NoError(w.t, err)
	w.eng.Snapshots.Await()
	return w.eng.Snapshots.Status().LastErr
}

func (w *world) checkpoints(n int) {
	w.t.Helper()
	for range n {
		require.NoError(w.t, w.take(cause.Growth))
	}
}

func (w *world) resultFiles() []uint32 {
	ids, err := w.eng.results.List()
	require.NoError(w.t, err)
	return ids
}

func (w *world) get(key string) (value string, err error) {
	tx, k := w.eng.Store.NewTx(), shard.MakeKey([]byte(key))
	tx.Begin(w.eng.Clock.NowMilli(), 0)
	tx.LockAll()
	defer tx.End()
	err = orUnreadable(func() error {
		v, found := tx.Get(&k)
		require.True(w.t, found, key)
		value = string(v.Bytes)
		return nil
	})
	return value, err
}

// reopened returns the store after a kill, and checks its content.
func (w *world) reopened(change ...func(o *Options)) *world {
	w.t.Helper()
	next := w.killed(change...)
	require.NoError(w.t, next.open())
	w.t.Cleanup(next.leave)
	next.check("after a kill")
	return next
}

func TestCheckpointFreesMemory(t *testing.T) {
	w := stored(t, 100)
	before := w.eng.Store.Memory().EntryBytes
	w.checkpoints(1)
	require.EqualValues(t, 100, w.eng.ResultStatus().Records)
	require.Less(t, w.eng.Store.Memory().EntryBytes, before/4)
	require.Empty(t, files(t, w.mem, "data/snapshot", datadir.SnapshotSuffix))
	require.Zero(t, w.eng.Snapshots.Status().LastSaved, "a checkpoint is no backup")
	w.check("after a checkpoint")
	require.Contains(t, w.manifestText(), "hapax-manifest 3\n", "older releases must refuse the directory")
	require.EqualValues(t, 100, w.reopened().eng.ResultStatus().Records)
}

func TestSmallStoreHasNoResultFiles(t *testing.T) {
	w := stored(t, 100, func(o *Options) { o.Results.AfterBytes = 64 << 10 })
	w.checkpoints(2)
	names, err := w.mem.List("data")
	require.NoError(t, err)
	require.NotContains(t, names, results.DirName)
	require.Len(t, files(t, w.mem, "data/snapshot", datadir.SnapshotSuffix), 2)
	require.Contains(t, w.manifestText(), "hapax-manifest 1\n")
	w.store("more", 300, dayMilli)
	w.put(0, "short", completed("ok"), startMilli+dayMilli)
	w.checkpoints(1)
	require.EqualValues(t, 400, w.eng.ResultStatus().Records)
}

func TestLogChangesRecordsOnDisk(t *testing.T) {
	w := stored(t, 10)
	w.checkpoints(1)
	w.appendTo(0, "r1", "more")
	w.setDeadline(0, "r2", 0)
	w.setDeadline(0, "r3", 1<<50) // a longer form of deadline
	w.setDeadline(0, "r4", startMilli+2*dayMilli)
	w.commit()
	w.check("before the kill")
	require.EqualValues(t, 8, w.reopened().eng.ResultStatus().Records)
}

func TestRecordsMoveWhileTheyAreLoaded(t *testing.T) {
	const records, recordBytes = 400, 20 << 10
	for _, from := range []string{"snapshot", "log"} {
		w := stored(t, 0, func(o *Options) { o.Results = ResultOptions{} })
		for i := range records {
			w.put(0, fmt.Sprint("r", i), completed(fmt.Sprint(i, strings.Repeat("-", recordBytes))), startMilli+dayMilli)
		}
		if w.commit(); from == "snapshot" {
			require.NoError(t, w.take(cause.Save))
		}
		next := w.killed(func(o *Options) { o.Results.AfterBytes = 32 << 10 })
		most := int64(0)
		next.fs.Inject(vfstest.Fault{Op: vfstest.OpSync, Path: results.DirName, Sticky: true, Before: func() { most = max(most, next.eng.Store.UsedBytes()) }})
		require.NoError(t, next.open())
		next.check(from)
		require.Greater(t, next.eng.ResultStatus().Records, int64(records/2), from)
		require.Less(t, most, int64(records*recordBytes/2), from)
		next.eng.Cron(next.eng.Clock.NowMilli())
		next.eng.Snapshots.Await()
		require.True(t, next.eng.dir.Manifest().Snapshots[0].Checkpoint, "so the next start need not move them again")
		next.reopened()
		next.leave()
	}
}

func TestStartWithoutSpaceForResults(t *testing.T) {
	w := stored(t, 50, noResultFiles)
	require.NoError(t, w.take(cause.Save))
	for _, op := range []vfstest.Op{vfstest.OpCreate, vfstest.OpWrite, vfstest.OpSync, vfstest.OpRead} {
		next := w.killed()
		next.fs.Inject(vfstest.Fault{Op: op, Path: results.DirName, Sticky: true, Err: syscall.ENOSPC})
		require.NoError(t, next.open())
		next.check("in memory")
		require.Empty(t, next.resultFiles())
		require.Contains(t, next.log.text(), "stay where they are")
		require.ErrorIs(t, next.take(cause.Growth), syscall.ENOSPC)
		require.Empty(t, next.resultFiles())
		next.check("after a checkpoint has failed")
		next.leave()
	}
}

func TestTurningItOff(t *testing.T) {
	for name, off := range map[string]func(o *Options){
		"directive":     func(o *Options) { o.Results = ResultOptions{} },
		"appendonly no": func(o *Options) { o.Log = false },
	} {
		w := stored(t, 50)
		w.checkpoints(2)
		next := w.reopened(off)
		require.Zero(t, next.eng.ResultStatus().Records, name)
		next.checkpoints(2)
		require.Empty(t, next.resultFiles(), name)
		require.Contains(t, next.manifestText(), "hapax-manifest 1\n", name)
		next.reopened()
	}
}

// spoilers damage a result file.
var spoilers = map[string]func(w *world, name string){
	"flipped bit": func(w *world, name string) {
		f, err := w.mem.Open(name)
		require.NoError(w.t, err)
		b := []byte{0}
		_, _ = f.ReadAt(b, 40)
		_, err = f.WriteAt([]byte{b[0] ^ 4}, 40)
		require.NoError(w.t, err)
	},
	"cut": func(w *world, name string) {
		f, err := w.mem.Open(name)
		require.NoError(w.t, err)
		require.NoError(w.t, f.Truncate(60))
	},
	"missing": func(w *world, name string) { w.remove(name) },
}

func TestDamagedResultFile(t *testing.T) {
	for how, spoil := range spoilers {
		w := stored(t, 10)
		w.checkpoints(2)
		w.store("later", 10, dayMilli)
		w.checkpoints(1)
		name := path.Join(results.DirName, results.Name(1))
		spoil(w, path.Join("data", name))
		next := w.killed()
		require.NoError(t, next.open(), how)
		for range 2 {
			_, err := next.get("r3")
			require.ErrorContains(t, err, name, how)
			value, err := next.get("later3")
			require.NoError(t, err, how)
			require.Equal(t, w.now()[cell{0, "later3"}].value, value, how)
			for i := range 9 { // the file becomes sparse, but the record cannot be copied
				if i != 3 {
					next.del(0, fmt.Sprint("r", i))
				}
			}
			next.checkpoints(2)
		}
		again := next.killed()
		require.NoError(t, again.open(), how)
		_, err := again.get("r3")
		require.ErrorContains(t, err, name, "%s: the key must survive checkpoints", how)
		again.leave()
		require.EqualValues(t, 1, next.eng.ResultStatus().DamagedFiles, how)
		require.Equal(t, 1, strings.Count(next.log.text(), "A result file cannot be read"), how)
		next.del(0, "r3")
		next.del(0, "r9")
		next.checkpoints(2)
		require.Zero(t, next.eng.ResultStatus().DamagedFiles, how)
		require.NoError(t, next.take(cause.Save), how)
		next.leave()
	}
}

// The log after the older checkpoint still has the records of the newest result files.
func TestLostNewResultFileCostsNothing(t *testing.T) {
	for _, how := range []string{"cut", "missing"} {
		w := stored(t, 10)
		w.checkpoints(2)
		w.store("later", 10, dayMilli)
		w.checkpoints(1)
		spoilers[how](w, w.eng.results.PathOf(2))
		require.Contains(t, w.reopened().log.text(), results.Name(2))
	}
}

func (w *world) expire() {
	tx := w.eng.Store.NewTx()
	for wrapped := false; !wrapped; tx.End() {
		tx.Begin(w.eng.Clock.NowMilli(), 0)
		_, wrapped = tx.ExpireStep(1 << 20)
	}
	w.states, w.acked = []state{maps.Clone(w.now().alive(w.eng.Clock.NowMilli()))}, 0
}

func (w *world) cron(afterMilli int64) (ran bool) {
	w.clock.AdvanceMilli(afterMilli)
	w.eng.Cron(w.eng.Clock.NowMilli())
	ran = w.eng.Snapshots.Status().Running
	w.eng.Snapshots.Await()
	return ran
}

func TestExpiredFilesGoWithoutWrites(t *testing.T) {
	w := stored(t, 2)
	w.store("short", 100, 1000)
	w.checkpoints(1)
	require.Len(t, w.resultFiles(), 2, "one for each class of lifetime")
	w.clock.AdvanceMilli(2000)
	w.expire()
	w.eng.Snapshots.SetRules(snapshotter.Rules{LogMinBytes: 100, LogGrowthPercent: 100})
	require.True(t, w.cron(upkeepPauseMilli))
	require.Len(t, w.resultFiles(), 2, "the older checkpoint needs it")
	require.True(t, w.cron(upkeepPauseMilli))
	require.Len(t, w.resultFiles(), 1)
	require.Contains(t, w.log.text(), cause.Expired.String())
	w.check("at the end")
}

func TestManySmallFilesAreMerged(t *testing.T) {
	w := stored(t, 0)
	for i := range resultset.MostSmallFiles + 4 {
		w.store(fmt.Sprint("k", i, "-"), 1, dayMilli)
		w.checkpoints(1)
	}
	require.Less(t, len(w.resultFiles()), 5)
	w.reopened()
}

func TestSaveRulesIgnoreCheckpoints(t *testing.T) {
	w := stored(t, 10)
	w.eng.Snapshots.SetRules(snapshotter.Rules{Save: []snapshotter.SaveRule{{Seconds: 60, Changes: 1}}})
	w.clock.AdvanceMilli(50_000)
	w.checkpoints(1)
	require.True(t, w.cron(11_000))
	require.Len(t, files(t, w.mem, "data/snapshot", datadir.SnapshotSuffix), 1)
}

func TestBackupOutlivesCheckpoints(t *testing.T) {
	w := stored(t, 400)
	require.NoError(t, w.take(cause.Save))
	w.checkpoints(4)
	w = w.reopened(func(o *Options) { o.SegmentBytes = 16 << 10 })
	w.checkpoints(1)
	require.Len(t, files(t, w.mem, "data/snapshot", datadir.SnapshotSuffix), 1)
	for range 5 {
		w.store("r", 400, dayMilli)
		w.checkpoints(1)
	}
	require.Empty(t, files(t, w.mem, "data/snapshot", datadir.SnapshotSuffix))
}

func TestOtherNodesGetOnlySnapshotsAndResultFiles(t *testing.T) {
	w := stored(t, 1)
	w.checkpoints(1)
	checkpoint := w.eng.dir.Manifest().Snapshots[0].Name()
	for name, gets := range map[string]bool{
		checkpoint: true, checkpoint + "/" + results.Name(1): true,
		results.Name(1): false, checkpoint + ".tmp": false, checkpoint + "/": false, checkpoint + "/../../MANIFEST": false,
	} {
		if _, err := w.eng.Sender.Open(name); gets {
			require.NoError(t, err)
		} else {
			require.ErrorContains(t, err, "not the name of a snapshot", name)
		}
	}
}

// A start that fails on a wrong manifest must not remove result files, because a repair needs them.
func TestWrongManifestCostsNoResultFile(t *testing.T) {
	w := stored(t, 0)
	w.put(0, "plain", "1", 0)
	w.checkpoints(1)
	old := w.eng.dir.Manifest()
	// A missing checkpoint alone would keep all result files, because it may need any of them.
	old.Snapshots = []datadir.SnapshotRef{{ID: old.Snapshots[0].ID, LastLSN: old.Snapshots[0].LastLSN, SizeBytes: old.Snapshots[0].SizeBytes}}
	for range 6 {
		w.store("r", 100, dayMilli)
		w.checkpoints(1)
	}
	had := w.resultFiles()
	next := w.killed()
	defer next.leave()
	require.NoError(t, old.Write(next.mem, "data"))
	require.Error(t, next.open())
	require.Equal(t, had, next.resultFiles())
}

func TestRemovalOfARecordOnDiskIsNoted(t *testing.T) {
	w := stored(t, 1)
	w.checkpoints(1)
	last := w.eng.Last()
	w.do(0, func(tx *shard.Tx) error {
		k := shard.MakeKey([]byte("r0"))
		tx.SetWitness(&shard.Witness{Command: "del", User: "default"})
		tx.Delete(&k)
		return nil
	}, func(s state) { clear(s) })
	require.Equal(t, last+2, w.eng.Last(), "a note for the audit file, and the delete (I13)")
}
