package datadir

import (
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/hapaxkv/hapax/internal/base/vfs"
	"github.com/hapaxkv/hapax/internal/base/vfs/vfstest"
	"github.com/hapaxkv/hapax/internal/wal"
)

// dirWithSnapshots has the files of snapshots 1 to 3. Its manifest names the last one.
func dirWithSnapshots(t *testing.T) (*Dir, *vfstest.Faulty) {
	fsys := vfstest.NewFaulty(vfstest.NewMem())
	d := NewDir(DirOptions{FS: fsys, Path: "data", Log: func() *wal.Log { return nil }, Logf: t.Logf, Warnf: t.Logf})
	for range 3 {
		id, err := d.NewSnapshotID()
		require.NoError(t, err)
		require.NoError(t, vfs.Replace(fsys, d.Path(SnapshotDir, SnapshotName(id)), func(vfs.File) error { return nil }))
		require.NoError(t, d.Publish(Manifest{FirstSegment: 1, Snapshots: []SnapshotRef{{ID: id}}}))
	}
	return d, fsys
}

// collected returns the snapshots that Collect leaves.
func collected(t *testing.T, d *Dir) []string {
	_, err := d.Collect(OldSnapshots)
	require.NoError(t, err)
	names, err := d.Snapshots()
	require.NoError(t, err)
	return names
}

func TestFileStaysUntilItsLastHoldEnds(t *testing.T) {
	d, _ := dirWithSnapshots(t)
	lapsed := false
	release := d.Hold("a save is reading it", HeldSnapshots(func(id uint64, _ string) bool { return id == 1 }))
	d.Hold("another node fetches it", HeldSnapshots(func(id uint64, _ string) bool { return id == 1 && !lapsed }))
	both := []string{SnapshotName(1), SnapshotName(3)}
	require.Equal(t, both, collected(t, d))

	release()
	require.Equal(t, both, collected(t, d))
	require.Equal(t, "another node fetches it", d.HeldFor(SnapshotRef{ID: 1}.File()))

	lapsed = true
	require.Equal(t, both[1:], collected(t, d))
	require.Empty(t, d.HeldFor(SnapshotRef{ID: 1}.File()))
}

func TestDamagedSnapshotIsNeverCollected(t *testing.T) {
	d, _ := dirWithSnapshots(t)
	d.MarkDamaged(SnapshotName(2))
	require.Equal(t, []string{SnapshotName(2), SnapshotName(3)}, collected(t, d))
	require.NoError(t, d.SetDamagedAside())
	require.Equal(t, []string{SnapshotName(2) + BadSuffix, SnapshotName(3)}, collected(t, d))
}

// The next start may find the new manifest, whose snapshot the old one does not name.
func TestNothingIsCollectedAfterAnUncertainPublish(t *testing.T) {
	d, fsys := dirWithSnapshots(t)
	fsys.Inject(vfstest.Fault{Op: vfstest.OpSyncDir, Err: syscall.EIO})
	require.ErrorAs(t, d.Publish(Manifest{FirstSegment: 1, Snapshots: []SnapshotRef{{ID: 2}}}), new(*UncertainError))
	require.Len(t, collected(t, d), 3)
}
