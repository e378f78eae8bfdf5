package shard

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/hapaxkv/hapax/internal/idem/claim"
)

// Whatever happens to the keys, the count and the first deadline are what a look at all of them finds, also after a replay.
func TestUnknownClaimsAreCounted(t *testing.T) {
	t.Parallel()
	s, log := newTestStore(t, 2, 2)
	tx, r := s.NewTx(), newRand(1)
	counted := func(s *Store, now int64) [2]int64 {
		tx := s.NewTx()
		tx.Begin(now, 0)
		tx.ExpireStep(1)
		tx.End()
		n, firstDeadlineMilli := s.UnknownClaims()
		return [2]int64{n, firstDeadlineMilli}
	}
	now, most := int64(1_800_000_000_000), int64(0)
	for range 300 {
		for range 10 {
			record := claim.Record{State: claim.Claimed, RetainMilli: 1, Fence: 1, MomentMilli: now + r.Int64N(9000),
				Hold: r.IntN(4) > 0, Label: []byte("label")}
			deadline := now + 1 + r.Int64N(30_000)
			with(tx, now, r.IntN(2), fmt.Sprint(r.IntN(50)), func(k *Key) {
				switch r.IntN(8) {
				case 0:
					tx.Delete(k)
				case 1:
					tx.SetDeadline(k, []int64{0, deadline, deadline}[r.IntN(3)])
				case 2:
					record.State = claim.Accepted
					fallthrough
				default:
					require.NoError(t, tx.PutDedup(k, claim.Append(nil, &record), nil, deadline, 1))
				}
			})
		}
		switch r.IntN(40) {
		case 0:
			withAll(tx, now, 1, tx.FlushDB)
		case 1:
			withAll(tx, now, 0, func() { tx.Swap(0, 1) })
		}
		now += 1000 * []int64{1, 1, 1, 2, 20}[r.IntN(5)]
		got, want := counted(s, now), [2]int64{}
		for db := range 2 {
			tx.Begin(now, db)
			tx.Scan(0, 1<<30, func(_ []byte, v Value) {
				if c, err := claim.Decode(v.Bytes); err == nil && v.DeadlineMilli != 0 && c.State == claim.Claimed && c.Hold && c.MomentMilli <= now {
					want = [2]int64{want[0] + 1, earlier(want[1], (v.DeadlineMilli+999)/1000*1000)}
				}
			})
			tx.End()
		}
		require.Equal(t, want, got)
		if want[0] > most {
			most = want[0]
			require.Equal(t, want, counted(replay(t, log, 4, 2), now), "after a replay")
		}
	}
	require.Greater(t, most, int64(10))
}

// A step moves only so many claims, and the next steps of the same second move the rest.
func TestManyLeasesEndAtOnce(t *testing.T) {
	t.Parallel()
	s, _ := newTestStore(t, 1, 1)
	tx := s.NewTx()
	for i := range maxHeldMoves + 1 {
		set(t, tx, start, fmt.Sprint(i), dedupRecord(claim.Claimed), start+5000)
	}
	for _, want := range []int64{maxHeldMoves, maxHeldMoves + 1} {
		tx.Begin(start, 0)
		tx.ExpireStep(1)
		tx.End()
		n, _ := s.UnknownClaims()
		require.Equal(t, want, n)
	}
}
