package wal

import (
	"os"
	"path/filepath"
	"sync/atomic"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/hapaxkv/hapax/internal/base/vfs"
	"github.com/hapaxkv/hapax/internal/wal/journal"
)

// checkedFS is the machine's file system. Its function, if set, runs at the next check of a segment, and may fail it.
type checkedFS struct {
	vfs.FS
	atCheck    atomic.Pointer[func() error]
	afterCheck func() // runs once, when a check has its answer
}

type checkedFile struct {
	vfs.File
	fs *checkedFS
}

func (c *checkedFS) Open(name string) (vfs.File, error) {
	f, err := c.FS.Open(name)
	return checkedFile{f, c}, err
}

func (c *checkedFS) once(f func() error) { c.atCheck.Store(&f) }

func (f checkedFile) Displaced() (bool, error) {
	if do := f.fs.atCheck.Swap(nil); do != nil {
		if err := (*do)(); err != nil {
			return false, err
		}
	}
	if after := f.fs.afterCheck; after != nil {
		f.fs.afterCheck = nil
		defer after()
	}
	return vfs.Displaced(f.File)
}

func logOnDisk(t *testing.T) (*Log, *checkedFS) {
	t.Helper()
	fsys := &checkedFS{FS: vfs.OS()}
	o := testOptions(fsys)
	o.Dir = filepath.Join(t.TempDir(), "wal")
	l, _, _ := mustOpen(t, o)
	t.Cleanup(func() { require.NoError(t, l.Close()) })
	return l, fsys
}

func fillSegment(t *testing.T, l *Log) {
	t.Helper()
	for seq := l.LiveSegment(); l.LiveSegment() == seq; {
		require.NoError(t, l.Commit(appendScripted(l, 1)))
	}
}

func TestASegmentThatIsRemovedOnPurposeDuringACheckDisplacesNothing(t *testing.T) {
	t.Parallel()
	l, fsys := logOnDisk(t)
	fsys.once(func() error {
		fillSegment(t, l)
		removed, err := l.RemoveBefore(l.LiveSegment())
		require.Equal(t, 1, removed)
		return err
	})
	require.False(t, l.CheckPlace())
}

func TestAnErrorOfTheDiskChangesNoAnswer(t *testing.T) {
	t.Parallel()
	l, fsys := logOnDisk(t)
	fsys.once(func() error { return syscall.EIO })
	require.False(t, l.CheckPlace())
	require.NoError(t, os.RemoveAll(l.o.Dir))
	require.True(t, l.CheckPlace())
	fsys.once(func() error { return syscall.EIO })
	require.True(t, l.CheckPlace())
}

func TestASlowCheckDoesNotUndoANewerAnswer(t *testing.T) {
	t.Parallel()
	l, fsys := logOnDisk(t)
	fsys.afterCheck = func() {
		require.NoError(t, os.RemoveAll(l.o.Dir))
		require.True(t, l.CheckPlace())
	}
	require.True(t, l.CheckPlace())
}

func TestAHangingCheckDelaysNoCommit(t *testing.T) {
	t.Parallel()
	l, fsys := logOnDisk(t)
	hangs, release, answer := make(chan struct{}), make(chan struct{}), make(chan bool)
	fsys.once(func() error { close(hangs); <-release; return nil })
	go func() { answer <- l.CheckPlace() }()
	<-hangs
	fillSegment(t, l)
	require.False(t, l.Displaced())
	close(release)
	require.False(t, <-answer)
}

// The next segment is in its place, but a start would miss the one before it.
func TestADisplacedLogIsReadableAndOnlyBackWithAllItsSegments(t *testing.T) {
	t.Parallel()
	l, _ := logOnDisk(t)
	name := l.o.path(segmentName(1))
	require.NoError(t, os.Rename(name, name+".away"))
	require.True(t, l.CheckPlace())
	fillSegment(t, l)
	require.True(t, l.CheckPlace())

	follower, read := l.Follow(1), journal.LSN(0)
	defer follower.Close()
	require.NoError(t, follower.Read(l.Last(), func(lsn journal.LSN, _ int64, payload []byte) error {
		read++
		require.Equal(t, payloadOf(lsn), string(payload))
		return nil
	}))
	require.Equal(t, l.Last(), read)

	require.NoError(t, os.Rename(name+".away", name))
	require.False(t, l.CheckPlace())
	_, err := l.RemoveBefore(2)
	require.NoError(t, err)
	require.False(t, l.CheckPlace())
}
