package slotmap

import (
	"fmt"
	"sort"
	"strconv"
)

// Range is the slots from First to Last, with both.
type Range struct {
	First int `json:"first"`
	Last  int `json:"last"`
}

// All is the range of all slots.
var All = Range{0, Slots - 1}

func (r Range) Valid() bool       { return 0 <= r.First && r.First <= r.Last && r.Last < Slots }
func (r Range) Has(slot int) bool { return r.First <= slot && slot <= r.Last }
func (r Range) Count() int        { return r.Last - r.First + 1 }

func (r Range) Overlaps(o Range) bool { return r.First <= o.Last && o.First <= r.Last }

func (r Range) String() string {
	if r.First == r.Last {
		return strconv.Itoa(r.First)
	}
	return fmt.Sprintf("%d-%d", r.First, r.Last)
}

// Run is consecutive slots with one owner. Their epoch grows with each change of the owner.
type Run struct {
	Range
	Owner ID     `json:"owner"`
	Epoch uint64 `json:"epoch"`
	// Held: this group's own log says that it owns them. If it is the Owner without that, it has only heard so
	// from others: it is about to take them, or its backup was older than the move.
	Held bool `json:"held,omitempty"`
}

// Runs cover all slots, in their order.
type Runs []Run

// At returns the run with this slot.
func (rs Runs) At(slot int) Run {
	return rs[sort.Search(len(rs), func(i int) bool { return rs[i].Last >= slot })]
}

// Within returns the runs that overlap r, cut to it.
func (rs Runs) Within(r Range) (in Runs) {
	for i := sort.Search(len(rs), func(i int) bool { return rs[i].Last >= r.First }); i < len(rs) && rs[i].First <= r.Last; i++ {
		run := rs[i]
		run.Range = Range{max(run.First, r.First), min(run.Last, r.Last)}
		in = append(in, run)
	}
	return in
}

// Where returns the slots of the chosen runs, in as few ranges as possible.
func (rs Runs) Where(chosen func(Run) bool) (ranges []Range) {
	for _, r := range rs {
		switch n := len(ranges); {
		case !chosen(r):
		case n > 0 && ranges[n-1].Last+1 == r.First:
			ranges[n-1].Last = r.Last
		default:
			ranges = append(ranges, r.Range)
		}
	}
	return ranges
}

// Of returns the slots of a group, and Held those that this group holds.
func (rs Runs) Of(owner ID) []Range { return rs.Where(func(r Run) bool { return r.Owner == owner }) }
func (rs Runs) Held() []Range       { return rs.Where(func(r Run) bool { return r.Held }) }

// Epoch returns the greatest epoch of the runs.
func (rs Runs) Epoch() (greatest uint64) {
	for _, r := range rs {
		greatest = max(greatest, r.Epoch)
	}
	return greatest
}

// Edit returns runs in which change has replaced each part within r. It must keep the range of its argument.
func (rs Runs) Edit(r Range, change func(Run) Run) (edited Runs) {
	for _, run := range rs.Within(Range{0, r.First - 1}) {
		edited = edited.add(run)
	}
	for _, run := range rs.Within(r) {
		edited = edited.add(change(run))
	}
	for _, run := range rs.Within(Range{r.Last + 1, Slots - 1}) {
		edited = edited.add(run)
	}
	return edited
}

// add appends r, or makes the last run longer.
func (rs Runs) add(r Run) Runs {
	if r.Count() <= 0 {
		return rs
	}
	if n := len(rs); n > 0 && rs[n-1].Owner == r.Owner && rs[n-1].Epoch == r.Epoch && rs[n-1].Held == r.Held {
		rs[n-1].Last = r.Last
		return rs
	}
	return append(rs, r)
}

// Count returns how many slots the ranges have.
func Count(ranges []Range) (slots int) {
	for _, r := range ranges {
		slots += r.Count()
	}
	return slots
}

// Set has a bit for each slot.
type Set [Slots / 64]uint64

func (s *Set) Has(slot uint16) bool { return s[slot/64%(Slots/64)]&(1<<(slot%64)) != 0 }

// Add adds the slots of the ranges.
func (s *Set) Add(ranges ...Range) {
	for _, r := range ranges {
		for slot := r.First; slot <= r.Last; slot++ {
			s[slot/64] |= 1 << (slot % 64)
		}
	}
}
