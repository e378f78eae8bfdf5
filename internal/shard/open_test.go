package shard

import (
	"fmt"
	"math"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/hapaxkv/hapax/internal/idem"
	"github.com/hapaxkv/hapax/internal/idem/claim"
	"github.com/hapaxkv/hapax/internal/snapshot/results"
)

func dedupRecord(state claim.State) string {
	return string(claim.Append(nil, &claim.Record{State: state, RetainMilli: 1, Fence: 1, Hold: true}))
}

// openKeys runs a whole ScanOpen, and calls between after each call.
func openKeys(tx *Tx, now int64, db, count int, kind results.Kind, between func()) map[string]int {
	found := map[string]int{}
	for cursor, more := uint64(0), true; more; more = cursor != 0 {
		tx.Begin(now, db)
		cursor = tx.ScanOpen(cursor, count, kind, func(key []byte, _ Value) { found[string(key)]++ })
		tx.End()
		between()
	}
	return found
}

// A scan looks at about one bucket for each open record, also if all keys have the same hash tag.
func TestScanOpenLooksAtFewKeys(t *testing.T) {
	t.Parallel()
	const open = 20
	for _, tag := range []string{"", "{tag}"} {
		s, _ := newTestStore(t, 4, 1)
		tx := s.NewTx()
		for i := range 40_000 {
			set(t, tx, start, fmt.Sprint(tag, i), dedupRecord(claim.Claimed), start+1000)
			if i >= open {
				set(t, tx, start, fmt.Sprint(tag, i), []string{dedupRecord(claim.Accepted), string(pendingRecord)}[i%2], start+1000)
			}
		}
		found, looked := 0, 0
		w := scan{tx: tx, open: results.Dedup, count: math.MaxInt32, emit: func([]byte, Value) { found++ }}
		w.wants = func(value []byte) bool { looked++; return claim.IsClaimed(value) }
		tx.Begin(start, 0)
		require.Zero(t, w.run(0))
		tx.End()
		require.Equal(t, open, found)
		require.Less(t, looked, 2*bucketCells*open)

		calls := 0
		require.Len(t, openKeys(tx, start, 0, math.MaxInt32, results.Idem, func() { calls++ }), (40_000-open)/2)
		require.Greater(t, calls, (40_000-open)/2/maxScanRecords, "the work of a call is limited")
	}
}

// A record that stays open is found exactly once, while the index around it grows and shrinks.
func TestScanOpenWhileKeysChange(t *testing.T) {
	t.Parallel()
	s, _ := newTestStore(t, 2, 1)
	tx, r := s.NewTx(), newRand(2)
	for i := range 500 {
		set(t, tx, start, fmt.Sprint([]string{"", "{a}"}[i%2], "stays", i), dedupRecord(claim.Claimed), start+1000)
	}
	found := openKeys(tx, start, 0, 3, results.Dedup, func() {
		for range 20 {
			if key := fmt.Sprint("{a}", r.IntN(3000)); r.IntN(3) > 0 {
				set(t, tx, start, key, dedupRecord(claim.State(1+r.IntN(2))), start+1000)
			} else {
				with(tx, start, 0, key, func(k *Key) { tx.Delete(k) })
			}
		}
	})
	for i := range 500 {
		require.Equal(t, 1, found[fmt.Sprint([]string{"", "{a}"}[i%2], "stays", i)])
	}
	require.NoError(t, s.Check())
}

// Whatever happens to the keys, ScanOpen finds what a look at all of them finds, also after a replay.
func TestScanOpenMissesNothing(t *testing.T) {
	t.Parallel()
	s, log := newTestStore(t, 2, 2)
	tx, r, now, most := s.NewTx(), newRand(3), int64(start), 0
	values := []string{dedupRecord(claim.Claimed), dedupRecord(claim.Accepted), string(pendingRecord), "text"}
	isOpen := map[results.Kind]func([]byte) bool{results.Idem: idem.IsPending, results.Dedup: claim.IsClaimed}
	for round := range 200 {
		for range 20 {
			deadline := []int64{0, 1 << 50, now + 1 + r.Int64N(300), now + 1 + r.Int64N(300)}[r.IntN(4)]
			with(tx, now, r.IntN(2), fmt.Sprint(r.IntN(60)), func(k *Key) {
				var err error
				switch r.IntN(8) {
				case 0:
					tx.Delete(k)
				case 1:
					tx.SetDeadline(k, deadline)
				case 2: // the state of a record
					_, err = tx.Splice(k, 4, []byte{byte(1 + r.IntN(2))})
				default:
					err = tx.Put(k, Value{Bytes: []byte(values[r.IntN(4)]), DeadlineMilli: deadline})
				}
				require.NoError(t, err)
			})
		}
		switch now += r.Int64N(20); r.IntN(30) {
		case 0:
			withAll(tx, now, 1, tx.FlushDB)
		case 1:
			withAll(tx, now, 0, func() { tx.Swap(0, 1) })
		}
		for kind, wants := range isOpen {
			got, want := openKeys(tx, now, round%2, 5, kind, func() {}), map[string]int{}
			tx.Begin(now, round%2)
			tx.Scan(0, 1<<30, func(key []byte, v Value) {
				if v.DeadlineMilli != 0 && wants(v.Bytes) {
					want[string(key)] = 1
				}
			})
			tx.End()
			require.Equal(t, want, got)
			if most = max(most, len(want)); round%50 == 49 {
				require.Equal(t, want, openKeys(replay(t, log, 4, 2).NewTx(), now, round%2, 5, kind, func() {}), "after a replay")
			}
		}
	}
	require.NoError(t, s.Check())
	require.Greater(t, most, 5)
}
