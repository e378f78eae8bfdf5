package vfs

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"
)

func TestLockOutlivesItsFile(t *testing.T) {
	t.Parallel()
	for state, replace := range map[string]bool{"removed": false, "replaced": true} {
		t.Run(state, func(t *testing.T) {
			t.Parallel()
			name := filepath.Join(t.TempDir(), "lock")
			held, err := OS().Lock(name)
			require.NoError(t, err)
			require.NoError(t, os.Remove(name))
			if replace {
				require.NoError(t, os.WriteFile(name, nil, filePerm))
			}
			for _, fsys := range []FS{OS(), ReadOnly()} {
				_, err = fsys.Lock(name)
				require.ErrorIs(t, err, ErrLocked)
			}
			neighbour, err := OS().Lock(name + "2")
			require.NoError(t, err)
			require.NoError(t, neighbour.Close())

			require.NoError(t, held.Close())
			held, err = OS().Lock(name)
			require.NoError(t, err)
			require.NoError(t, held.Close())
		})
	}
}

// A script can run the server under flock(1), with the data directory as its argument.
func TestLockIgnoresOtherLocksOnItsDirectory(t *testing.T) {
	t.Parallel()
	dir, err := os.Open(t.TempDir())
	require.NoError(t, err)
	defer dir.Close()
	require.NoError(t, unix.Flock(int(dir.Fd()), unix.LOCK_EX))
	require.NoError(t, unix.FcntlFlock(dir.Fd(), unix.F_OFD_SETLK, &unix.Flock_t{Type: unix.F_RDLCK}))
	held, err := OS().Lock(filepath.Join(dir.Name(), "lock"))
	require.NoError(t, err)
	require.NoError(t, held.Close())
}
