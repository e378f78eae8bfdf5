package engine

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/hapaxkv/hapax/internal/slotmap"
	"github.com/hapaxkv/hapax/internal/wal/op"
)

// mapWithEpoch returns a map in which the group holds all slots.
func mapWithEpoch(epoch uint64) *slotmap.State {
	return &slotmap.State{Version: slotmap.Version, Self: 1, Groups: []slotmap.Group{{ID: 1, Nodes: []slotmap.Node{{ID: 1}}}},
		Runs: slotmap.Runs{{Range: slotmap.All, Owner: 1, Epoch: epoch, Held: true}}}
}

func TestSnapshotKeepsTheMapOfSlots(t *testing.T) {
	w := newWorld(t, 1)
	require.NoError(t, w.open())
	w.put(0, "k", "v", 0)
	require.NoError(t, w.eng.Store.Apply(0, &op.Op{Code: op.Slots, Value: mapWithEpoch(1).Encode()}))
	w.snapshot(func() {})
	w.commit()
	require.NoError(t, w.err)
	next := w.crashed(1)
	require.NoError(t, next.open())
	require.Equal(t, mapWithEpoch(1), next.eng.Store.Ownership().State)
}
