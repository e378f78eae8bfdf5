//go:build integration

package engine

import (
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"

	"github.com/hapaxkv/hapax/internal/base/clock"
	"github.com/hapaxkv/hapax/internal/base/vfs"
	"github.com/hapaxkv/hapax/internal/testkit/testserver"
)

// The process of an embedded store goes on, so nothing else would close the queue. e2e/tools has the other tests.
func TestCloseEndsTheQueueOfRemovedFiles(t *testing.T) {
	testserver.NeedRoot(t)
	image, mount := filepath.Join(t.TempDir(), "disk"), t.TempDir()
	require.NoError(t, exec.Command(testserver.Need(t, "mkfs.ext4"), "-q", image, "2G").Run())
	require.NoError(t, exec.Command("mount", "-o", "loop", image, mount).Run())
	defer unix.Unmount(mount, unix.MNT_DETACH)
	e, err := Open(Options{FS: vfs.OS(), Dir: filepath.Join(mount, "data"), Log: true, FreeingFiles: 1, Shards: 1, Databases: 1,
		Clock: clock.New(clock.System(), t.Logf)})
	require.NoError(t, err)
	require.NoError(t, e.Recover())

	reader, err := os.Create(filepath.Join(mount, "large"))
	require.NoError(t, err)
	defer reader.Close()
	require.NoError(t, reader.Truncate(8<<20))
	require.NoError(t, e.dir.FS().Remove(reader.Name()))
	queued := func() bool { // only the last one who has a file open gets a lease
		_, err := unix.FcntlInt(reader.Fd(), unix.F_SETLEASE, unix.F_WRLCK)
		return err != nil
	}
	require.True(t, queued())
	require.NoError(t, e.Close())
	require.False(t, queued())
}
