package engine

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/hapaxkv/hapax/internal/base/vfs"
	"github.com/hapaxkv/hapax/internal/base/vfs/vfstest"
	"github.com/hapaxkv/hapax/internal/engine/cause"
	"github.com/hapaxkv/hapax/internal/snapshot"
)

// worldOnDisk returns an open world on the machine's file system, where a file can lose its name.
func worldOnDisk(t *testing.T, dir string, change ...func(o *Options)) *world {
	t.Helper()
	w := newWorld(t, 1, change...)
	w.fs = vfstest.NewFaulty(vfs.OS())
	w.opts.FS, w.opts.Dir = w.fs, dir
	require.NoError(t, w.open())
	t.Cleanup(func() { require.NoError(t, w.eng.Close()) })
	for i := range 20 {
		w.put(0, fmt.Sprint("key", i), "value", 0)
	}
	require.NoError(t, w.eng.Log().Sync())
	return w
}

func TestALinkedOrRelativeDirectoryIsNotGone(t *testing.T) {
	t.Chdir(t.TempDir())
	require.NoError(t, os.Mkdir("real", 0o750))
	require.NoError(t, os.Symlink("real", "link"))
	w := worldOnDisk(t, "link")
	for i := range 300 { // several segments, and snapshots that remove them
		w.put(0, "key", fmt.Sprintf("%0100d", i), 0)
		require.NoError(t, w.eng.Log().Sync())
		if i%100 == 0 {
			require.NoError(t, w.eng.Snapshots.Take(cause.Save))
		}
		require.NoError(t, w.eng.CheckDir())
	}
	require.NoError(t, os.Remove("link"))
	require.NoError(t, os.Symlink("link", "link"))
	require.NoError(t, w.eng.CheckDir(), "an error other than a missing file")
	require.NoError(t, os.Remove("link"))
	require.ErrorIs(t, w.eng.CheckDir(), vfs.ErrGone)
}

func TestASnapshotThatLosesItsDirectoryEndsNothingElse(t *testing.T) {
	t.Parallel()
	for steps, finished := 0, false; !finished; steps++ {
		dir := filepath.Join(t.TempDir(), "data")
		w := worldOnDisk(t, dir)
		_, err := w.eng.Snapshots.Start(cause.BgSave)
		require.NoError(t, err)
		for i := 0; i < steps && !finished; i++ {
			finished = w.eng.Snapshots.Step()
		}
		require.NoError(t, os.Rename(dir, dir+"-away"))
		require.NoError(t, os.Mkdir(dir, 0o750))
		w.eng.Snapshots.Await()
		require.NoError(t, w.eng.Err(), "after %d steps", steps)
		require.NoError(t, os.Remove(dir), "it is still empty after %d steps", steps)

		require.NoError(t, os.Rename(dir+"-away", dir))
		require.NoError(t, w.eng.Snapshots.Take(cause.BgSave))
		require.False(t, w.eng.dir.Frozen())
	}
}

// Results arrive and keys expire during a rescue. Their records are only in the open log.
func TestARescueFileHasTheWritesThatCameMeanwhile(t *testing.T) {
	t.Parallel()
	dir := filepath.Join(t.TempDir(), "data")
	w := worldOnDisk(t, dir, func(o *Options) { o.SegmentBytes = 0 })
	for i := range 20 { // so that the file is written before the last piece
		w.put(0, fmt.Sprint("large", i), strings.Repeat("v", 128<<10), 0)
		w.eng.Log().Kick()
	}
	require.NoError(t, os.RemoveAll(dir))
	require.ErrorContains(t, w.eng.Snapshots.Take(cause.Save), "needs an empty directory")
	require.NoError(t, os.Mkdir(dir, 0o750))
	require.ErrorIs(t, w.eng.Snapshots.Take(cause.BgSave), vfs.ErrGone)

	before := w.eng.Last()
	w.fs.Inject(vfstest.Fault{Op: vfstest.OpWrite, Path: "rescue", Before: func() { w.put(0, "late", "result", 0) }})
	require.NoError(t, w.eng.Snapshots.Take(cause.Save))
	require.ErrorIs(t, w.eng.CheckDir(), vfs.ErrGone, "a rescue does not end the alarm")

	f, err := vfs.OS().OpenRead(dir + "/rescue.hsnap")
	require.NoError(t, err)
	defer f.Close()
	saved, err := snapshot.Open(f, "rescue.hsnap")
	require.NoError(t, err)
	require.Equal(t, before+1, saved.Info().LastLSN)
}

func TestOneBadReadCostsARescueNoOtherResult(t *testing.T) {
	t.Parallel()
	dir := filepath.Join(t.TempDir(), "data")
	w := worldOnDisk(t, dir, func(o *Options) { o.Results = ResultOptions{OnDisk: true} })
	w.store("r", 5, dayMilli)
	w.move(nil)
	require.Equal(t, 5, w.recordsOnDisk())
	require.NoError(t, os.RemoveAll(dir))
	require.NoError(t, os.Mkdir(dir, 0o750))
	w.fs.Inject(vfstest.Fault{Op: vfstest.OpRead, Path: ".hres", Err: syscall.EIO})
	require.NoError(t, w.eng.Snapshots.Take(cause.Save))
	require.Contains(t, w.log.text(), "lacks the results of 1 operations")
}
