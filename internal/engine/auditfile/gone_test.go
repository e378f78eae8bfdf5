package auditfile

import (
	"os"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/hapaxkv/hapax/internal/base/vfs"
	"github.com/hapaxkv/hapax/internal/base/vfs/vfstest"
)

// begunOnDisk returns an open world on the machine's file system, which is guarded as that of a store.
func begunOnDisk(t *testing.T) *world {
	t.Chdir(t.TempDir())
	require.NoError(t, os.Mkdir("audit", 0o750))
	w := newWorld(t, 1, Options{Durable: true, MaxLagBytes: 1 << 20})
	w.fs = vfstest.NewFaulty(vfs.Guarded(vfs.OS(), func() error {
		if w.log != nil && w.log.CheckPlace() {
			return vfs.ErrGone
		}
		return nil
	}))
	w.beforeBegin = func() { w.x.o.FS = vfs.OS() } // the audit file is outside the data directory
	require.NoError(t, w.open())
	t.Cleanup(func() {
		w.x.Close()
		require.NoError(t, w.log.Close())
	})
	return w
}

// One failed step would refuse the results of operations that have begun.
func TestNoStepFailsWhenTheDataDirectoryGoesOrComesBack(t *testing.T) {
	leave := func(t testing.TB) { require.NoError(t, os.Rename(testDir, "away")) }
	for name, change := range map[string]func(w *world){
		"gone before a step": func(w *world) { leave(w.t) },
		"gone during a step": func(w *world) {
			w.fs.Inject(vfstest.Fault{Op: vfstest.OpList, Before: func() { leave(w.t) }})
		},
		"replaced by its copy": func(w *world) {
			leave(w.t)
			require.NoError(w.t, os.CopyFS(testDir, os.DirFS("away")))
		},
		"back, and then the segment ends": func(w *world) {
			leave(w.t)
			require.True(w.t, w.log.CheckPlace())
			require.NoError(w.t, w.write(1))
			require.NoError(w.t, os.Rename("away", testDir))
			require.False(w.t, w.log.CheckPlace())
			for first := w.log.LiveSegment(); w.log.LiveSegment() == first; {
				w.transition()
				require.NoError(w.t, w.log.Commit(w.log.Last()))
			}
		},
	} {
		t.Run(name, func(t *testing.T) {
			w := begunOnDisk(t)
			change(w)
			require.NoError(t, w.write(2))
			require.NoError(t, w.x.Refusal())
			require.EqualValues(t, len(w.noted), w.x.Stats().Lines)
		})
	}
}
