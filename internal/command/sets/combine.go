package sets

import (
	"cmp"
	"iter"
	"slices"

	"github.com/hapaxkv/hapax/internal/command"
	"github.com/hapaxkv/hapax/internal/shard"
)

func inter(c *command.Ctx) error      { return list(c, intersection) }
func union(c *command.Ctx) error      { return list(c, together) }
func diff(c *command.Ctx) error       { return list(c, difference) }
func interStore(c *command.Ctx) error { return store(c, intersection, shard.EventSInterStore) }
func unionStore(c *command.Ctx) error { return store(c, together, shard.EventSUnionStore) }
func diffStore(c *command.Ctx) error  { return store(c, difference, shard.EventSDiffStore) }

// combination yields each member of the result once. It may change the order of the sets.
type combination func(sets []shard.Collection) iter.Seq[[]byte]

func list(c *command.Ctx, combine combination) error {
	sets, err := read(c, 0)
	if err != nil {
		return err
	}
	mark, n := len(c.Out.Buf), 0
	for member := range c.Ascending(combine(sets)) {
		c.Out.Bulk(member)
		n++
	}
	c.InsertHeader(mark, func() { c.Out.Set(n) })
	return nil
}

// store replaces the first key by the combination of the others, which may include it.
func store(c *command.Ctx, combine combination, stored shard.Event) error {
	sets, err := read(c, 1)
	if err != nil {
		return err
	}
	e := c.Tx.Elements()
	for member := range combine(sets) {
		e.Member(member)
	}
	return c.StoreResult(&c.Keys[0], shard.Set, e, stored)
}

// read reads the sets under all keys from first on. As in Redis, a key of another type is an
// error even if the result would be empty without it.
func read(c *command.Ctx, first int) ([]shard.Collection, error) {
	sets := make([]shard.Collection, len(c.Keys)-first)
	for i := range c.Keys {
		k := c.Key(i)
		if i < first {
			continue
		}
		if err := c.Tx.ReadCollection(k, shard.Set, &sets[i-first]); err != nil {
			return nil, err
		}
	}
	return sets, nil
}

func interCard(c *command.Ctx) error {
	limit, err := interCardLimit(c.Args)
	if err != nil {
		return err
	}
	sets, err := read(c, 0)
	if err != nil {
		return err
	}
	n := int64(0)
	for range intersection(sets) {
		if n++; n == limit {
			break
		}
	}
	c.Out.Int(n)
	return nil
}

// interCardLimit checks the arguments of SINTERCARD. It returns 0 if there is no limit.
func interCardLimit(args [][]byte) (limit int64, err error) {
	keys, ok := command.ParseInt(args[1])
	if !ok || keys < 1 {
		return 0, command.Error("ERR numkeys should be greater than 0")
	}
	if keys > int64(len(args)-2) {
		return 0, command.Error("ERR Number of keys can't be greater than number of args")
	}
	for options := args[2+keys:]; len(options) > 0; options = options[2:] {
		if len(options) == 1 || !command.Is(options[0], "limit") {
			return 0, command.ErrSyntax
		}
		if limit, ok = command.ParseInt(options[1]); !ok || limit < 0 {
			return 0, command.Error("ERR LIMIT can't be negative")
		}
	}
	return limit, nil
}

// intersection walks over the smallest set and asks the others, the smaller ones first.
func intersection(sets []shard.Collection) iter.Seq[[]byte] {
	slices.SortFunc(sets, func(a, b shard.Collection) int { return cmp.Compare(a.Len(), b.Len()) })
	return func(yield func([]byte) bool) {
		for member := range sets[0].All() {
			if inAll(sets[1:], member) && !yield(member) {
				return
			}
		}
	}
}

func inAll(sets []shard.Collection, member []byte) bool {
	for i := range sets {
		if _, found := sets[i].Get(member); !found {
			return false
		}
	}
	return true
}

func inAny(sets []shard.Collection, member []byte) bool {
	for i := range sets {
		if _, found := sets[i].Get(member); found {
			return true
		}
	}
	return false
}

// fewSets is how many sets are asked one by one whether they have a member. More sets are
// merged into a map first, which costs memory but takes the same time for any number of sets.
const fewSets = 4

func together(sets []shard.Collection) iter.Seq[[]byte] {
	if len(sets) > fewSets {
		return func(yield func([]byte) bool) { merge(map[string]struct{}{}, sets, yield) }
	}
	return func(yield func([]byte) bool) {
		for i := range sets {
			for member := range sets[i].All() {
				if !inAny(sets[:i], member) && !yield(member) {
					return
				}
			}
		}
	}
}

// merge adds the members of all sets to merged, and yields those that are new in it.
func merge(merged map[string]struct{}, sets []shard.Collection, yield func([]byte) bool) {
	for i := range sets {
		for member := range sets[i].All() {
			if _, found := merged[string(member)]; found {
				continue
			}
			merged[string(member)] = struct{}{}
			if !yield(member) {
				return
			}
		}
	}
}

func difference(sets []shard.Collection) iter.Seq[[]byte] {
	first, others := &sets[0], sets[1:]
	without := func(member []byte) bool { return !inAny(others, member) }
	if len(others) > fewSets && total(others) < first.Len()*len(others) {
		merged := map[string]struct{}{}
		merge(merged, others, func([]byte) bool { return true })
		without = func(member []byte) bool {
			_, found := merged[string(member)]
			return !found
		}
	}
	return func(yield func([]byte) bool) {
		for member := range first.All() {
			if without(member) && !yield(member) {
				return
			}
		}
	}
}

func total(sets []shard.Collection) (n int) {
	for i := range sets {
		n += sets[i].Len()
	}
	return n
}
