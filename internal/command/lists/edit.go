package lists

import (
	"github.com/hapaxkv/hapax/internal/command"
	"github.com/hapaxkv/hapax/internal/shard"
)

// place puts a value at this rank: it replaces the element there, or is inserted before it.
func place(c *command.Ctx, rank int, replaces bool, value []byte) error {
	e := c.Tx.Elements()
	e.Member(value)
	return c.Tx.Place(&c.Keys[0], rank, replaces, e)
}

func set(c *command.Ctx) error {
	var list shard.Collection
	if err := c.Tx.PeekCollection(&c.Keys[0], shard.List, &list); err != nil {
		return err
	}
	if list.Len() == 0 {
		return command.ErrNoSuchKey
	}
	index, err := command.IntArg(c.Args[2])
	if err != nil {
		return err
	}
	rank, found := rankOf(&list, index)
	if !found {
		return command.Error("ERR index out of range")
	}
	c.Out.Simple("OK")
	c.Tx.Event(shard.EventLSet)
	return place(c, rank, true, c.Args[3])
}

func insert(c *command.Ctx) error {
	after := command.Is(c.Args[2], "after")
	if !after && !command.Is(c.Args[2], "before") {
		return command.ErrSyntax
	}
	k := &c.Keys[0]
	var list shard.Collection
	if err := c.Tx.PeekCollection(k, shard.List, &list); err != nil {
		return err
	}
	if list.Len() == 0 {
		c.Out.Int(0)
		return nil
	}
	pivot := -1
	first := search{count: 1}
	first.each(&list, c.Args[3], func(rank int) { pivot = rank })
	if pivot < 0 {
		c.Tx.Touch(k)
		c.Out.Int(-1)
		return nil
	}
	if after {
		pivot++
	}
	c.Out.Int(int64(list.Len() + 1))
	c.Tx.Event(shard.EventLInsert)
	return place(c, pivot, false, c.Args[4])
}

// run is a number of neighbours in a list.
type run struct{ rank, n int }

// cutBytes is more than the log needs for a Cut besides the key.
const cutBytes = 32

// remove removes each run of equal elements at once. It begins with the last run, so that the
// ranks of the others stay right.
func remove(c *command.Ctx) error {
	count, err := command.IntArg(c.Args[2])
	if err != nil {
		return err
	}
	k := &c.Keys[0]
	var list shard.Collection
	if err := c.Tx.PeekCollection(k, shard.List, &list); err != nil {
		return err
	}
	var runs []run
	s := search{backwards: count < 0, count: max(count, -count)}
	s.each(&list, c.Args[3], func(rank int) {
		switch last := len(runs) - 1; {
		case last >= 0 && rank == runs[last].rank+runs[last].n:
			runs[last].n++
		case last >= 0 && rank == runs[last].rank-1:
			runs[last] = run{rank, runs[last].n + 1}
		default:
			runs = append(runs, run{rank, 1})
		}
	})
	if len(runs) == 0 {
		c.Tx.Touch(k)
	} else if err := c.Room.ToDelete(len(runs) * (len(k.Bytes) + cutBytes)); err != nil {
		return err
	}
	c.Tx.Event(shard.EventLRem)
	removed := 0
	for i := range runs {
		r := runs[i]
		if !s.backwards {
			r = runs[len(runs)-1-i]
		}
		if err := c.Tx.Cut(k, shard.List, r.rank, r.n); err != nil {
			return err
		}
		removed += r.n
	}
	c.Out.Int(int64(removed))
	return nil
}

func trim(c *command.Ctx) error {
	start, stop, err := rangeArgs(c)
	if err != nil {
		return err
	}
	k := &c.Keys[0]
	var list shard.Collection
	if err := c.Tx.PeekCollection(k, shard.List, &list); err != nil {
		return err
	}
	rank, n := within(&list, start, stop)
	if n == list.Len() {
		c.Tx.Touch(k)
	}
	c.Out.Simple("OK")
	c.Tx.Event(shard.EventLTrim)
	after := list.Len() - rank - n
	if err := c.Tx.Cut(k, shard.List, rank+n, after); err != nil {
		return err
	}
	return c.Tx.Cut(k, shard.List, 0, rank)
}
