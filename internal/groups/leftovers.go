package groups

import (
	"math"

	"github.com/hapaxkv/hapax/internal/shard"
	"github.com/hapaxkv/hapax/internal/slotmap"
)

// Leftovers are keys in slots that a group neither holds nor imports: it has given them away, has given up their import,
// or was restored. It drops them when another group has said itself that it holds these slots. Hearsay is not enough,
// because after a restore the leftovers may be the only copy.

// leftovers counts them.
func (l *leader) leftovers() int64 {
	keys := l.store.HiddenKeys()
	if in := l.state().Import; in != nil && keys > 0 {
		l.exclusively(func(tx *shard.Tx) {
			imported, _ := tx.LoadOf(in.Slots, math.MaxInt64)
			keys = l.store.HiddenKeys() - imported.Keys
		})
	}
	return keys
}

// dropLeftovers is step 7, a little at a time.
func (l *leader) dropLeftovers() {
	if l.leftovers() == 0 {
		return
	}
	for _, slots := range l.heldElsewhere() {
		for slots.First <= slots.Last {
			if l.o.Engine.Group().Journal.MayAppend(2*shard.DropBytes) != nil {
				return
			}
			before := l.appended
			l.transact(func(tx *shard.Tx) { slots.First = tx.Drop(slots) })
			if l.appended != before || l.tx.Barred {
				return // the commit wakes the machine
			}
		}
	}
}

// heldElsewhere returns the slots whose leftovers may go.
func (l *leader) heldElsewhere() (ranges []slotmap.Range) {
	s := l.state()
	ours := s.Runs
	if s.Import != nil {
		ours = ours.Edit(s.Import.Slots, func(r slotmap.Run) slotmap.Run { r.Held = true; return r })
	}
	for _, r := range ours {
		if r.Held || r.Owner == s.Self || s.Group(r.Owner).Gone {
			continue
		}
		if theirs := l.peer(r.Owner).state; theirs != nil && !theirs.Restored {
			ranges = append(ranges, theirs.Runs.Within(r.Range).Where(func(its slotmap.Run) bool { return its.Held && its.Epoch == r.Epoch })...)
		}
	}
	return ranges
}
