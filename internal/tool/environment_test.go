package tool

import (
	"path"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/hapaxkv/hapax/internal/base/vfs"
	"github.com/hapaxkv/hapax/internal/base/vfs/vfstest"
)

// atEveryRead calls run with a file system that refuses the first access, then with one that refuses the second, and so on.
func atEveryRead(mem *vfstest.Mem, run func(fs vfs.FS, cause error)) {
	causes := []error{syscall.EMFILE, syscall.EACCES, syscall.ENFILE, syscall.ENOMEM}
	for nth, reached := 1, true; reached; nth++ {
		for i, sticky := range []bool{false, true} {
			fs, cause := vfstest.NewFaulty(mem), causes[(nth+i)%len(causes)]
			reached = false
			fs.Inject(vfstest.Fault{Op: vfstest.OpOpen | vfstest.OpList | vfstest.OpRead, Nth: nth, Sticky: sticky, Err: cause, Before: func() { reached = true }})
			run(fs, cause)
		}
	}
}

func TestErrorOfTheEnvironmentIsNoDamage(t *testing.T) {
	mem, dir := withResults(t)
	atEveryRead(mem, func(fs vfs.FS, cause error) {
		if r, err := Check(target(fs, dir)); err != nil {
			require.ErrorIs(t, err, cause)
		} else {
			requireGood(t, r)
		}
	})
}

func TestRepairRemovesNothingThatItCannotRead(t *testing.T) {
	mem, dir := withResults(t)
	atEveryRead(mem, func(fs vfs.FS, cause error) {
		if r, err := Repair(target(fs, dir), RepairOptions{}); err != nil {
			require.ErrorIs(t, err, cause)
		} else {
			require.Empty(t, r.Found)
		}
	})
}

func TestCheckOfASnapshotThatItMayNotRead(t *testing.T) {
	mem, dir := withResults(t)
	file := path.Join(dir, check(t, mem, dir).Snapshots[0].File)
	fs := vfstest.NewFaulty(mem)
	fs.Inject(vfstest.Fault{Op: vfstest.OpRead, Sticky: true, Err: syscall.EACCES})
	_, err := Check(target(fs, file))
	require.ErrorIs(t, err, syscall.EACCES)
	require.ErrorContains(t, err, "Run this as the server's user")
}
