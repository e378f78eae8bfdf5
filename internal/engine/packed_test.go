package engine

import (
	"crypto/sha256"
	"fmt"
	"math"
	"sort"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/hapaxkv/hapax/internal/engine/snapshotter"
	"github.com/hapaxkv/hapax/internal/shard"
	"github.com/hapaxkv/hapax/internal/slotmap"
	"github.com/hapaxkv/hapax/internal/testkit/testkeys"
)

// A packed entry takes half the memory, but as much as ever in a checkpoint. So these tests
// run two stores that differ only in the case of their keys. Both must treat the disk in the same way.

// till stores the records of a gateway. It has no model, which would be slow with so many keys.
type till struct {
	*world
	keyFormat string
	paid      int
}

// bothCases returns what measure finds with keys that the store packs, and with keys in upper case, which it cannot pack.
func bothCases[T any](t *testing.T, measure func(s *till) T) (packed, plain T) {
	open := func(keyFormat string) *till {
		w := stored(t, 0).reopened(func(o *Options) { o.SegmentBytes = 32 << 10 })
		w.eng.Store.RaiseFence(1)
		return &till{world: w, keyFormat: keyFormat}
	}
	lower, upper := open("httpidem:{%x}"), open("httpidem:{%X}")
	packed, plain = measure(lower), measure(upper)
	require.Less(t, lower.eng.Store.Memory().EntryBytes, upper.eng.Store.Memory().EntryBytes*3/4, "the keys must be packed")
	return packed, plain
}

// putRecords stores a record under each key, in one transaction.
func (w *world) putRecords(keys []string, record func(key string) []byte) {
	tx := w.eng.Store.NewTx()
	tx.Begin(w.eng.Clock.NowMilli(), 0)
	tx.LockAll()
	for _, key := range keys {
		k := shard.MakeKey([]byte(key))
		require.NoError(w.t, tx.Put(&k, shard.Value{Bytes: record(key), DeadlineMilli: startMilli + dayMilli}))
	}
	tx.End()
	w.commit()
	require.NoError(w.t, w.err)
}

// pay stores n more records, and moves them to disk.
func (s *till) pay(n int) {
	keys := make([]string, n)
	for i := range keys {
		s.paid++
		keys[i] = fmt.Sprintf(s.keyFormat, sha256.Sum256(fmt.Append(nil, s.paid)))
	}
	s.putRecords(keys, func(string) []byte { return acceptedRecord(strings.Repeat("-", 100), dayMilli) })
	s.eng.Mover.Flush()
}

// leastFreeBytes returns how much free disk space it takes until enough says so.
func (w *world) leastFreeBytes(enough func() bool) int64 {
	defer w.leaveFree(1 << 30)
	return int64(sort.Search(1<<30, func(freeBytes int) bool {
		w.leaveFree(int64(freeBytes))
		return enough()
	}))
}

func (s *till) estimates() map[string]int64 {
	disk, tx := s.eng.disk, s.eng.Store.NewTx()
	tx.LockAll()
	load, _ := tx.LoadOf(slotmap.Range{Last: slotmap.Slots - 1}, math.MaxInt64)
	tx.End()
	return map[string]int64{
		"a checkpoint":                    disk.CheckpointBytes(),
		"the reserve for a checkpoint":    disk.CheckpointReserveBytes(0),
		"a checkpoint, for its rules":     s.eng.Mover.LeanBytes(),
		"a transfer to a node":            s.eng.Sender.TransferBytes(),
		"the space in which one fits":     s.leastFreeBytes(disk.FitsSnapshot),
		"the space in which one may run":  s.leastFreeBytes(func() bool { return disk.UpkeepErr(0) == nil }),
		"the size of a move of all slots": load.SizeBytes,
		"the memory for that move":        load.MemoryBytes,
	}
}

func TestPackingChangesNoEstimateOfSpace(t *testing.T) {
	const records = 3000
	packed, plain := bothCases(t, func(s *till) (moments [3]map[string]int64) {
		s.pay(records)
		s.checkpoints(2)
		moments[0] = s.estimates()

		s.world = s.killed()
		require.NoError(t, s.open())
		t.Cleanup(s.leave)
		moments[1] = s.estimates()

		for n := 1; n <= records/3; n++ {
			key := fmt.Sprintf(s.keyFormat, sha256.Sum256(fmt.Append(nil, n)))
			if n%2 == 0 {
				s.do(0, func(tx *shard.Tx) error { k := shard.MakeKey([]byte(key)); tx.Delete(&k); return nil }, func(state) {})
			} else {
				s.do(0, func(tx *shard.Tx) error {
					k := shard.MakeKey([]byte(key))
					tx.SetDeadline(&k, startMilli+dayMilli+1)
					return nil
				}, func(state) {})
			}
		}
		s.commit()
		require.Equal(t, records-records/6, s.recordsOnDisk())
		moments[2] = s.estimates()
		return moments
	})
	for i, moment := range []string{"after the records have moved", "after a restart", "after deletes and new deadlines"} {
		for what, want := range plain[i] {
			require.InEpsilon(t, want, packed[i][what], 0.03, "%s, %s", what, moment)
		}
	}
}

func TestPackingBringsNoMoreCheckpoints(t *testing.T) {
	packed, plain := bothCases(t, func(s *till) int64 {
		s.pay(2000)
		s.checkpoints(2)
		s.eng.Snapshots.SetRules(snapshotter.Rules{LogMinBytes: 1, LogGrowthPercent: 100})
		before := s.eng.Snapshots.Status().Started
		for range 200 {
			s.putRecords([]string{"busy"}, func(string) []byte { return make([]byte, 10<<10) })
			s.cron(0)
			s.cron(quietMilli)
		}
		return s.eng.Snapshots.Status().Started - before
	})
	require.Greater(t, plain, int64(5))
	require.InDelta(t, plain, packed, 1)
}

// The keys fill this disk, because the results compress to almost nothing. Only a checkpoint can free it again.
func TestDiskFullOfPackedKeysIsRefusedInTime(t *testing.T) {
	packed, plain := bothCases(t, func(s *till) int {
		s.pay(6000)
		s.checkpoints(3)
		s.leaveFree(5 << 19)
		before := s.paid
		for s.eng.journal.Log().MayGrow(8<<10) == nil {
			s.pay(20)
		}
		s.checkpoints(1)
		return s.paid - before
	})
	require.Greater(t, plain, 500)
	require.InEpsilon(t, plain, packed, 0.05, "records that the disk has accepted")
}

// nearKeys calls try with each key that differs from key in one byte of its id, in its end, or in its prefix.
func nearKeys(key string, idAt int, try func(near []byte)) {
	near := []byte(key)
	for i := idAt; i < len(key); i++ {
		for _, b := range []byte("0123456789abcdef-}" + strings.ToUpper(key[i:i+1])) {
			if near[i] = b; b != key[i] {
				try(near)
			}
		}
		near[i] = key[i]
	}
	tag, rest := key[:idAt], key[idAt:]
	for _, other := range []string{rest + "}", rest + "0", rest[:len(rest)-1], rest[1:], "0" + rest, "x" + rest, rest[len(rest)/2:], rest + rest} {
		try([]byte(tag + other))
	}
	if strings.Contains(rest, "-") {
		try([]byte(tag + strings.ReplaceAll(rest, "-", "")))
	}
}

// The index compares two keys only if they share a slot and a byte of their hashes. So each key here has a slot almost
// to itself, and one in 256 of the near keys is compared with it.
func TestNoKeyFindsTheRecordOfANearKey(t *testing.T) {
	w, keys := stored(t, 0), []string{}
	for n := range 2000 {
		keys = append(keys, fmt.Sprintf("{%d}%s", n/3, testkeys.Nth(n*testkeys.Twins)))
	}
	w.putRecords(keys, func(key string) []byte { return []byte(completed(key)) })
	w.eng.Mover.Flush()
	require.Equal(t, len(keys), w.recordsOnDisk())
	require.Greater(t, w.eng.Store.Memory().SavedBytes, int64(16*len(keys)), "the keys must be packed")
	for _, key := range keys {
		value, err := w.get(key)
		require.NoError(t, err)
		require.Equal(t, completed(key), value)
		nearKeys(key, strings.Index(key, "}")+1, func(near []byte) {
			k := shard.MakeKey(near)
			if _, found := w.eng.Store.RefOf(0, &k, startMilli); found {
				t.Fatalf("%s finds the record of %s", near, key)
			}
		})
	}
}
