package engine

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/hapaxkv/hapax/internal/base/vfs"
	"github.com/hapaxkv/hapax/internal/base/vfs/vfstest"
	"github.com/hapaxkv/hapax/internal/datadir"
	"github.com/hapaxkv/hapax/internal/engine/cause"
	"github.com/hapaxkv/hapax/internal/engine/snapshotter"
	"github.com/hapaxkv/hapax/internal/idem/claim"
)

// worldToRescue has five results on disk and five in memory. fill adds more, and then the directory is emptied.
func worldToRescue(t *testing.T, fill func(w *world)) (w *world, dir string) {
	dir = filepath.Join(t.TempDir(), "data")
	w = worldOnDisk(t, dir, func(o *Options) { o.Results, o.SegmentBytes = ResultOptions{OnDisk: true}, 0 })
	for i := range 10 {
		w.putRecord(fmt.Sprint("paid", i), claim.Record{State: claim.Accepted, HasResult: true, Result: make([]byte, 300_000)})
		if i == 4 {
			w.move(nil)
		}
	}
	require.Equal(t, 5, w.recordsOnDisk())
	fill(w)
	require.NoError(t, w.eng.Log().Sync())
	require.NoError(t, os.RemoveAll(dir))
	require.NoError(t, os.Mkdir(dir, 0o750))
	return w, dir
}

func (w *world) putRecord(key string, r claim.Record) (value string) {
	r.Fence, r.RetainMilli, r.MomentMilli = 1, dayMilli, w.eng.Clock.NowMilli()
	value = string(claim.Append(nil, &r))
	w.eng.Store.RaiseFence(r.Fence)
	w.put(0, key, value, r.DeadlineMilli())
	require.NoError(w.t, w.eng.Log().Sync())
	return value
}

// rescue writes the rescue file of a stop, and returns its error.
func (w *world) rescue(exits bool) error {
	_, err := w.eng.Snapshots.StartRescue(exits)
	require.NoError(w.t, err)
	w.eng.Snapshots.Await()
	return w.eng.Snapshots.Status().LastErr
}

// lackSpaceOnce fails the next attempt at a rescue file, but would let a shorter one succeed.
func (w *world) lackSpaceOnce(at vfstest.Op) {
	w.fs.Inject(vfstest.Fault{Op: at, Path: datadir.RescueName, Err: syscall.ENOSPC})
}

// rescueIn returns the rescue file, which must be alone in dir.
func rescueIn(t *testing.T, dir string) string {
	t.Helper()
	names, err := vfs.OS().List(dir)
	require.NoError(t, err)
	require.Equal(t, []string{datadir.RescueName}, names)
	file, err := os.ReadFile(filepath.Join(dir, datadir.RescueName))
	require.NoError(t, err)
	return string(file)
}

func TestAShortRescueLeavesOutOnlyResults(t *testing.T) {
	t.Parallel()
	for _, at := range []vfstest.Op{vfstest.OpCreate, vfstest.OpWrite, vfstest.OpSync} {
		var whole []string
		w, dir := worldToRescue(t, func(w *world) {
			long := fmt.Sprintf("%0200d", 7)
			w.put(0, "plain", long+"plain", 0)
			whole = []string{
				long + "plain",
				w.putRecord("open", claim.Record{State: claim.Claimed, Label: []byte(long)}),
				w.putRecord("shorter than a placeholder", claim.Record{State: claim.Accepted}),
				w.putRecord("hapax-inbox:{/hook}1a0", claim.Record{State: claim.Accepted, HasResult: true, Result: []byte(long)}),
			}
		})
		w.lackSpaceOnce(at)
		require.NoError(t, w.rescue(true))
		require.Contains(t, w.log.text(), "has all 34 keys")
		require.Contains(t, w.log.text(), "lacks the results of 10 operations, which did not fit")
		for _, value := range whole {
			require.Contains(t, rescueIn(t, dir), value)
		}
	}
}

func TestAShortRescueReplacesNoFile(t *testing.T) {
	t.Parallel()
	w, dir := worldToRescue(t, func(*world) {})
	require.NoError(t, w.eng.Snapshots.Take(cause.Save))
	saved := rescueIn(t, dir)
	w.lackSpaceOnce(vfstest.OpWrite)
	require.ErrorContains(t, w.rescue(true), "The earlier rescue.hsnap stays")
	require.True(t, saved == rescueIn(t, dir))
}

func TestAServerThatKeepsRunningGivesUpNoResult(t *testing.T) {
	t.Parallel()
	w, dir := worldToRescue(t, func(*world) {})
	for _, save := range []func() error{
		func() error { return w.eng.Snapshots.Take(cause.Save) },
		func() error { return w.rescue(false) },
	} {
		require.NoFileExists(t, filepath.Join(dir, datadir.RescueFailedName))
		w.lackSpaceOnce(vfstest.OpWrite)
		require.ErrorContains(t, save(), "A rescue needs about")
	}
	_, refusal := datadir.Identify(vfs.OS(), dir)
	require.ErrorContains(t, refusal, "Restore a backup", "a supervisor kills a server that refuses to stop")
	require.NoError(t, w.eng.Snapshots.Take(cause.Save))
	require.Greater(t, len(rescueIn(t, dir)), 10*300_000)
}

func TestARescueFileOverrulesTheMarker(t *testing.T) {
	t.Parallel()
	w, dir := worldToRescue(t, func(*world) {})
	w.fs.Inject(vfstest.Fault{Op: vfstest.OpRemove, Path: datadir.RescueFailedName, Err: syscall.EIO})
	require.NoError(t, w.rescue(true))
	require.FileExists(t, filepath.Join(dir, datadir.RescueFailedName))
	_, refusal := datadir.Identify(vfs.OS(), dir)
	require.ErrorContains(t, refusal, "restore "+dir+"/rescue.hsnap")
}

func TestTheLogSaysWhatARescueNeeds(t *testing.T) {
	t.Parallel()
	w, dir := worldToRescue(t, func(*world) {})
	neededBytes := snapshotter.RescueBytes(w.eng.Store)
	require.NoError(t, w.eng.Snapshots.Take(cause.Save))
	require.Contains(t, w.log.text(), fmt.Sprintf("A rescue needs about %d bytes", neededBytes))
	sizeBytes := int64(len(rescueIn(t, dir)))
	require.Less(t, sizeBytes, neededBytes)
	require.Less(t, neededBytes, 2*sizeBytes)
}

func TestAMarkerThatDoesNotFitIsCreatedAtClose(t *testing.T) {
	t.Parallel()
	w, dir := worldToRescue(t, func(*world) {})
	w.fs.Inject(vfstest.Fault{Op: vfstest.OpCreate, Path: datadir.RescueFailedName, Err: syscall.ENOSPC})
	w.fs.Inject(vfstest.Fault{Op: vfstest.OpCreate, Path: datadir.RescueName, Err: syscall.ENOSPC, Sticky: true})
	require.ErrorContains(t, w.rescue(true), "Nothing is saved")
	require.NoFileExists(t, filepath.Join(dir, datadir.RescueFailedName))
	require.NoError(t, w.eng.Close())
	require.FileExists(t, filepath.Join(dir, datadir.RescueFailedName))

	require.NoError(t, os.Remove(filepath.Join(dir, datadir.RescueFailedName)))
	require.NoError(t, w.open(), "a new store begins in the emptied directory")
}

// A restore would replace the placeholder with the backup's record, which still has the erased data.
func TestAShortRescueKeepsErasedRecordsWhole(t *testing.T) {
	t.Parallel()
	erased := func(letter byte) claim.Record {
		return claim.Record{State: claim.Accepted, Fingerprint: bytes.Repeat([]byte{letter}, claim.MaxFingerprintBytes)}
	}
	var onDisk, inMemory string
	w, dir := worldToRescue(t, func(w *world) {
		onDisk = w.putRecord("erased on disk", erased('d'))
		w.putRecord("short result", claim.Record{State: claim.Accepted, HasResult: true, Result: make([]byte, 100)})
		w.move(nil)
		require.Equal(t, 12, w.recordsOnDisk())
		inMemory = w.putRecord("erased in memory", erased('m'))
	})
	w.lackSpaceOnce(vfstest.OpWrite)
	require.NoError(t, w.rescue(true))
	require.Contains(t, w.log.text(), "lacks the results of 11 operations, which did not fit")
	require.Contains(t, rescueIn(t, dir), onDisk)
	require.Contains(t, rescueIn(t, dir), inMemory)
}
