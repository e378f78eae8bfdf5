//go:build integration

package engine

import (
	"fmt"
	"maps"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/hapaxkv/hapax/internal/base/vfs"
	"github.com/hapaxkv/hapax/internal/base/vfs/vfstest"
	"github.com/hapaxkv/hapax/internal/datadir"
	"github.com/hapaxkv/hapax/internal/snapshot"
	"github.com/hapaxkv/hapax/internal/wal/journal"
)

// A set changes once, at any step of a snapshot. The snapshot alone, without the log, has the
// store as of its last record.
func TestSnapshotOfACollectionThatChanges(t *testing.T) {
	whole := map[string]func(w *world){
		"flush of the database": func(w *world) { w.flushDB(0) },
		"flush":                 func(w *world) { w.flushAll() },
		"swap":                  func(w *world) { w.swap(0, 1) },
		"expiry": func(w *world) {
			w.changeSet(limitTime)
			w.clock.AdvanceMilli(2_000_000)
			found(w.eng) // removes it
		},
	}
	for change := range changes {
		whole[fmt.Sprint("change ", change)] = func(w *world) { w.changeSet(change) }
	}
	// Some of these keys come before the set in a snapshot, and some after it.
	for i := range 4 {
		to := fmt.Sprint("to ", i)
		whole["renamed "+to] = func(w *world) { w.giveSet(0, to, false) }
		whole["copied "+to] = func(w *world) { w.giveSet(1, to, true) }
	}
	for name, change := range whole {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			viewed := 0
			for at, over := 0, false; !over; at++ {
				w := newWorld(t, 1, func(o *Options) { o.SegmentBytes = 1 << 20 })
				require.NoError(t, w.open())
				w.changeSet(replace)
				for i := range 30 {
					w.put(i%3, fmt.Sprint("k", i), "v", 0)
				}
				states := map[journal.LSN]state{w.eng.Last(): w.now()}
				over = true
				step := 0
				w.snapshot(func() {
					if step == at {
						over = false
						change(w)
						states[w.eng.Last()] = w.now()
					}
					w.put(2, "beside", fmt.Sprint(step), 0) // so that each piece has another LSN
					states[w.eng.Last()] = w.now()
					step++
				})
				require.NoError(t, w.err)
				ref := w.manifest().Snapshots[0]
				viewed += elementBlocks(t, w.mem, ref)
				alone := vfstest.NewMem()
				require.NoError(t, alone.MkdirAll("data/snapshot"))
				copyFile(t, w.mem, "data/snapshot/"+datadir.SnapshotName(ref.ID), alone, "data/snapshot/"+datadir.SnapshotName(1))
				restored := restoreAlone(t, alone, ref, w.opts)
				require.NoError(t, restored.Store.Check())
				want, known := states[ref.LastLSN]
				require.True(t, known, "record %d", ref.LastLSN)
				require.True(t, maps.Equal(want.alive(restored.Clock.NowMilli()), found(restored)), "changed at step %d", at)
				require.NoError(t, restored.Close())
				w.leave()
			}
			require.NotZero(t, viewed)
		})
	}
}

func elementBlocks(t *testing.T, fs vfs.FS, ref datadir.SnapshotRef) int {
	f, err := fs.Open("data/snapshot/" + datadir.SnapshotName(ref.ID))
	require.NoError(t, err)
	r, err := snapshot.Open(f, "snapshot")
	require.NoError(t, err)
	return r.Info().ElementBlocks
}
