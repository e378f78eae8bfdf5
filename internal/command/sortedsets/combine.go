package sortedsets

import (
	"cmp"
	"math"
	"slices"
	"strings"

	"github.com/hapaxkv/hapax/internal/command"
	"github.com/hapaxkv/hapax/internal/shard"
)

func union(c *command.Ctx) error      { return replyCombined(c, together) }
func inter(c *command.Ctx) error      { return replyCombined(c, intersection) }
func diff(c *command.Ctx) error       { return replyCombined(c, difference) }
func unionStore(c *command.Ctx) error { return storeCombined(c, together, shard.EventZUnionStore) }
func interStore(c *command.Ctx) error { return storeCombined(c, intersection, shard.EventZInterStore) }
func diffStore(c *command.Ctx) error  { return storeCombined(c, difference, shard.EventZDiffStore) }

type operation uint8

const (
	together operation = iota
	intersection
	difference
)

// source is a sorted set, or a set whose members all have the score 1.
type source struct {
	shard.Collection
	scored bool
	weight float64
	counts bool // AGGREGATE COUNT: every score is 1
}

func (s *source) score(member []byte) (score float64, found bool) {
	if s.scored {
		score, found = s.Score(member)
	} else {
		_, found = s.Get(member)
	}
	if !s.scored || s.counts {
		score = 1
	}
	return score, found
}

func (s *source) scoreIn(value []byte) float64 {
	if s.scored && !s.counts {
		return s.ScoreIn(value)
	}
	return 1
}

// combination is a request to combine several sets.
type combination struct {
	operation
	stores, counts bool // it is one of the STORE commands, or ZINTERCARD
	sources        []source
	aggregate      func(a, b float64) float64
	withScores     bool
	limit          int64 // of ZINTERCARD, 0 for none
}

// result is a member of a combination.
type result struct {
	member string
	score  float64
}

func replyCombined(c *command.Ctx, op operation) error {
	x := combination{operation: op}
	if err := x.read(c, c.Args[1:]); err != nil {
		return err
	}
	results := x.combine()
	slices.SortFunc(results, func(a, b result) int {
		return cmp.Or(cmp.Compare(a.score, b.score), strings.Compare(a.member, b.member))
	})
	beginMembers(c, len(results), x.withScores)
	for _, r := range results {
		replyMember(c, []byte(r.member), r.score, x.withScores)
	}
	return nil
}

// storeCombined replaces the first key, which may be one of the sources too.
func storeCombined(c *command.Ctx, op operation, stored shard.Event) error {
	x := combination{operation: op, stores: true}
	if err := x.read(c, c.Args[2:]); err != nil {
		return err
	}
	e := c.Tx.Elements()
	for _, r := range x.combine() {
		e.Scored(r.score, []byte(r.member))
	}
	return c.StoreResult(&c.Keys[0], shard.SortedSet, e, stored)
}

func interCard(c *command.Ctx) error {
	x := combination{operation: intersection, counts: true}
	if err := x.read(c, c.Args[1:]); err != nil {
		return err
	}
	n := int64(0)
	x.intersect(func([]byte, float64) bool {
		n++
		return n != x.limit
	})
	c.Out.Int(n)
	return nil
}

// read reads the sources, whose number is args[0], and then the options.
func (x *combination) read(c *command.Ctx, args [][]byte) error {
	n, err := command.IntArg(args[0])
	switch {
	case err != nil:
		return err
	case n < 1:
		return command.Error("ERR at least 1 input key is needed for '" + c.Cmd.FullName() + "' command")
	case n > int64(len(args)-1):
		return command.ErrSyntax
	}
	x.sources = make([]source, n)
	first := len(c.Keys) - int(n) // a destination comes before
	for i := range c.Keys {
		k := c.Key(i)
		if i < first {
			continue
		}
		if err := x.sources[i-first].open(c, k); err != nil {
			return err
		}
	}
	x.aggregate = sum
	if err := x.parse(args[1+n:]); err != nil {
		return err
	}
	if x.operation != difference { // the order matters for the rounding of sums
		slices.SortStableFunc(x.sources, func(a, b source) int { return cmp.Compare(a.Len(), b.Len()) })
	}
	return nil
}

func (s *source) open(c *command.Ctx, k *shard.Key) error {
	s.weight, s.scored = 1, true
	t := shard.SortedSet
	if v, found := c.Tx.Peek(k); found && v.Type == shard.Set {
		t, s.scored = shard.Set, false
	}
	return c.Tx.ReadCollection(k, t, &s.Collection)
}

// parse reads the options. Which there are depends on the command.
func (x *combination) parse(options [][]byte) error {
	weighs := !x.counts && x.operation != difference
	for len(options) > 0 {
		option, words := options[0], 2
		switch {
		case weighs && len(options) > len(x.sources) && command.Is(option, "weights"):
			words = 1 + len(x.sources)
			for i := range x.sources {
				w, ok := command.ParseFloat(options[1+i])
				if !ok {
					return command.Error("ERR weight value is not a float")
				}
				x.sources[i].weight = w
			}
		case weighs && len(options) > 1 && command.Is(option, "aggregate"):
			if x.aggregate = aggregates[command.Lowered(options[1])]; x.aggregate == nil {
				return command.ErrSyntax
			}
			for i := range x.sources {
				x.sources[i].counts = command.Is(options[1], "count")
			}
		case !x.stores && !x.counts && command.Is(option, "withscores"):
			x.withScores, words = true, 1
		case x.counts && len(options) > 1 && command.Is(option, "limit"):
			var ok bool
			if x.limit, ok = command.ParseInt(options[1]); !ok || x.limit < 0 {
				return command.Error("ERR LIMIT can't be negative")
			}
		default:
			return command.ErrSyntax
		}
		options = options[words:]
	}
	return nil
}

var aggregates = map[string]func(a, b float64) float64{"sum": sum, "min": least, "max": greatest, "count": sum}

// sum is 0 for infinite numbers that cancel each other out.
func sum(a, b float64) float64 { return number(a + b) }

// least and greatest ignore b if it is NaN, as Redis does.
func least(a, b float64) float64 {
	if b < a {
		return b
	}
	return a
}

func greatest(a, b float64) float64 {
	if b > a {
		return b
	}
	return a
}

// number replaces NaN, which is no score, by 0. It comes from infinity times 0.
func number(f float64) float64 {
	if math.IsNaN(f) {
		return 0
	}
	return f
}

func (x *combination) combine() (results []result) {
	collect := func(member []byte, score float64) bool {
		results = append(results, result{string(member), score})
		return true
	}
	switch x.operation {
	case intersection:
		x.intersect(collect)
	case difference:
		x.subtract(collect)
	default:
		return x.unite()
	}
	return results
}

// intersect walks over the smallest source and asks the others.
func (x *combination) intersect(visit func(member []byte, score float64) bool) {
	first, others := &x.sources[0], x.sources[1:]
next:
	for member, value := range first.All() {
		score := number(first.weight * first.scoreIn(value))
		for i := range others {
			other, found := others[i].score(member)
			if !found {
				continue next
			}
			score = x.aggregate(score, others[i].weight*other)
		}
		if !visit(member, score) {
			return
		}
	}
}

// subtract visits the members that only the first source has.
func (x *combination) subtract(visit func(member []byte, score float64) bool) {
	first, others := &x.sources[0], x.sources[1:]
next:
	for member, value := range first.All() {
		for i := range others {
			if _, found := others[i].score(member); found {
				continue next
			}
		}
		visit(member, first.scoreIn(value))
	}
}

func (x *combination) unite() (results []result) {
	at := map[string]int{}
	for i := range x.sources {
		s := &x.sources[i]
		for member, value := range s.All() {
			score := number(s.weight * s.scoreIn(value))
			if n, found := at[string(member)]; found {
				results[n].score = x.aggregate(results[n].score, score)
				continue
			}
			name := string(member)
			at[name] = len(results)
			results = append(results, result{name, score})
		}
	}
	return results
}
