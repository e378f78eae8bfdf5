//go:build integration

package admin

import (
	"bufio"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/hapaxkv/hapax/internal/command"
	"github.com/hapaxkv/hapax/internal/testkit/commandtest"
)

// TestMemoryStatsHasRedisNames compares names and kinds with a real server's.
func TestMemoryStatsHasRedisNames(t *testing.T) {
	t.Parallel()
	h := newHarness(t)
	h.Host().Report = command.Stats{
		Memory:  command.MemoryStats{UsedBytes: 100, PeakBytes: 200, MappedBytes: 150, IndexBytes: 40, DatasetBytes: 60},
		Process: command.ProcessStats{ResidentBytes: 300},
		Store:   command.StoreStats{Keyspace: []command.KeyspaceStat{{DB: 0, Keys: 3}, {DB: 5, Keys: 1}}},
	}
	h.Proto(3)
	ours := h.Reply("MEMORY", "STATS")
	require.Equal(t, int64(4), commandtest.At(ours, "keys.count"))
	require.Equal(t, int64(25), commandtest.At(ours, "keys.bytes-per-key"))
	require.Equal(t, 1.5, commandtest.At(ours, "allocator-fragmentation.ratio"))
	require.Equal(t, int64(10), commandtest.At(commandtest.At(ours, "db.5"), "overhead.hashtable.main"))

	conn := commandtest.DialRedis(t)
	in := bufio.NewReader(conn)
	commandtest.AskRedis(t, conn, in, "HELLO", "3")
	commandtest.AskRedis(t, conn, in, "SET", "k", "v")
	theirs := commandtest.AskRedis(t, conn, in, "MEMORY", "STATS").(commandtest.ReplyMap)
	for i := 0; i < len(theirs); i += 2 {
		require.IsType(t, theirs[i+1], commandtest.At(ours, theirs[i].(string)), "%s", theirs[i])
	}
}
