package backup

import (
	"slices"

	"github.com/hapaxkv/hapax/internal/wal/journal"
	"github.com/hapaxkv/hapax/internal/wal/op"
)

// History is the end of the backups of one store.
type History struct {
	Generation int   // its last one
	LastMilli  int64 // about when it was last written to
}

// otherHistories returns the other stores that have writes which the newest generation lacks, because its store was
// restored from an earlier state. The generations are readable, and the newest comes first.
func (all tails) otherHistories(generations []listed) (others []History) {
	newest, restoredMilli := generations[0], restoredMilliOf(generations)
	for i, g := range generations {
		if i == 0 || slices.ContainsFunc(generations[:i], func(later listed) bool { return later.origin.sameStore(g.origin) }) {
			continue // only the last generation of each store counts
		}
		end := all.endAfter(g.Generation)
		lastMilli := end.TimeMilli
		if end.LastLSN == g.LastLSN {
			lastMilli = min(lastMilli, g.lastT) // the generations of an idle store get younger without a write
		}
		unseen := lastMilli > restoredMilli
		if restoredMilli == 0 { // v0.6 wrote no mark, but a restore continues the numbers of the records
			unseen = end.LastLSN > all.endAfter(newest.Generation).LastLSN
		}
		if unseen {
			others = append(others, History{g.number, lastMilli})
		}
	}
	return others
}

// restoredMilliOf returns the time up to which the store of the newest generation got its data from a restore, or 0.
func restoredMilliOf(generations []listed) (milli int64) {
	for _, g := range generations {
		if g.origin.sameStore(generations[0].origin) { // of the nodes of a cluster, only the founder knows of the restore
			milli = max(milli, g.restoredMilli)
		}
	}
	return milli
}

// undoMarginMilli is how long before a flush a restore may end that was made to undo it.
const undoMarginMilli = 60_000

// undoneFlush returns the time of a flush that the newest of the other stores had right after the time to which it was
// restored, or 0. No file says why a restore has left out writes, so the tail must show it.
func (d *Directory) undoneFlush(all tails, generations []listed, others []History) (flushMilli int64) {
	if len(others) == 0 {
		return 0
	}
	fromMilli := restoredMilliOf(generations)
	g := generations[slices.IndexFunc(generations, func(g listed) bool { return g.number == others[0].Generation })]
	t := all.of(g.Generation)
	t.parts = slices.DeleteFunc(slices.Clone(t.parts), func(p part) bool {
		return p.timeMilli < fromMilli-undoMarginMilli || p.after.tMilli > fromMilli+undoMarginMilli
	})
	// After an error the result is 0, which only gives a more cautious warning.
	_ = d.eachPart(t, func(part, error) {}, func(_ part, next *draft) error {
		return next.records().Each(func(_ journal.LSN, tMilli int64, payload []byte) error {
			isFlush := hasCode(payload, op.FlushAll) || hasCode(payload, op.FlushDB)
			if isFlush && flushMilli == 0 && tMilli >= fromMilli && tMilli <= fromMilli+undoMarginMilli {
				flushMilli = tMilli
			}
			return nil
		})
	})
	return flushMilli
}
