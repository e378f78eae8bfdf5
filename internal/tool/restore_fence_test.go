package tool

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/hapaxkv/hapax/internal/base/vfs/vfstest"
	"github.com/hapaxkv/hapax/internal/idem/claim"
)

// After a restore, new fences are greater than those of the saved store, even for keys that
// are no longer in the snapshot.
func TestRestoreKeepsTheFences(t *testing.T) {
	t.Parallel()
	fsys := vfstest.NewMem()
	s := start(t, fsys)
	for range 9 {
		require.Equal(t, claim.ClaimNew, s.claim(0, "message", 1000, 1000, "me"))
		s.dedupAction(0, "message", "abandon", "me", 0)
	}
	s.save(nil)
	fence := s.Store.Fence()
	require.GreaterOrEqual(t, fence, int64(9))
	s.stop()
	names, err := fsys.List(dir + "/snapshot")
	require.NoError(t, err)
	require.Len(t, names, 1)
	to := vfstest.NewMem()
	info, err := Restore(target(fsys, dir+"/snapshot/"+names[0]), to, dir, false)
	require.NoError(t, err)
	require.Equal(t, fence, info.Fence)
	back := start(t, to)
	require.Equal(t, fence, back.Store.Fence())
	require.Equal(t, claim.ClaimNew, back.claim(0, "message", 1000, 1000, "me"))
	require.Greater(t, back.Store.Fence(), fence)
	back.stop()
}
