package backup

import (
	"cmp"
	"slices"

	"github.com/hapaxkv/hapax/internal/wal/journal"
)

// This file decides which parts of a tail stay, in backup directories and mirrors alike.

// tailRetention is the setting of --keep-tail. Each generation records it in a marker file, and the setting of a tail's
// newest generation applies. So a backup without that flag, or a backup of another node, prunes the tail just as the
// tail's own backup process would. The zero value keeps the tail of the last two generations.
type tailRetention struct {
	generations int
	everyMilli  int64 // the generations of one such period count as one
}

// tailRetention returns the retention to record with a new generation of this log. earlier is sorted newest first.
func (o *Options) tailRetention(log uint64, earlier []listed) (r tailRetention) {
	switch i := slices.IndexFunc(earlier, func(g listed) bool { return g.origin.log == log }); {
	case o.KeepTail > 0:
		r = tailRetention{o.KeepTail, o.everyMilli}
	case o.everyMilli == 0 && i >= 0:
		r = earlier[i].keepTail
	}
	// Keep also limits the tail: daily and weekly generations do not retain one. So Keep 1 removes purged data, and a
	// daily generation does not keep a whole day of records.
	if keep := max(o.Keep, 1); o.removesGenerations() && keep < r.generations {
		return tailRetention{keep, o.everyMilli}
	}
	return r
}

// oldest returns the number of the oldest generation whose tail is kept. generations is sorted newest first.
func (r tailRetention) oldest(generations []listed) (number int) {
	last := rule{r.generations, (&Options{everyMilli: r.everyMilli}).periodOf, map[int64]bool{}}
	for i, g := range generations {
		if last.keeps(g) || last.begins(g, generations[i+1:]) {
			number = g.number
		}
	}
	return number
}

// retentionOf returns the retention that applies to a tail: that of its newest generation. own is sorted oldest first.
func retentionOf(own []listed) tailRetention {
	if len(own) == 0 {
		return tailRetention{}
	}
	return own[len(own)-1].keepTail
}

// promised returns the generations in own whose tail --keep-tail retains, oldest first.
func promised(own, generations []listed) []listed {
	r := retentionOf(own)
	if r.generations == 0 {
		return nil
	}
	oldest := r.oldest(generations)
	return slices.DeleteFunc(slices.Clone(own), func(g listed) bool { return g.number < oldest })
}

// starts returns the numbers of the generations with which the tails begin that --keep-tail retains. Without its first
// generation, a tail is useless up to the next one. generations is sorted newest first.
func (all tails) starts(generations []listed) map[int]bool {
	starts := map[int]bool{}
	for _, t := range all {
		if kept := promised(all.generationsOf(t, generations), generations); len(kept) > 0 && kept[0].LastLSN < t.end.last {
			starts[kept[0].number] = true
		}
	}
	return starts
}

// needless returns the record up to which t can be pruned, because no restore needs it. unreachable also says that no
// generation ends before that record, so a part that spans it may be trimmed.
func (all tails) needless(t tail, generations []listed) (upTo journal.LSN, unreachable bool) {
	own := all.generationsOf(t, generations)
	whole := slices.DeleteFunc(slices.Clone(own), func(g listed) bool { return !g.whole })
	// It is not certain which generations need the tail while its first one is still being made, or while a manifest is
	// unreadable.
	certain := len(generations) > 0 && generations[0].number >= t.since &&
		!slices.ContainsFunc(generations, func(g listed) bool { return g.err != nil && g.number >= t.since })
	useful := slices.ContainsFunc(own, func(g listed) bool { return g.LastLSN >= t.parts[0].after.lsn || g.number == generations[0].number })
	switch kept := promised(own, generations); {
	case certain && !useful:
		return t.end.last, true
	case len(kept) > 0:
		first := slices.MinFunc(kept, func(a, b listed) int { return cmp.Compare(a.LastLSN, b.LastLSN) })
		return first.LastLSN, certain && len(kept) == len(own)
	case certain && retentionOf(own).generations > 0 && generations[0].origin.follows(own[0].origin):
		return t.end.last, true // it has ended, and only daily or weekly generations are left of it
	case len(whole) >= 2:
		second := whole[len(whole)-2]
		return min(second.LastLSN, whole[len(whole)-1].LastLSN), second.number == own[0].number
	case certain:
		return own[0].LastLSN, true
	}
	return 0, false
}

// prunedAfter decides whether a gap in the tail after g comes from pruning or from damage. After pruning, it returns
// the oldest generation that the remaining parts continue. Otherwise it returns nil. generations has only readable
// ones, newest first.
func (all tails) prunedAfter(g *Generation, generations []listed) *Generation {
	t := all.of(g)
	if len(t.parts) == 0 || t.parts[0].after.lsn <= g.LastLSN {
		return nil
	}
	begins, own := t.parts[0].after.lsn, all.generationsOf(t, generations)
	next := slices.IndexFunc(own, func(h listed) bool { return h.number > g.Number && h.LastLSN >= begins })
	if next < 0 {
		return nil
	}
	// Replay the decision of pruning as it was after each later generation, because --keep-tail may have been lower or
	// absent then.
	then := slices.Clone(generations)
	for i := range then {
		then[i].whole = true
	}
	for ; len(then) > 0 && then[0].number >= own[next].number; then = then[1:] {
		if upTo, _ := all.needless(t, then); upTo >= begins {
			return own[next].Generation
		}
	}
	return nil
}

// prune removes the parts that the generations of the same place have made needless. It also cuts off the records
// before the oldest generation, because they may have data that was purged before that generation.
func (all tails) prune(place partStore, generations []listed) error {
	var names []string
	for _, t := range all {
		upTo, unreachable := all.needless(t, generations)
		for _, p := range t.parts {
			if p.last <= upTo {
				names = append(names, p.name())
			}
			if !unreachable || p.last <= upTo || p.after.lsn >= upTo {
				continue
			}
			rest, err := p.readAfter(place, upTo)
			if isDamage(err) {
				continue // check reports it, and it goes with the next generation
			}
			if err == nil {
				err = rest.putIn(place)
			}
			if err != nil {
				return cmp.Or(place.removeParts(names), err)
			}
			names = append(names, p.name())
		}
	}
	return place.removeParts(names)
}
