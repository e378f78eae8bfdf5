package backup

import (
	"errors"
	"fmt"
	"slices"
)

// Pruned says what happened to the older generations of a directory or a mirror.
type Pruned struct {
	Removed    []int
	Spared     []Spared
	Incomplete []int // they stay, but a file is missing or has another size
	Unlisted   []int // they stay, but their manifest is damaged
	Unread     []int // they stay, because their manifest cannot be opened or fetched
}

// Spared is a generation that stays although no option keeps it.
type Spared struct {
	Number int
	Reason string
}

const (
	dayMilli = 24 * 3600_000
	// formerStoreDays is how long the last generation of a store stays after another store has taken its place. The other
	// one may be a drill, or empty by mistake.
	formerStoreDays = 7
)

// rule keeps the newest generation of each of the last periods that have one. It never asks what time it is, so neither a
// wrong clock nor a long pause makes it remove more.
type rule struct {
	periods  int
	periodOf func(g listed) int64
	taken    map[int64]bool
}

// keeps reports whether the rule keeps g. Call it for each generation, newest first. An incomplete generation is kept,
// but does not use up its period.
func (r *rule) keeps(g listed) bool {
	period := r.periodOf(g)
	if r.taken[period] || len(r.taken) >= r.periods {
		return false
	}
	if g.whole {
		r.taken[period] = true
	}
	return true
}

// begins reports whether g is the first generation of a period that is kept. That one stays too, so an extra generation
// of the backup process never displaces the regular one.
func (r *rule) begins(g listed, earlier []listed) bool {
	period := r.periodOf(g)
	return r.taken[period] && (len(earlier) == 0 || r.periodOf(earlier[0]) != period)
}

// periodOf returns the same number for the generations that count as one for Keep.
func (o *Options) periodOf(g listed) int64 {
	if o.everyMilli == 0 || g.err != nil {
		return -int64(g.number)
	}
	return g.TimeMilli / o.everyMilli
}

func (o *Options) removesGenerations() bool { return o.Keep+o.KeepDaily+o.KeepWeekly > 0 }

// plan decides which generations to remove, and also returns those that stay. all is sorted newest first. Directories
// and mirrors both use it, each on its own generations.
func (o *Options) plan(all []listed, archived tails) (p Pruned, kept []listed) {
	const thursday = 3 // day 0 of Unix time, in a week that begins with Monday
	last := rule{max(o.Keep, 1), o.periodOf, map[int64]bool{}}
	daily := rule{o.KeepDaily, func(g listed) int64 { return g.TimeMilli / dayMilli }, map[int64]bool{}}
	weekly := rule{o.KeepWeekly, func(g listed) int64 { return (g.TimeMilli/dayMilli + thursday) / 7 }, map[int64]bool{}}
	var newest, next *Generation // both are whole
	starts := archived.starts(all)
	for i, g := range all {
		stays := last.keeps(g) || last.begins(g, all[i+1:]) || errors.Is(g.err, errUnread) || !o.removesGenerations()
		// After a break in the log, a period has a further generation that a restore needs. Keep 1 must still remove
		// purged data.
		stays = stays || o.Keep > 1 && starts[g.number] && last.taken[o.periodOf(g)]
		if g.err == nil {
			byDay, byWeek := daily.keeps(g), weekly.keeps(g)
			if stays = stays || byDay || byWeek; !stays {
				if reason := g.whyBetterThan(next, newest); reason != "" {
					stays, p.Spared = true, append(p.Spared, Spared{g.number, reason})
				}
			}
		}
		if g.whole {
			if next = g.Generation; newest == nil {
				newest = next
			}
		}
		switch {
		case !stays:
			p.Removed = slices.Insert(p.Removed, 0, g.number)
			continue
		case errors.Is(g.err, errUnread):
			p.Unread = append(p.Unread, g.number)
		case g.err != nil:
			p.Unlisted = append(p.Unlisted, g.number)
		case !g.whole:
			p.Incomplete = append(p.Incomplete, g.number)
		}
		kept = append(kept, g)
	}
	return p, kept
}

// whyBetterThan says what g may have that the next generation and all later ones lack, or returns "".
func (g *Generation) whyBetterThan(next, newest *Generation) string {
	if newest.Lost() > 0 && slices.ContainsFunc(next.results, g.mayHaveLostRecordsOf) {
		return "it may have records that are unreadable in the store. It stays until the store is repaired"
	}
	ageMilli := max(newest.TimeMilli-g.TimeMilli, g.TimeMilli-newest.TimeMilli)
	if ageMilli < formerStoreDays*dayMilli && !next.origin.follows(g.origin) {
		return fmt.Sprintf("it is the last one before a restore, or before another store or log began. It stays until it is %d days old", formerStoreDays)
	}
	return ""
}

// mayHaveLostRecordsOf reports whether f lacks records, and g does not lack the same ones.
func (g *Generation) mayHaveLostRecordsOf(f resultFile) bool {
	return f.lost > 0 && !slices.ContainsFunc(g.results, func(own resultFile) bool { return own.object == f.object && own.lost >= f.lost })
}

// planFor is plan for a full disk: it counts the coming generation, which is not written yet. That write may fail
// again, so the newest intact generation stays, with all later ones.
func (o *Options) planFor(coming *Generation, all []listed, archived tails, intact func(g listed) bool) (removed []int, kept []listed) {
	all = append([]listed{{number: coming.Number, Generation: coming, whole: true}}, all...)
	p, _ := o.plan(all, archived)
	needed := true
	for i, g := range all {
		if needed || !slices.Contains(p.Removed, g.number) {
			kept = append(kept, g)
		} else {
			removed = slices.Insert(removed, 0, g.number)
		}
		needed = needed && (i == 0 || len(p.Removed) == 0 || !intact(g))
	}
	return removed, kept
}

// neededBy returns the files of these generations. It returns nil if a manifest cannot be read, because that generation
// may need any file.
func neededBy(all []listed) map[object]bool {
	needed := map[object]bool{}
	for _, g := range all {
		if g.err != nil {
			return nil
		}
		for _, o := range g.objects() {
			needed[o] = true
		}
	}
	return needed
}
