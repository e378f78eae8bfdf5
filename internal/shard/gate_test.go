package shard

import (
	"testing"

	"github.com/stretchr/testify/require"
)

// While a transaction is suspended, its changes are not in the log. So nobody sees them, and nobody
// changes anything.
func TestNobodyPassesASuspendedTransaction(t *testing.T) {
	s, log := newTestStore(t, 4, 3)
	put := func(tx *Tx, key, value string, deadlineMilli int64) {
		k := MakeKey([]byte(key))
		require.NoError(t, tx.Put(&k, Value{Type: String, Bytes: []byte(value), DeadlineMilli: deadlineMilli}))
	}
	long, other := s.NewTx(), s.NewTx()
	long.Begin(1000, 0)
	require.True(t, long.LockAll())
	put(long, "expired", "v", 1500)
	put(long, "k", "half", 0)
	long.Next()
	long.CloseGate()
	long.Suspend()
	require.True(t, s.Suspended())

	records := log.Last()
	k := MakeKey([]byte("k"))
	for name, f := range map[string]func(){
		"one key":   func() { require.False(t, other.LockKeys([]Key{k})) },
		"some keys": func() { require.False(t, other.LockKeys([]Key{k, MakeKey([]byte("l"))})) },
		"all keys":  func() { require.False(t, other.LockAll()) },
		"scan":      func() { other.Scan(0, 10, func([]byte, Value) { t.Error("Scan sees a key") }) },
		"expiry":    func() { other.ExpireStep(1 << 20) },
		"mark":      func() { other.Mark() },
	} {
		other.Begin(2000, 0)
		f()
		require.True(t, other.Barred, name)
		other.End()
	}
	walk := s.NewWalk()
	p, more := walk.Next(1<<20, func(int, []byte, Value) { t.Error("a snapshot sees a key") })
	require.True(t, more)
	require.Zero(t, p)
	require.Equal(t, records, log.Last())

	long.Resume()
	put(long, "k", "whole", 0)
	long.End()
	require.False(t, s.Suspended())
	other.Begin(1000, 0)
	require.True(t, other.LockKeys([]Key{k}))
	v, _ := other.Peek(&k)
	require.Equal(t, "whole", string(v.Bytes))
	other.End()
}

// While a script waits for more shards, it unlocks the shards of its keys. The gate must hide its writes
// meanwhile.
func TestNobodyPassesAScriptThatWaitsForShards(t *testing.T) {
	s, _ := newTestStore(t, 4, 1)
	low, high := []Key{MakeKey([]byte("c"))}, []Key{MakeKey([]byte("a"))}
	require.Same(t, &s.shards[1], s.shardOf(low[0].Slot))
	require.Same(t, &s.shards[3], s.shardOf(high[0].Slot))
	script, holder, reader := s.NewTx(), s.NewTx(), s.NewTx()
	for _, tx := range []*Tx{script, holder, reader} {
		tx.Begin(start, 0)
	}
	require.True(t, script.LockForScript(high))
	require.True(t, script.Holds(high))
	require.False(t, script.Holds(low))
	require.NoError(t, script.Put(&high[0], Value{Bytes: []byte("half")}))
	script.Next()
	require.True(t, holder.LockKeys(low), "other shards are free")

	locked := make(chan struct{})
	go func() {
		script.CloseGate()
		close(locked)
	}()
	passed := reader.LockKeys(high)
	reader.End()
	holder.End()
	<-locked
	holds := script.Holds(low)
	script.End()
	require.False(t, passed)
	require.True(t, holds)
	require.False(t, s.Suspended())
}
