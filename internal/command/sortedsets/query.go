package sortedsets

import (
	"github.com/hapaxkv/hapax/internal/command"
	"github.com/hapaxkv/hapax/internal/shard"
)

// query is what ZRANGE and its relatives ask for.
type query struct {
	interval
	fixed         bool // the command itself says what it sorts by, and in which direction
	backwards     bool
	stores        bool
	withScores    bool
	offset, limit int64 // no limit if negative
}

func zrange(c *command.Ctx) error   { return list(c, query{}) }
func revRange(c *command.Ctx) error { return list(c, query{fixed: true, backwards: true}) }
func scoreRange(c *command.Ctx) error {
	return list(c, query{fixed: true, by: byScore})
}
func nameRange(c *command.Ctx) error {
	return list(c, query{fixed: true, by: byName})
}

func revScoreRange(c *command.Ctx) error {
	return list(c, query{fixed: true, backwards: true, by: byScore})
}

func revNameRange(c *command.Ctx) error {
	return list(c, query{fixed: true, backwards: true, by: byName})
}

func list(c *command.Ctx, q query) error {
	if err := q.parse(c.Args[2], c.Args[3], c.Args[4:]); err != nil {
		return err
	}
	var set shard.Collection
	if err := c.Tx.ReadCollection(&c.Keys[0], shard.SortedSet, &set); err != nil {
		return err
	}
	first, n := q.choose(c, &set)
	beginMembers(c, n, q.withScores)
	if n == 0 {
		return nil
	}
	set.Walk(first, q.backwards, func(member, value []byte) bool { // not walk: most requests need no scores
		if q.withScores {
			replyMember(c, member, set.ScoreIn(value), true)
		} else {
			c.Out.Bulk(member)
		}
		n--
		return n > 0
	})
	return nil
}

// store is ZRANGESTORE.
func store(c *command.Ctx) error {
	q := query{stores: true}
	if err := q.parse(c.Args[3], c.Args[4], c.Args[5:]); err != nil {
		return err
	}
	var set shard.Collection
	if err := c.Tx.ReadCollection(&c.Keys[1], shard.SortedSet, &set); err != nil {
		return err
	}
	first, n := q.choose(c, &set)
	e := c.Tx.Elements()
	walk(&set, first, n, q.backwards, func(member []byte, score float64) { e.Scored(score, member) })
	return c.StoreResult(&c.Keys[0], shard.SortedSet, e, shard.EventZRangeStore)
}

// parse reads the ends of the interval and the options behind them.
func (q *query) parse(from, to []byte, options [][]byte) (err error) {
	q.limit = -1
	for ; len(options) > 0; options = options[1:] {
		switch option := options[0]; {
		case !q.stores && command.Is(option, "withscores"):
			q.withScores = true
		case len(options) > 2 && command.Is(option, "limit"):
			if q.offset, err = command.IntArg(options[1]); err != nil {
				return err
			}
			if q.limit, err = command.IntArg(options[2]); err != nil {
				return err
			}
			options = options[2:]
		case !q.fixed && command.Is(option, "rev") && !q.backwards:
			q.backwards = true
		case !q.fixed && command.Is(option, "bylex") && q.by == byRank:
			q.by = byName
		case !q.fixed && command.Is(option, "byscore") && q.by == byRank:
			q.by = byScore
		default:
			return command.ErrSyntax
		}
	}
	switch {
	case q.limit != -1 && q.by == byRank:
		return command.Error("ERR syntax error, LIMIT is only supported in combination with either BYSCORE or BYLEX")
	case q.withScores && q.by == byName:
		return command.Error("ERR syntax error, WITHSCORES not supported in combination with BYLEX")
	}
	if q.backwards && q.by != byRank {
		from, to = to, from
	}
	q.interval, err = parseInterval(q.by, from, to)
	return err
}

// choose returns the rank of the first member of the result, and how many there are.
func (q *query) choose(c *command.Ctx, set *shard.Collection) (first, n int) {
	first, to := q.ranks(c, set)
	n = to - first
	if q.by == byRank {
		if q.backwards { // ranks count from the greatest score
			first = set.Len() - 1 - first
		}
		return first, n
	}
	skip := n
	if q.offset >= 0 {
		skip = int(min(q.offset, int64(n)))
	}
	n -= skip
	if q.limit >= 0 {
		n = int(min(q.limit, int64(n)))
	}
	if q.backwards {
		return to - 1 - skip, n
	}
	return first + skip, n
}

// walk visits n members from this rank on, forwards or backwards.
func walk(set *shard.Collection, rank, n int, backwards bool, visit func(member []byte, score float64)) {
	if n == 0 {
		return
	}
	set.Walk(rank, backwards, func(member, value []byte) bool {
		visit(member, set.ScoreIn(value))
		n--
		return n > 0
	})
}
