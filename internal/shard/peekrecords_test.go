package shard

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/hapaxkv/hapax/internal/idem"
	"github.com/hapaxkv/hapax/internal/idem/claim"
	"github.com/hapaxkv/hapax/internal/snapshot/results"
)

// The bound skips only the references that are known to be older, whether the scan takes leaves or buckets.
func TestPeekRecordsSkipsOlderReferences(t *testing.T) {
	t.Parallel()
	const bound, dayMilli = start - 1000, 86_400_000
	s, _ := newTestStore(t, 4, 1)
	tx := s.NewTx()
	var all, since []string
	for i, c := range []struct {
		kind          results.Kind
		acceptedMilli int64
		place         string
		skipped       bool
	}{
		{results.Dedup, bound - 1, "disk", true},
		{results.Dedup, bound, "disk", false},
		{results.Dedup, bound + 1, "disk", false},
		{results.Dedup, bound - 1, "memory", false},
		{results.Dedup, bound - 1, "lost", false},
		{results.Dedup, 0, "disk", false},
		{results.Idem, 0, "disk", false},
	} {
		value := claim.Append(nil, &claim.Record{State: claim.Accepted, RetainMilli: dayMilli, Fence: 1, MomentMilli: c.acceptedMilli})
		if c.kind == results.Idem {
			value = idem.Append(nil, &idem.Record{State: idem.Completed, Fingerprint: []byte("f"), Owner: []byte("o")})
		}
		ref := results.Ref{Kind: c.kind, AcceptedMilli: c.acceptedMilli, File: 1, Offset: 64, ValueBytes: uint32(len(value))}
		if c.place == "lost" {
			ref = ref.Lost()
		}
		for key, deadline := range map[string]int64{
			fmt.Sprint("k", i):                 start + 5000,
			fmt.Sprintf("hapax:http:%064x", i): max(c.acceptedMilli, bound-1) + dayMilli,
		} {
			set(t, tx, start, key, string(value), deadline)
			if c.place != "memory" {
				s.Adopt([]Adoption{{Key: []byte(key), Value: value, Ref: ref}})
			}
			if all = append(all, key); !c.skipped {
				since = append(since, key)
			}
		}
	}
	require.EqualValues(t, len(all)-2, s.Placement().OnDisk)
	peek := func(count int, sinceMilli int64) (keys []string) {
		for _, kind := range []results.Kind{results.Idem, results.Dedup} {
			for cursor, more := uint64(0), true; more; more = cursor != 0 {
				tx.Begin(start, 0)
				cursor = tx.PeekRecords(cursor, count, kind, sinceMilli, func(key, _ []byte, _ results.Ref) { keys = append(keys, string(key)) })
				tx.End()
			}
		}
		return keys
	}
	for _, count := range []int{1, LeafEntries} {
		require.ElementsMatch(t, all, peek(count, 0))
		require.ElementsMatch(t, since, peek(count, bound))
	}
}
