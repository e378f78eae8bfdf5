//go:build integration

package shard

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"
)

// Random operations, flushes, swaps and compaction while values are lent.
func TestLendModel(t *testing.T) {
	for _, shards := range []int{1, 4} {
		t.Run(fmt.Sprint(shards, " shards"), func(t *testing.T) {
			t.Parallel()
			m := newModel(t, shards, 3, newRand(uint64(shards)+77).Uint32)
			var loans []loan
			lent := 0
			for i := range 4000 {
				m.step()
				db, key := m.n(3), m.key()
				m.live(db, key)
				if l, ok := lend(t, m.tx, m.now, db, key); ok {
					require.Equal(t, m.dbs[db][key].value, l.want)
					loans = append(loans, l)
					lent++
				}
				if len(loans) > m.n(20) {
					n := m.n(len(loans))
					loans[n].giveBack(t)
					loans[n] = loans[len(loans)-1]
					loans = loans[:len(loans)-1]
				}
				require.Equal(t, int64(len(loans)), m.s.Lent().Loans)
				if i%200 == 0 {
					require.NoError(t, m.s.Check())
				}
			}
			require.Greater(t, lent, 100)
			for i := range loans {
				loans[i].giveBack(t)
			}
			require.Equal(t, Lent{}, m.s.Lent())
			m.finish(4)
		})
	}
}
