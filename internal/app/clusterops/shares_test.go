package clusterops

import (
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/hapaxkv/hapax/internal/slotmap"
	"github.com/hapaxkv/hapax/internal/testkit/testsize"
)

func firstIDs(n int) (ids []slotmap.ID) {
	for i := range n {
		ids = append(ids, slotmap.ID(i+1))
	}
	return ids
}

func randomRange(rnd *rand.Rand) slotmap.Range {
	first := rnd.IntN(slotmap.Slots)
	return slotmap.Range{First: first, Last: min(first+rnd.IntN(1<<rnd.IntN(15)), slotmap.Slots-1)}
}

func randomRuns(rnd *rand.Rand, ids []slotmap.ID) slotmap.Runs {
	runs := slotmap.Runs{{Range: slotmap.All, Owner: 1}}
	for epoch := range rnd.IntN(30) {
		owner := ids[rnd.IntN(len(ids))]
		runs = runs.Edit(randomRange(rnd), func(r slotmap.Run) slotmap.Run {
			return slotmap.Run{Range: r.Range, Owner: owner, Epoch: uint64(epoch + 1)}
		})
	}
	return runs
}

// after checks that each step takes its slots from their first owner, and returns the result.
func after(t *testing.T, runs slotmap.Runs, steps Steps) slotmap.Runs {
	t.Helper()
	result := owners(runs)
	for _, s := range steps {
		require.NotEqual(t, s.From, s.To)
		require.Equal(t, []slotmap.Range{s.Slots}, runs.Within(s.Slots).Of(s.From))
		require.Equal(t, []slotmap.Range{s.Slots}, result.Within(s.Slots).Of(s.From))
		result = give(result, s.Slots, s.To)
	}
	return result
}

func eachRandomMap(t *testing.T, test func(rnd *rand.Rand, runs slotmap.Runs, ids []slotmap.ID)) {
	rnd := rand.New(rand.NewPCG(testsize.Seed(t), 0))
	for range testsize.Of(100, 3000) {
		ids := firstIDs(2 + rnd.IntN(1+rnd.IntN(slotmap.MaxGroups-1)))
		test(rnd, randomRuns(rnd, ids), ids)
	}
}

func TestRebalanceMovesFewestSlots(t *testing.T) {
	eachRandomMap(t, func(rnd *rand.Rand, runs slotmap.Runs, ids []slotmap.ID) {
		steps := Rebalance(runs, ids)
		result, share := after(t, runs, steps), slotmap.Slots/len(ids)
		above, larger := 0, 0
		for _, id := range ids {
			require.Contains(t, []int{share, share + 1}, shares(result)[id])
			if has := shares(runs)[id]; has > share {
				above, larger = above+has-share, larger+1
			}
		}
		require.Equal(t, above-min(larger, slotmap.Slots%len(ids)), steps.Count())
		require.Less(t, len(result), len(owners(runs))+len(ids), "only a step that completes a group may split a range")
		require.Empty(t, Rebalance(result, ids))

		if len(steps) > 0 {
			done := slices.Clone(steps[:1+rnd.IntN(len(steps))])
			last := &done[len(done)-1].Slots
			last.Last -= rnd.IntN(last.Count())
			require.Equal(t, steps.Count(), done.Count()+Rebalance(after(t, runs, done), ids).Count(), "an interruption costs no moves")
		}
	})
}

func TestDrainFillsTheSmallestGroups(t *testing.T) {
	eachRandomMap(t, func(rnd *rand.Rand, runs slotmap.Runs, ids []slotmap.ID) {
		n := 1 + rnd.IntN(min(3, len(ids)-1))
		leaving, staying := ids[:n], ids[n:]
		steps := Drain(runs, leaving, staying)
		has := shares(after(t, runs, steps))
		for _, id := range leaving {
			require.Zero(t, has[id])
		}
		smallest := has[slices.MinFunc(staying, func(a, b slotmap.ID) int { return has[a] - has[b] })]
		for _, s := range steps {
			require.Contains(t, leaving, s.From)
			require.LessOrEqual(t, has[s.To], smallest+1)
		}
	})
}

func TestMoveTakesEachSlotOnce(t *testing.T) {
	eachRandomMap(t, func(rnd *rand.Rand, runs slotmap.Runs, _ []slotmap.ID) {
		a, b := randomRange(rnd), randomRange(rnd)
		require.Equal(t, give(give(owners(runs), a, 2), b, 2), after(t, runs, Move(runs, []slotmap.Range{a, b, a}, 2)))
	})
}

func TestGrowingAndShrinkingLeaveFewRanges(t *testing.T) {
	runs := slotmap.Runs{{Range: slotmap.All, Owner: 1}}
	require.Equal(t, Steps{{slotmap.Range{First: 8192, Last: 16383}, 1, 2}}, Rebalance(runs, firstIDs(2)))
	require.Len(t, after(t, runs, Rebalance(runs, firstIDs(64))), 64)
	two := after(t, runs, Rebalance(runs, firstIDs(2)))
	three := after(t, two, Rebalance(two, firstIDs(3)))
	require.LessOrEqual(t, len(three), 4)
	require.Equal(t, two, after(t, three, Drain(three, []slotmap.ID{3}, firstIDs(2))))
}

func TestSlotsAsText(t *testing.T) {
	ranges, err := ParseSlots("0-99,4000,16383")
	require.NoError(t, err)
	require.Equal(t, "0-99,4000,16383", FormatSlots(ranges))
	for _, text := range []string{"", "1,", "-1", "5-4", "0-16384", "1-2-3", "a"} {
		_, err := ParseSlots(text)
		require.Error(t, err, text)
	}
}
