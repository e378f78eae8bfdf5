package keypack

import (
	"cmp"
	"slices"
)

// Census finds the patterns that deserve the places of a table. Add all keys that the table has packed, and then call
// Renumber. Nothing else may use the table meanwhile.
type Census struct {
	table      *Table
	tallies    []tally        // first those of the table's patterns, by number
	unnumbered map[uint64]int // index in tallies, by the pattern's hash. A collision can only waste a place
	candidates candidates     // keeps rare patterns out of tallies
	savedBytes int64          // by the present numbers
}

// tally is how much memory the keys of a pattern save if all of them have a number.
type tally struct {
	pattern
	number      int // 0: none
	savingBytes int64
}

// NewCensus begins a census.
func (t *Table) NewCensus() *Census {
	c := &Census{table: t, unnumbered: map[uint64]int{}}
	for number, p := range t.patterns {
		c.tallies = append(c.tallies, tally{pattern: p, number: number})
	}
	return c
}

// Add counts a key, which takes savingBytes less with a number than with its prefix.
func (c *Census) Add(packed []byte, savingBytes int) {
	saving := int64(savingBytes)
	if number := int(packed[0]); number >= inlinePatterns {
		if number >= len(firstPatterns) {
			c.tallies[number].savingBytes += saving
			c.savedBytes += saving
		}
		return
	}
	prefix, id, brace := splitInline(packed)
	hash := hashOf(prefix, id, brace)
	if i, has := c.unnumbered[hash]; has {
		c.tallies[i].savingBytes += saving
	} else if number, has := c.table.learned(hash, prefix, id, brace); has {
		c.tallies[number].savingBytes += saving
	} else if c.candidates.isCommon(hash, c.table.repeats) {
		c.unnumbered[hash] = len(c.tallies)
		c.tallies = append(c.tallies, tally{pattern: pattern{string(prefix), id, brace}, savingBytes: saving * int64(c.table.repeats)})
	}
}

// Renumber gives the places to the best patterns, if that saves more than worthBytes. repack must replace each stale key
// by what Pack returns for it, or fail. After an error, all keys still unpack as before.
func (c *Census) Renumber(worthBytes int64, repack func(stale func(packed []byte) bool) error) error {
	t, ranked := c.table, c.tallies[len(firstPatterns):]
	slices.SortStableFunc(ranked, func(a, b tally) int { return cmp.Compare(b.savingBytes, a.savingBytes) })
	places := min(len(ranked), MaxPatterns-len(firstPatterns))
	gainBytes := -c.savedBytes
	for _, best := range ranked[:places] {
		gainBytes += best.savingBytes
	}
	if gainBytes <= worthBytes {
		return nil
	}
	var waiting []pattern
	for _, best := range ranked[:places] {
		switch {
		case best.number != 0:
		case len(t.patterns) < MaxPatterns:
			t.learn(best.pattern)
		default:
			waiting = append(waiting, best.pattern)
		}
	}
	var freed []int // as many as are waiting
	for _, other := range ranked[places:] {
		if other.number != 0 {
			t.tags[other.number] = retired
			freed = append(freed, other.number)
		}
	}
	// A number gets another meaning only when no key has it any more (I15).
	if err := repack(t.hasRetiredNumber); err != nil {
		return err
	}
	for i, number := range freed {
		t.patterns[number], t.tags[number] = waiting[i], waiting[i].tag()
	}
	return repack(t.lacksItsNumber)
}

func (t *Table) hasRetiredNumber(packed []byte) bool {
	return int(packed[0]) >= len(firstPatterns) && t.tags[packed[0]] == retired
}

func (t *Table) lacksItsNumber(packed []byte) bool {
	if packed[0] >= inlinePatterns {
		return false
	}
	prefix, id, brace := splitInline(packed)
	_, has := t.learned(hashOf(prefix, id, brace), prefix, id, brace)
	return has
}

// splitInline returns the pattern of a key that stores its prefix itself.
func splitInline(packed []byte) (prefix []byte, id idForm, brace bool) {
	p := &firstPatterns[packed[0]]
	return packed[2:][:packed[1]], p.id, p.brace
}
