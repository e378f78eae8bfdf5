//go:build integration

package shard

import (
	"fmt"
	"math"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/hapaxkv/hapax/internal/shard/slot"
	"github.com/hapaxkv/hapax/internal/slotmap"
	"github.com/hapaxkv/hapax/internal/testkit/testsize"
	"github.com/hapaxkv/hapax/internal/wal/op"
)

func importing(slots slotmap.Range) *slotmap.State {
	s := holding()
	s.Import = &slotmap.Import{ID: slotmap.MoveID{From: 2}, To: 1, Slots: slots}
	return s
}

// An export runs among all kinds of operations. The target's clock is far ahead, and it looks for expired keys all the time.
func TestExportModel(t *testing.T) {
	completed := 0
	for seed := range testsize.Of(12, 200) {
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) { completed += b2i(exportModel(t, uint64(seed))) })
	}
	require.Greater(t, completed, 3)
}

func exportModel(t *testing.T, seed uint64) (completed bool) {
	rnd := newRand(seed)
	m := newModel(t, 1<<rnd.IntN(5), 1, rnd.Uint32)
	m.hot = seed%2 == 1
	for range 200 + rnd.IntN(600) {
		m.step()
	}
	tagged := int(slot.Of([]byte("tag")))
	slots := slotmap.Range{First: rnd.IntN(tagged + 1), Last: tagged + rnd.IntN(slot.Count-tagged)}
	target, log := newTestStore(t, 1<<rnd.IntN(5), 1)
	in, ahead := target.NewTx(), start+1e9
	putSlots(in, ahead, importing(slots))
	var e *Export
	withAll(m.tx, m.now, 0, func() { e = m.tx.Export(slots) })
	defer e.Close()

	var stream []byte
	limit, logged := []int{200, 2000, 64 << 10}[rnd.IntN(3)], len(m.l.records)
	for more := 3; more > 0; {
		for range rnd.IntN(3) {
			m.step()
			m.give(0)
		}
		if l := e.walk.large; len(l) > 0 {
			k := MakeKey(l[0].key)
			with(m.tx, m.now, 0, string(k.Bytes), func(k *Key) { m.command(0, k) })
		}
		var walked bool
		var err error
		if stream, walked, err = e.Read(stream, limit); err != nil {
			require.ErrorIs(t, err, errExportFlushed)
			require.Subset(t, []op.Code{op.FlushDB, op.FlushAll}, flushes(m.l.codes(t)[logged:]))
			require.NotEmpty(t, flushes(m.l.codes(t)[logged:]))
			return false
		}
		more -= b2i(walked)
		for used := 1; used > 0; stream = stream[used:] {
			in.Begin(ahead, 0)
			used, err = in.Import(stream)
			in.End()
			require.NoError(t, err)
		}
		in.Begin(ahead, 0)
		in.ExpireStep(math.MaxInt32)
		in.End()
		require.Zero(t, target.DBStats(0).Keys, "they are hidden")
	}
	require.Empty(t, stream)
	want := within(m.state()[0], slots)
	requireSame(t, want, contents(target, 0, m.now), "the target")
	requireSame(t, want, contents(replay(t, log, 2, 1), 0, m.now), "the target's log")
	return true
}

func flushes(codes []op.Code) (found []op.Code) {
	for _, c := range codes {
		if c == op.FlushDB || c == op.FlushAll {
			found = append(found, c)
		}
	}
	return found
}
