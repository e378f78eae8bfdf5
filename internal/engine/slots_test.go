package engine

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/hapaxkv/hapax/internal/shard"
	"github.com/hapaxkv/hapax/internal/slotmap"
)

// mapWithEpoch returns a map in which the group holds all slots.
func mapWithEpoch(epoch uint64) *slotmap.State {
	return &slotmap.State{Version: slotmap.Version, Self: 1, Groups: []slotmap.Group{{ID: 1, Nodes: []slotmap.Node{{ID: 1}}}},
		Runs: slotmap.Runs{{Range: slotmap.All, Owner: 1, Epoch: epoch, Held: true}}}
}

// The map changes at every step of a snapshot. A start has that of the last record: of the log, or without a log of the snapshot.
func TestSnapshotOfAMapThatChanges(t *testing.T) {
	for seed := range uint64(8) {
		logs := func(o *Options) { o.Log = seed%2 == 0 }
		w := newWorld(t, seed, logs)
		require.NoError(t, w.open())
		for i := range 60 {
			w.put(0, fmt.Sprint("k", i), "v", 0)
		}
		change := func() {
			epoch := uint64(w.eng.Last() + 1)
			w.do(0, func(tx *shard.Tx) error {
				tx.PutSlots(mapWithEpoch(epoch), int64(epoch), "")
				return nil
			}, func(state) {})
		}
		if change(); seed < 4 {
			change = func() {} // so only the block of the snapshot has the map
		}
		w.snapshot(change)
		w.commit()
		require.NoError(t, w.err)
		last := w.eng.Last()
		if !w.opts.Log {
			last = w.manifest().Snapshots[0].LastLSN
		}
		next := w.crashed(seed, logs, func(o *Options) { o.NeedsAllSlots = true })
		require.NoError(t, next.open())
		require.Equal(t, mapWithEpoch(uint64(last)), next.eng.Store.Ownership().State, "seed %d", seed)
		require.GreaterOrEqual(t, next.eng.Store.Fence(), int64(last), "seed %d", seed)
	}
}
