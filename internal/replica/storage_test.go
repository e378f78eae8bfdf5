package replica

import (
	"testing"

	"github.com/stretchr/testify/require"
	pb "go.etcd.io/raft/v3/raftpb"

	"github.com/hapaxkv/hapax/internal/wal"
	"github.com/hapaxkv/hapax/internal/wal/journal"
)

// The backlog is for a member that lags. While none does, it would only double the memory of a busy node.
func TestEntriesStayInMemoryOnlyWhileTheyAreNeeded(t *testing.T) {
	const entries, perRun = 40, 4
	s := &newGroup(t).storage
	s.keepBytes = 64 << 20
	for index := uint64(1); index <= entries; index++ {
		var b wal.Batch
		b.Reset(nil)
		b.Done(append(b.Next(1), make([]byte, mostRunBytes/perRun)...))
		require.NoError(t, s.add([]*pb.Entry{{Index: new(index), Data: b.Entry(journal.LSN(index))}}, journal.LSN(index)))
	}
	s.commit(entries - 10)
	oldest := func(needed uint64) uint64 {
		s.needFrom(needed)
		return s.recent[0].index
	}
	require.EqualValues(t, 1, oldest(0))
	require.EqualValues(t, 21-perRun, oldest(22), "the run before that of the entry stays")
	require.EqualValues(t, entries-10, oldest(entries), "the last committed one stays")
}

// An open segment would keep its disk space and its data after a purge has removed it.
func TestASnapshotEndsTheReadingOfOldSegments(t *testing.T) {
	s := &newGroup(t).storage
	require.NoError(t, s.add([]*pb.Entry{{Index: new(uint64(1))}}, 1))
	s.disk.log = wal.Follow(nil, "", 1)
	require.NoError(t, s.release(Point{Index: 1}))
	require.True(t, s.disk.log == nil)
}
