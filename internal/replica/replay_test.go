package replica

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/hapaxkv/hapax/internal/wal"
	"github.com/hapaxkv/hapax/internal/wal/journal"
	"github.com/hapaxkv/hapax/internal/wal/op"
)

func TestStartDoesNotFillTheBacklog(t *testing.T) {
	g := newGroup(t)
	g.storage.keepBytes = 64 << 20
	for index := uint64(1); index <= 40; index++ {
		var b wal.Batch
		b.Reset(nil)
		b.Done(append(b.Next(1), make([]byte, mostRunBytes/4)...))
		entry := op.Raft{Code: op.RaftEntry, Group: GroupID, Term: 1, Index: index, Data: b.Entry(journal.LSN(index))}
		state := op.Raft{Code: op.RaftState, Group: GroupID, Term: 1, Commit: index - 1}
		require.NoError(t, g.Replay(journal.LSN(2*index-1), op.AppendRaft(nil, &entry)))
		require.NoError(t, g.Replay(journal.LSN(2*index), op.AppendRaft(nil, &state)))
		require.Less(t, g.storage.recentBytes, int64(3*mostRunBytes))
	}
}
