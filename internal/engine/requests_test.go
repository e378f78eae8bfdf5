package engine

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/hapaxkv/hapax/internal/engine/cause"
	"github.com/hapaxkv/hapax/internal/engine/snapshotter"
)

// saveBehindACheckpoint returns the number of a SAVE that is scheduled.
func (w *world) saveBehindACheckpoint() int64 {
	_, err := w.eng.Snapshots.Start(cause.Growth)
	require.NoError(w.t, err)
	number, err := w.eng.Snapshots.Request(cause.Save)
	require.NoError(w.t, err)
	return number
}

func TestScheduledSaveBeginsAsTheCheckpointEnds(t *testing.T) {
	w := stored(t, 4)
	s, number := w.eng.Snapshots, w.saveBehindACheckpoint()
	w.endRun()
	st := s.Status()
	require.Equal(t, snapshotter.Activity{Running: true, Cause: cause.Save}, st.Activity)
	require.Equal(t, number, st.Started)
	s.Await()
	over, err := s.Over(number)
	require.True(t, over)
	require.NoError(t, err)
	require.Len(t, w.copies(), 1)
}

// A node refuses a scheduled SAVE while it loads its store again. The next snapshot gets its number.
func TestRefusedSaveIsNotMistakenForTheNextSnapshot(t *testing.T) {
	for next, want := range map[cause.Cause]error{cause.Save: nil, cause.Growth: snapshotter.ErrNotReady} {
		w := stored(t, 4)
		s, number := w.eng.Snapshots, w.saveBehindACheckpoint()
		w.eng.loading.Store(true)
		s.Await()
		over, err := s.Over(number)
		require.True(t, over)
		require.ErrorIs(t, err, snapshotter.ErrNotReady)

		w.eng.loading.Store(false)
		again, err := s.Start(next)
		require.NoError(t, err)
		require.Equal(t, number, again)
		over, _ = s.Over(number)
		require.False(t, over, "its client does not get the old error")
		s.Await()
		_, err = s.Over(number)
		require.Equal(t, want, err, "a checkpoint is no save")
	}
}
