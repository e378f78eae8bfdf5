package tool

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/hapaxkv/hapax/internal/snapshot"
	"github.com/hapaxkv/hapax/internal/wal/journal"
	"github.com/hapaxkv/hapax/internal/wal/op"
)

// Of a node, Replay passes the records inside the entries, and only those after the snapshot.
func TestReplayOfANode(t *testing.T) {
	t.Parallel()
	var keys []string
	snapshots := 0
	r, err := Replay(&Target{FS: writeNode(t), Path: dir}, func(*snapshot.Info) snapshot.Sink {
		snapshots++
		return ignore{}
	}, func() { t.Error("no snapshot is damaged") }, func(_ journal.LSN, o *op.Op) error {
		if o.Code.OfKey() {
			keys = append(keys, string(o.Key))
		}
		return nil
	})
	require.NoError(t, err)
	require.True(t, r.Node)
	require.Equal(t, 1, snapshots)
	require.Equal(t, []string{"order:1", "message", "a"}, keys)
}
