package backup

import (
	"slices"

	"github.com/hapaxkv/hapax/internal/wal/journal"
)

// Span is a stretch of time, with both ends.
type Span struct {
	FromMilli int64 `json:"from_ms"`
	ToMilli   int64 `json:"to_ms"`
}

// chain is a sequence of generations that the tail connects without a hole. A restore reaches each moment of its Span.
type chain struct {
	Span
	origin      origin      // of the last generation
	generations []int       // oldest first
	last        journal.LSN // the last record
	hasTail     bool
}

// chains returns the chains of these generations, oldest first. generations has only readable ones, newest first.
func (all tails) chains(generations []listed) (chains []chain) {
	for _, g := range slices.Backward(generations) {
		if n := len(chains); n == 0 || !g.origin.follows(chains[n-1].origin) || g.LastLSN > chains[n-1].last || g.leftTail != 0 {
			fromMilli := max(g.TimeMilli, g.lastT+1)
			chains = append(chains, chain{Span: Span{fromMilli, fromMilli}})
		}
		c, end := &chains[len(chains)-1], all.unbrokenEnd(g.Generation)
		c.origin, c.generations, c.hasTail = g.origin, append(c.generations, g.number), c.hasTail || end.LastLSN > g.LastLSN
		c.last, c.ToMilli = max(c.last, end.LastLSN), max(c.ToMilli, g.TimeMilli, end.TimeMilli)
	}
	return chains
}

// unbrokenEnd is like endAfter, but stops at the first missing part.
func (all tails) unbrokenEnd(g *Generation) Reach {
	t, end := all.of(g), g.reach()
	if t.abandonedBy(g) {
		return end
	}
	for _, p := range t.parts {
		if p.after.lsn <= end.LastLSN && p.last > end.LastLSN {
			end = Reach{p.last, p.timeMilli}
		}
	}
	return end
}

// partNames returns the names of all parts.
func (all tails) partNames() (names []string) {
	for _, t := range all {
		for _, p := range t.parts {
			names = append(names, p.name())
		}
	}
	return names
}

// without returns the tails without the parts that have these names.
func (all tails) without(names map[string]bool) tails {
	return tailsIn(slices.DeleteFunc(all.partNames(), func(name string) bool { return names[name] }))
}
