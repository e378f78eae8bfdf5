package engine

import (
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/hapaxkv/hapax/internal/base/vfs"
	"github.com/hapaxkv/hapax/internal/base/vfs/vfstest"
	"github.com/hapaxkv/hapax/internal/datadir"
	"github.com/hapaxkv/hapax/internal/engine/cause"
	"github.com/hapaxkv/hapax/internal/shard"
	"github.com/hapaxkv/hapax/internal/snapshot/results"
	"github.com/hapaxkv/hapax/internal/testkit/testsize"
	"github.com/hapaxkv/hapax/internal/wal"
)

// bulkStore is for tests with more keys than the model could copy.
func bulkStore(o *Options) { o.Shards, o.Databases, o.SegmentBytes = 16, 1, 1<<20 }

// unmodelled runs a transaction at this T, of which the model knows nothing.
func (w *world) unmodelled(tMilli int64, key string, write func(tx *shard.Tx, k *shard.Key)) {
	tx, k := w.eng.Store.NewTx(), shard.MakeKey([]byte(key))
	tx.Begin(tMilli, 0)
	tx.LockKeys([]shard.Key{k})
	defer tx.End()
	write(tx, &k)
}

// bulk stores a value under n keys, one in each millisecond.
func (w *world) bulk(prefix string, n int, value string, ttlMilli int64) {
	for i := range n {
		w.clock.AdvanceMilli(1)
		w.unmodelled(w.eng.Clock.NowMilli(), fmt.Sprint(prefix, i), func(tx *shard.Tx, k *shard.Key) {
			require.NoError(w.t, tx.Put(k, shard.Value{Bytes: []byte(value), DeadlineMilli: tx.NowMilli() + ttlMilli}))
		})
		if i%100 == 0 || i == n-1 {
			w.commit()
		}
	}
}

func openBulk(t *testing.T) *world {
	w := newWorld(t, 1, bulkStore)
	require.NoError(t, w.open())
	t.Cleanup(w.leave)
	return w
}

// loadedBulk returns the store after a kill and a start.
func (w *world) loadedBulk(change ...func(o *Options)) *world {
	next := w.killed(append(change, bulkStore)...)
	require.NoError(w.t, next.open())
	w.t.Cleanup(func() { require.NoError(w.t, next.eng.Close()) })
	require.NoError(w.t, next.eng.Store.Check())
	return next
}

func TestStartHoldsNoMoreResultsThanTheRunningServer(t *testing.T) {
	const afterBytes, stepBytes = 2 << 20, 1 << 20
	for _, from := range []string{"log", "snapshot"} {
		w := openBulk(t)
		w.bulk("r", 7000, completed(strings.Repeat("-", 1000)), dayMilli)
		if from == "snapshot" {
			require.NoError(t, w.take(cause.Save))
		}
		next := w.killed(bulkStore, func(o *Options) { o.Results = ResultOptions{OnDisk: true, AfterBytes: afterBytes} })
		var waitingBytes int64
		next.fs.Inject(vfstest.Fault{Op: vfstest.OpSync, Path: results.DirName, Sticky: true, Before: func() {
			waitingBytes = max(waitingBytes, next.eng.Mover.WaitingBytes())
		}})
		require.NoError(t, next.open())
		require.InDelta(t, afterBytes, waitingBytes, stepBytes, from)
		heldBytes := next.eng.Store.ArenaBytes()
		next.eng.upkeep.releasePages()
		require.Less(t, heldBytes-next.eng.Store.ArenaBytes(), int64(stepBytes), "the pages of moved results go back during the %s", from)
		next.leave()
	}
}

func TestStartRemovesKeysThatExpiredDuringTheLog(t *testing.T) {
	w := openBulk(t)
	w.bulk("live", 500, "value", dayMilli)
	w.bulk("short", 2000, strings.Repeat("-", 4000), 50)
	for _, inline := range []bool{true, false} {
		next := w.loadedBulk(func(o *Options) { o.Inline, o.LoadWorkers = inline, 2 })
		require.Less(t, next.eng.Store.DBStats(0).Keys, int64(1000))
		require.Equal(t, found(w.eng), found(next.eng))
		require.NotContains(t, next.log.text(), "Loading again")
	}
}

// A loop reads the clock and stalls. Another loop writes on. Then the first one extends a key that is alive at its T.
func TestStartKeepsAKeyThatASlowLoopHasExtended(t *testing.T) {
	w := openBulk(t)
	w.bulk("extended", 1, completed("paid"), 50)
	stalledMilli := w.eng.Clock.NowMilli()
	w.bulk("other", 600, completed(strings.Repeat("-", 4000)), dayMilli)
	w.unmodelled(stalledMilli, "extended0", func(tx *shard.Tx, k *shard.Key) { require.True(t, tx.SetDeadline(k, startMilli+dayMilli)) })
	w.commit()
	for _, inline := range []bool{true, false} {
		next := w.loadedBulk(func(o *Options) { o.Inline, o.LoadWorkers, o.Results.OnDisk = inline, 2, true })
		require.Contains(t, next.log.text(), "Loading again")
		require.Equal(t, found(w.eng), found(next.eng))
	}
}

func TestStartCompactsTheGapsOfDeletedKeys(t *testing.T) {
	const keys = 4000
	w := openBulk(t)
	w.bulk("k", keys, strings.Repeat("-", 3900), dayMilli)
	for i := range keys {
		if i%5 > 0 {
			w.unmodelled(w.eng.Clock.NowMilli(), fmt.Sprint("k", i), func(tx *shard.Tx, k *shard.Key) { tx.Delete(k) })
		}
	}
	w.commit()
	next := w.loadedBulk()
	require.Less(t, next.eng.Store.ArenaBytes(), w.eng.Store.ArenaBytes()/4*3)
	require.Equal(t, found(w.eng), found(next.eng))
}

// shortOfMemory makes a start move its records in many batches.
func shortOfMemory(o *Options) { o.Results.AfterBytes, o.Rules.MaxMemoryBytes = 1, 1 }

// beforeAShortStart returns a store whose start has records to move, moved records to edit, and expired keys to remove.
func beforeAShortStart(t *testing.T, from string) *world {
	w := stored(t, 20, func(o *Options) { o.Results.OnDisk = from == "checkpoint" })
	if from != "log" {
		w.snapshot(func() { w.store("during", 2, dayMilli) })
	}
	w.store("expires", 5, 10)
	w.clock.AdvanceMilli(1000)
	w.store("later", 40, dayMilli)
	w.appendTo(0, "r1", "more")
	w.setDeadline(0, "later1", 0)
	w.store("last", 20, dayMilli)
	w.put(0, "not acknowledged", completed(strings.Repeat("-", 200)), startMilli+dayMilli)
	require.NoError(t, w.err)
	return w
}

// The machine fails at each operation of a start that is short of memory, and of the checkpoint that follows it (I9, I15).
func TestEveryCrashPointOfAStartThatMovesRecords(t *testing.T) {
	stride := testsize.Of(13, crashStride)
	for _, from := range []string{"log", "snapshot", "checkpoint"} {
		w := beforeAShortStart(t, from)
		start := func(haltAt int) *world {
			back := w.crashed(1, shortOfMemory)
			back.fs.HaltAfter(haltAt)
			back.try(back.open)
			back.try(func() error { return back.eng.Snapshots.Take(cause.Loaded) })
			return back
		}
		whole := start(1 << 30)
		require.NoError(t, whole.err)
		require.Greater(t, whole.eng.Mover.Status().Batches, int64(3), from)
		require.EqualValues(t, 5, whole.eng.upkeep.expiry.RemovedKeys, from)
		whole.leave()
		for seed := range uint64(8) { // one power cut may keep all that was not synced
			whole.crashed(seed).complete(from)
		}
		for at := whole.fs.Changes(); at >= 0; at -= stride {
			back := start(at)
			back.leave()
			for how, again := range []*world{back.killed(shortOfMemory), back.crashed(uint64(at), shortOfMemory)} {
				where := fmt.Sprintf("from the %s, point %d, failure %d", from, at, how)
				again.complete(where)
				require.NoError(t, again.open(), where)
				again.check(where)
				again.leave()
			}
		}
	}
}

// The start has moved records and removed keys before it reaches the damage. It still changes nothing that counts (I9).
func TestDamageStopsAStartThatMovesRecords(t *testing.T) {
	w := beforeAShortStart(t, "checkpoint")
	flip := func(w *world) {
		for _, name := range files(t, w.mem, "data/"+datadir.WALDir, "") {
			name = "data/" + datadir.WALDir + "/" + name
			content, err := vfs.ReadSmall(w.mem, name, 1<<20)
			require.NoError(t, err)
			w.remove(name)
			require.NoError(t, writeText(w.mem, name, strings.NewReplacer("last7-", "LAST7-", "LAST7-", "last7-").Replace(string(content))))
		}
	}
	w.commit() // so the damaged frame is not the last
	back := w.killed(shortOfMemory)
	flip(back)
	require.ErrorAs(t, back.open(), new(*wal.DamageError))
	require.Positive(t, back.eng.Mover.Status().Batches)
	back.leave()
	require.Equal(t, w.manifestText(), back.manifestText())
	flip(back)
	back.complete("after the repair")
	back.reopened(shortOfMemory)
}
