package clusterops

import (
	"cmp"
	"slices"

	"github.com/hapaxkv/hapax/internal/slotmap"
)

// Step gives consecutive slots of one group to another one.
type Step struct {
	Slots    slotmap.Range
	From, To slotmap.ID
}

// Steps are all moves of a plan. No slot is in two of them.
type Steps []Step

// Count returns the number of slots.
func (steps Steps) Count() (slots int) {
	for _, s := range steps {
		slots += s.Slots.Count()
	}
	return slots
}

// Rebalance returns the steps after which the shares of the groups differ by one slot at most. No other way moves fewer slots.
func Rebalance(runs slotmap.Runs, groups []slotmap.ID) Steps {
	has, surplus := shares(runs), map[slotmap.ID]int{}
	largestFirst := slices.SortedFunc(slices.Values(groups), func(a, b slotmap.ID) int { return cmp.Or(has[b]-has[a], cmp.Compare(a, b)) })
	for i, id := range largestFirst {
		surplus[id] = has[id] - slotmap.Slots/len(groups)
		if i < slotmap.Slots%len(groups) {
			surplus[id]--
		}
	}
	return exchange(runs, groups, surplus)
}

// Drain returns the steps that give all slots of the leaving groups to those staying groups that have the fewest.
// One group at least must stay.
func Drain(runs slotmap.Runs, leaving, staying []slotmap.ID) Steps {
	has, surplus := shares(runs), map[slotmap.ID]int{}
	for _, id := range leaving {
		surplus[id] = has[id]
		for range has[id] {
			smallest := slices.MinFunc(staying, func(a, b slotmap.ID) int { return has[a] - has[b] })
			has[smallest]++
			surplus[smallest]--
		}
	}
	return exchange(runs, staying, surplus)
}

// Move returns the steps that give these slots to one group.
func Move(runs slotmap.Runs, slots []slotmap.Range, to slotmap.ID) (steps Steps) {
	for _, r := range slots {
		for _, run := range owners(runs).Within(r) {
			if run.Owner != to {
				steps = append(steps, Step{run.Range, run.Owner, to})
			}
		}
		runs = give(runs, r, to) // ranges may overlap
	}
	return steps
}

func shares(runs slotmap.Runs) map[slotmap.ID]int {
	has := map[slotmap.ID]int{}
	for _, r := range runs {
		has[r.Owner] += r.Count()
	}
	return has
}

// owners joins the runs that differ only in their epochs.
func owners(runs slotmap.Runs) slotmap.Runs {
	return runs.Edit(slotmap.All, func(r slotmap.Run) slotmap.Run { return slotmap.Run{Range: r.Range, Owner: r.Owner} })
}

func give(runs slotmap.Runs, slots slotmap.Range, to slotmap.ID) slotmap.Runs {
	return runs.Edit(slots, func(r slotmap.Run) slotmap.Run { return slotmap.Run{Range: r.Range, Owner: to} })
}

// exchange moves slots until no group has a surplus. Each step is the one that leaves the fewest ranges, because every
// client loads the list of ranges after each MOVED.
func exchange(runs slotmap.Runs, takers []slotmap.ID, surplus map[slotmap.ID]int) (steps Steps) {
	for runs = owners(runs); ; {
		best, fewest := Step{}, slotmap.Slots
		for _, run := range runs {
			for _, to := range takers {
				n := min(surplus[run.Owner], -surplus[to], run.Count())
				if n <= 0 {
					continue
				}
				for _, end := range []slotmap.Range{{First: run.Last - n + 1, Last: run.Last}, {First: run.First, Last: run.First + n - 1}} {
					step := Step{end, run.Owner, to}
					if added := addedRanges(runs, step); added < fewest || added == fewest && n > best.Slots.Count() {
						best, fewest = step, added
					}
				}
			}
		}
		if fewest == slotmap.Slots {
			return steps
		}
		steps, runs = append(steps, best), give(runs, best.Slots, best.To)
		surplus[best.From] -= best.Slots.Count()
		surplus[best.To] += best.Slots.Count()
	}
}

// addedRanges is negative if the step joins ranges.
func addedRanges(runs slotmap.Runs, s Step) (added int) {
	for _, neighbour := range []int{s.Slots.First - 1, s.Slots.Last + 1} {
		if !slotmap.All.Has(neighbour) {
			continue
		}
		switch runs.At(neighbour).Owner {
		case s.From:
			added++
		case s.To:
			added--
		}
	}
	return added
}
