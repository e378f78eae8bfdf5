package keypack

import (
	"errors"
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestMixedPrefixesDoNotCancelEachOtherOut(t *testing.T) {
	t.Parallel()
	table := NewTable(32)
	for i := range 40 * 100 {
		pack(t, &table, fmt.Sprintf("run-%d:%s", i%100, someUUID))
	}
	require.Len(t, table.patterns, len(firstPatterns)+100)
}

func TestTheDefaultPrefixesNeedNoCounters(t *testing.T) {
	t.Parallel()
	table := NewTable(32)
	pack(t, &table, "hapax:"+someUUID)
	require.Equal(t, NewTable(32), table)
}

// Small shops take all places, and five large ones come too late.
func TestKeysSurviveARenumberingThatFailsAtAnyStep(t *testing.T) {
	t.Parallel()
	var keys []string
	for i := range 3 * MaxPatterns {
		keys = append(keys, fmt.Sprintf("small-%d:%032x", i/3, i))
	}
	for i := range 50 {
		keys = append(keys, fmt.Sprintf("large-%d:%032x", i/10, i))
	}
	for steps := 0; ; steps++ {
		table, stored := NewTable(2), make([][]byte, len(keys))
		for i, key := range keys {
			stored[i] = pack(t, &table, key)
		}
		census, left := table.NewCensus(), steps
		for _, packed := range stored {
			census.Add(packed, 16)
		}
		err := census.Renumber(0, func(stale func([]byte) bool) error {
			for i, packed := range stored {
				if !stale(packed) {
					continue
				}
				if left--; left < 0 {
					return errors.New("no memory")
				}
				stored[i] = pack(t, &table, string(table.Unpack(new(Buffer), packed)))
			}
			return nil
		})
		for i, key := range keys {
			requireUnpacks(t, &table, stored[i], key)
		}
		if err == nil {
			for _, packed := range stored[3*MaxPatterns:] {
				require.Len(t, packed, 1+16)
			}
			return
		}
	}
}
