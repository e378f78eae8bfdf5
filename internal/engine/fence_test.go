package engine

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/hapaxkv/hapax/internal/datadir"
	"github.com/hapaxkv/hapax/internal/shard"
	"github.com/hapaxkv/hapax/internal/snapshot"
)

// fenceOf returns the fence that a new claim of key must exceed.
func fenceOf(e *Engine, key string) int64 {
	k := []shard.Key{shard.MakeKey([]byte(key))}
	tx := e.Store.NewTx()
	tx.Begin(e.Clock.NowMilli(), 0)
	tx.LockKeys(k)
	defer tx.End()
	return tx.Fence(&k[0])
}

// No fence is used twice, whatever a start loads: only the log, only a snapshot, both, or
// an older snapshot because the newest is damaged. This also holds for deleted keys, and
// for any number of shards.
func TestFencesSurvive(t *testing.T) {
	f := func(name string, prepare func(w *world), change, before func(o *Options)) {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t, 31, before)
			w.try(w.open)
			keys := []string{}
			for i := range 20 {
				keys = append(keys, fmt.Sprint("k", i))
				for range i + 1 {
					w.claim(0, keys[i])
				}
			}
			w.flushAll()
			w.commit()
			prepare(w)
			require.NoError(t, w.err)
			next := w.killed(before, change)
			require.NoError(t, next.open())
			next.check(name) // every fence, too
			for _, key := range keys {
				next.claim(0, key)
			}
			require.NoError(t, next.err)
			require.NoError(t, next.eng.Close())
			w.leave()
		})
	}
	more := func(w *world) {
		for i := range 20 {
			w.claim(0, fmt.Sprint("k", i))
		}
		w.flushAll()
		w.commit()
	}
	asIs := func(*Options) {}
	eight := func(o *Options) { o.Shards = 8 }
	f("log", func(*world) {}, eight, asIs)
	f("snapshot", func(w *world) { w.snapshot(nil); w.acked = len(w.states) - 1 }, eight, func(o *Options) { o.Log = false })
	f("both", func(w *world) { w.snapshot(nil); more(w) }, func(o *Options) { o.Shards = 1 }, asIs)
	f("in the middle", func(w *world) { w.snapshot(func() { w.claim(1, "k3") }); w.commit() }, eight, asIs)
	f("the one before", func(w *world) {
		w.snapshot(nil)
		more(w)
		w.snapshot(nil)
		more(w)
		newest := w.eng.dir.Manifest().Snapshots[0].ID
		w.edit("data/snapshot/"+datadir.SnapshotName(newest), func(b []byte) []byte { b[200] ^= 1; return b })
	}, eight, asIs)
}

// The footer contains the greatest fence. A store without fences has 0 there.
func TestSnapshotCarriesTheFence(t *testing.T) {
	w := newWorld(t, 33)
	w.try(w.open)
	info := func() snapshot.Info {
		f, err := w.mem.OpenRead("data/snapshot/" + datadir.SnapshotName(w.eng.dir.Manifest().Snapshots[0].ID))
		require.NoError(t, err)
		r, err := snapshot.Open(f, "snap")
		require.NoError(t, err)
		return r.Info()
	}
	w.put(0, "k", "v", 0)
	w.snapshot(nil)
	require.Zero(t, info().Fence)
	for range 7 {
		w.claim(0, "k")
	}
	w.del(0, "k")
	w.snapshot(nil)
	require.EqualValues(t, 7, info().Fence)
	require.EqualValues(t, 7, fenceOf(w.eng, "k"))
	w.restart()
	require.NoError(t, w.err)
	for i := range 50 {
		require.EqualValues(t, 7, fenceOf(w.eng, fmt.Sprint("k", i)), "all shards")
	}
	w.claim(0, "k")
	w.snapshot(func() {})
	require.EqualValues(t, 8, info().Fence)
	require.NoError(t, w.eng.Close())
}
