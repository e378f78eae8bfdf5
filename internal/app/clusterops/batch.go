package clusterops

import (
	"strings"

	"github.com/hapaxkv/hapax/internal/slotmap"
)

// Batch limits how many slots one CLUSTER MOVESLOTS asks for. The zero value has no limit.
//
// A target has one second to store the last keys of a move, so a slow one fails the same move each time. Fewer slots
// leave it fewer keys.
type Batch struct{ mostSlots int }

// Of returns the first slots of a range, up to the limit.
func (b *Batch) Of(slots slotmap.Range) slotmap.Range {
	if b.mostSlots > 0 {
		slots.Last = min(slots.Last, slots.First+b.mostSlots-1)
	}
	return slots
}

// Failed takes the error of a move. It halves the limit if the target was too slow, and tells whether the next move is smaller.
func (b *Batch) Failed(tried slotmap.Range, reply string) (smaller bool) {
	count := b.Of(tried).Count() // the source may have reported the larger move of another tool
	if count == 1 || !strings.Contains(reply, slotmap.SlowTarget) {
		return false
	}
	b.mostSlots = count / 2
	return true
}

// Succeeded raises the limit again, because the target may have been slow only for a moment. The steps are small, since
// each failure makes clients wait for a second.
func (b *Batch) Succeeded() {
	if b.mostSlots > 0 {
		b.mostSlots = min(b.mostSlots+b.mostSlots/8+1, slotmap.Slots)
	}
}
