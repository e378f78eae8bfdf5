package storelog

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/hapaxkv/hapax/internal/shard"
	"github.com/hapaxkv/hapax/internal/wal/journal"
)

func TestGatheringIsBounded(t *testing.T) {
	store := shard.NewStore(shard.Options{Shards: 2, Databases: 1, Tiny: true})
	defer store.Close()
	j := New(Options{Store: store})
	j.UseMemory(0, 1)
	put := func(keys int) {
		for i := range keys {
			tx, k := store.NewTx(), shard.MakeKey(fmt.Append(nil, "key", i))
			tx.Begin(1, 0)
			tx.LockAll()
			require.NoError(t, tx.Put(&k, shard.Value{Bytes: make([]byte, 1<<20)}))
			tx.End()
			require.Less(t, j.memory.size, int64(6<<20))
		}
	}

	tail := newMemoryTail(&j.memory, store, 4<<20)
	put(10)
	_, err := tail.Seal(j.Last())
	require.ErrorIs(t, err, errGatheredTooMuch)
	require.Empty(t, j.memory.chunks)
	require.False(t, j.memory.gathering)

	tail = newMemoryTail(&j.memory, store, 4<<20)
	put(3)
	end, err := tail.Seal(j.Last())
	require.NoError(t, err, "the next one is as good as any")
	var read []journal.LSN
	require.NoError(t, tail.Read(12, end.LSN, func(lsn journal.LSN, _ int64, _ []byte) error {
		read = append(read, lsn)
		return nil
	}))
	require.Equal(t, []journal.LSN{12, 13}, read)
}
