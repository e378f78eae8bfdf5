package shard

import (
	"fmt"
	"maps"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/hapaxkv/hapax/internal/shard/slot"
	"github.com/hapaxkv/hapax/internal/slotmap"
)

// holding returns the map of group 1, which holds these slots. Group 2 has the others.
func holding(held ...slotmap.Range) *slotmap.State {
	nodes := []slotmap.Node{{ID: 1}}
	s := &slotmap.State{
		Version: slotmap.Version, Self: 1, Groups: []slotmap.Group{{ID: 1, Nodes: nodes}, {ID: 2, Nodes: nodes}},
		Runs: slotmap.Runs{{Range: slotmap.All, Owner: 2}},
	}
	for _, r := range held {
		s.Runs = s.Runs.Edit(r, func(r slotmap.Run) slotmap.Run { return slotmap.Run{Range: r.Range, Owner: 1, Held: true} })
	}
	return s
}

func putSlots(tx *Tx, now int64, s *slotmap.State) {
	withAll(tx, now, 0, func() { tx.PutSlots(s, 0, "") })
}

func within(all map[string]stored, slots slotmap.Range) map[string]stored {
	maps.DeleteFunc(all, func(key string, _ stored) bool { return !slots.Has(int(slot.Of([]byte(key)))) })
	return all
}

// filled returns a store with 3000 keys, and these.
func filled(t *testing.T) (*Store, *Tx, map[string]stored) {
	s, _ := newTestStore(t, 4, 1)
	tx := s.NewTx()
	for i := range 3000 {
		set(t, tx, start, fmt.Sprintf("{%d}%d", i%40, i), "v", start+1e6)
	}
	return s, tx, contents(s, 0, start)
}

func TestHiddenKeys(t *testing.T) {
	s, tx, all := filled(t)
	held := slotmap.Range{First: 3000, Last: 9000}
	putSlots(tx, start, holding(held))
	visible := within(maps.Clone(all), held)
	requireSame(t, visible, dump(tx, start, 0), "a scan")
	require.Equal(t, DBStats{Keys: int64(len(visible)), Expires: int64(len(visible))}, s.DBStats(0))
	require.EqualValues(t, len(all)-len(visible), s.HiddenKeys())
	withAll(tx, start, 0, func() {
		require.EqualValues(t, len(visible), tx.Len())
		for i := range uint64(200) {
			key, _ := tx.Random(i)
			require.Contains(t, visible, string(key))
		}
	})

	s.SetEvictionPolicy(AllKeysRandom)
	for range 300 {
		tx.Begin(start, 0)
		tx.Evict(Eviction{FreeBytes: 1, LogBytes: 1 << 20})
		tx.End()
	}
	require.Less(t, s.DBStats(0).Keys, int64(len(visible)))
	require.EqualValues(t, len(all)-len(visible), s.HiddenKeys(), "they may be the only copy")

	kept := s.DBStats(0).Keys
	for _, r := range []slotmap.Range{{First: 0, Last: held.First - 1}, {First: held.Last + 1, Last: slot.Count - 1}} {
		for r.First <= r.Last {
			tx.Begin(start, 0)
			r.First = tx.Drop(r)
			tx.End()
		}
	}
	require.Zero(t, s.HiddenKeys())
	require.Len(t, contents(s, 0, start), int(kept))
}

// The slots change their owner between any two calls, and the two stores have different hash orders.
func TestClusterCursorMissesNoKey(t *testing.T) {
	_, first, all := filled(t)
	var second *Tx
	otherSecrets(1, func() { _, second, _ = filled(t) })
	rnd, found, refused := newRand(1), map[string]stored{}, 0
	for cursor := uint64(ClusterCursor); cursor != 0; {
		from := rnd.IntN(slot.Count)
		step := func(tx *Tx) {
			putSlots(tx, start, holding(slotmap.Range{First: from / 2, Last: min(from/2+8192, slot.Count-1)}, slotmap.Range{First: from % 2 * 16000, Last: from%2*15999 + 384}))
			tx.Begin(start, 0)
			next := tx.Scan(cursor, 50, func(key []byte, _ Value) {
				require.True(t, tx.Serves(slot.Of(key)))
				found[string(key)] = all[string(key)]
			})
			tx.End()
			refused += b2i(next == cursor)
			cursor = next
		}
		if rnd.IntN(4) == 0 {
			otherSecrets(1, func() { step(second) })
		} else {
			step(first)
		}
	}
	requireSame(t, all, found, "all scans")
	require.Positive(t, refused)
	t.Cleanup(func() { otherSecrets(1, second.store.Reset) }) // before its check
}

// As in a cache that has just given most of its slots away, or imports many. A write would get OOM.
func TestEvictionAmongHiddenKeys(t *testing.T) {
	s, tx, _ := filled(t)
	putSlots(tx, start, holding(slotmap.Range{First: 0, Last: 2000}))
	s.SetEvictionPolicy(AllKeysLRU)
	require.Greater(t, s.DBStats(0).Keys, int64(100))
	for range 50 {
		tx.Begin(start, 0)
		done := tx.Evict(Eviction{FreeBytes: 1, LogBytes: 1 << 20, Samples: 5})
		tx.End()
		require.Equal(t, 1, done.Keys)
	}
}
