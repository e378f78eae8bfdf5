package backup

import (
	"fmt"
	"slices"
	"time"

	"github.com/hapaxkv/hapax/internal/tool"
	"github.com/hapaxkv/hapax/internal/wal/journal"
	"github.com/hapaxkv/hapax/internal/wal/op"
)

// chooseBefore returns the generation from which point-in-time recovery to untilMilli starts. If number is not 0, the
// user has chosen that generation.
func (d *Directory) chooseBefore(all []listed, number int, untilMilli int64) (*Generation, error) {
	if number == 0 && len(all) > 0 {
		tails, err := d.tails()
		if err != nil {
			return nil, err
		}
		number = tails.numberBefore(all, untilMilli)
	}
	g, err := d.choose(all, number)
	if err == nil && g.lastT >= untilMilli {
		return nil, fmt.Errorf("generation %d in %s already has writes up to %s. Choose a later time, or an earlier generation if there is one",
			g.Number, d.Path, time.UnixMilli(g.lastT).UTC().Format(time.RFC3339Nano))
	}
	return g, err
}

// HasGenerationBefore reports whether a restore until this time has a generation to start from.
func (d *Directory) HasGenerationBefore(untilMilli int64) bool {
	all, _ := d.generations()
	return slices.ContainsFunc(readableOf(all), func(g listed) bool { return g.lastT < untilMilli })
}

// numberBefore returns the number of the newest generation that ends before untilMilli, or else of the oldest. If the
// generation after it is unreadable, it returns that one, because it might have been the better start.
func (all tails) numberBefore(generations []listed, untilMilli int64) int {
	best := -1
	for i, g := range slices.Backward(generations) {
		if g.err == nil && g.lastT < untilMilli && (best < 0 || all.replacesBy(g.Generation, generations[best].Generation, untilMilli)) {
			best = i
		}
	}
	switch {
	case best < 0:
		best = len(generations) - 1
	case best > 0 && generations[best-1].err != nil:
		best--
	}
	return generations[best].number
}

// replacesBy reports whether the history of g had replaced that of earlier by untilMilli. g has no record from that
// time on, but may have been made later. If g is of a restored store, a write after the end of the earlier history
// shows that this store was already running.
func (all tails) replacesBy(g, earlier *Generation, untilMilli int64) bool {
	return g.TimeMilli <= untilMilli || g.origin.follows(earlier.origin) || g.lastT > max(earlier.lastT, all.endAfter(earlier).TimeMilli)
}

// givenUpMilli detects that this restore may bring back writes that an earlier restore left out. If g and its tail have
// such writes and end before untilMilli, it returns the time from which they were left out, and otherwise 0. The
// earlier restored store may have been running at untilMilli, but no backup says when it started. generations has only
// readable ones, newest first.
func (all tails) givenUpMilli(g *Generation, generations []listed, untilMilli int64) int64 {
	i := slices.IndexFunc(generations, func(other listed) bool { return other.number == g.Number })
	if i < 1 || all.endAfter(g).TimeMilli >= untilMilli || len(all.otherHistories(generations[i-1:i+1])) == 0 {
		return 0
	}
	return generations[i-1].restoredMilli
}

// LeftOut describes the later writes that a restore until a time has left out.
type LeftOut struct {
	tool.Omitted // in the rest of the tail
	// UnlistedMilli is the time of the newest backup if that has later writes which are not counted here. Otherwise it is 0.
	UnlistedMilli int64
}

// leftOut tallies the operations and events in the tail after the restored records. generations is sorted newest first.
func (d *Directory) leftOut(r *Restored, generations []listed, fullLists bool) *LeftOut {
	var record op.Op
	tally := tool.Tally{FullLists: fullLists}
	// The restore is complete, so an error here only shortens the list, and UnlistedMilli says so.
	got, err := d.readTail(r.Generation, 0, func(next *draft) error {
		return next.records().Each(func(lsn journal.LSN, tMilli int64, payload []byte) error {
			if lsn <= r.Tail.LastLSN {
				return nil
			}
			if err := op.Decode(payload, &record); err != nil {
				return err
			}
			tally.Add(tMilli, &record)
			return nil
		})
	})
	left := &LeftOut{Omitted: tally.Omitted()}
	all, _ := d.tails() // without them, the newest generation still tells of most
	newest := generations[0]
	if end := all.endAfter(newest.Generation); err != nil || end.LastLSN > got.LastLSN || !newest.origin.follows(r.origin) {
		left.UnlistedMilli = end.TimeMilli
	}
	return left
}
