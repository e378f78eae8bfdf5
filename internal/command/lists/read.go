package lists

import (
	"bytes"
	"math"

	"github.com/hapaxkv/hapax/internal/command"
	"github.com/hapaxkv/hapax/internal/shard"
)

func length(c *command.Ctx) error { return c.ReplySize(shard.List) }

// rankOf converts an index, which may count from the end. found is false if the list has no
// such element.
func rankOf(list *shard.Collection, index int64) (rank int, found bool) {
	if index < 0 {
		index += int64(list.Len())
	}
	return int(index), index >= 0 && index < int64(list.Len())
}

func element(c *command.Ctx) error {
	list, err := c.ReadFirst(shard.List)
	if err != nil {
		return err
	}
	if list.Len() == 0 { // Redis does not check the index then
		c.Out.Null()
		return nil
	}
	index, err := command.IntArg(c.Args[2])
	if err != nil {
		return err
	}
	rank, found := rankOf(&list, index)
	if !found {
		c.Out.Null()
		return nil
	}
	value, _ := list.At(rank)
	c.Out.Bulk(value)
	return nil
}

// rangeArgs reads the first and last index of LRANGE and LTRIM.
func rangeArgs(c *command.Ctx) (start, stop int64, err error) {
	if start, err = command.IntArg(c.Args[2]); err != nil {
		return 0, 0, err
	}
	stop, err = command.IntArg(c.Args[3])
	return start, stop, err
}

// within returns the n elements of a list between two indexes, which may count from the end.
func within(list *shard.Collection, start, stop int64) (rank, n int) {
	all := int64(list.Len())
	if start < 0 {
		start = max(start+all, 0)
	}
	if stop < 0 {
		stop += all
	}
	stop = min(stop, all-1)
	if start > stop {
		return 0, 0
	}
	return int(start), int(stop - start + 1)
}

func elements(c *command.Ctx) error {
	start, stop, err := rangeArgs(c)
	if err != nil {
		return err
	}
	list, err := c.ReadFirst(shard.List)
	if err != nil {
		return err
	}
	rank, n := within(&list, start, stop)
	c.Out.Array(n)
	reply(c, &list, rank, n, false)
	return nil
}

// search holds the options of LPOS.
type search struct {
	backwards bool
	skip      int64 // matches to pass over
	count     int64 // matches to find, 0 for all
	many      bool  // COUNT was given: the reply is an array
	most      int64 // elements to compare, 0 for all
}

func parseSearch(options [][]byte) (s search, err error) {
	s.count = 1
	for ; len(options) > 0; options = options[2:] {
		if len(options) == 1 {
			return s, command.ErrSyntax
		}
		switch name, value := options[0], options[1]; {
		case command.Is(name, "rank"):
			rank, err := command.RangeArg(value, -math.MaxInt64, math.MaxInt64, nil)
			if err != nil {
				return s, err
			}
			if rank == 0 {
				return s, command.Error("ERR RANK can't be zero: use 1 to start from the first match, 2 from the second ... " +
					"or use negative to start from the end of the list")
			}
			s.backwards, s.skip = rank < 0, max(rank, -rank)-1
		case command.Is(name, "count"):
			s.many = true
			if s.count, err = naturalArg(value, "ERR COUNT can't be negative"); err != nil {
				return s, err
			}
		case command.Is(name, "maxlen"):
			if s.most, err = naturalArg(value, "ERR MAXLEN can't be negative"); err != nil {
				return s, err
			}
		default:
			return s, command.ErrSyntax
		}
	}
	return s, nil
}

func naturalArg(arg []byte, otherwise command.Error) (int64, error) {
	n, ok := command.ParseInt(arg)
	if !ok || n < 0 {
		return 0, otherwise
	}
	return n, nil
}

// each visits the ranks of the elements that are equal to value.
func (s *search) each(list *shard.Collection, value []byte, visit func(rank int)) {
	rank, step := 0, 1
	if s.backwards {
		rank, step = list.Len()-1, -1
	}
	skip, count, most := s.skip, s.count, s.most
	list.Walk(rank, s.backwards, func(other, _ []byte) bool {
		if bytes.Equal(other, value) {
			if skip--; skip < 0 {
				visit(rank)
				if count--; count == 0 {
					return false
				}
			}
		}
		rank += step
		most--
		return most != 0
	})
}

func positions(c *command.Ctx) error {
	s, err := parseSearch(c.Args[3:])
	if err != nil {
		return err
	}
	list, err := c.ReadFirst(shard.List)
	if err != nil {
		return err
	}
	mark, n := len(c.Out.Buf), 0
	s.each(&list, c.Args[2], func(rank int) {
		c.Out.Int(int64(rank))
		n++
	})
	switch {
	case s.many:
		c.InsertHeader(mark, func() { c.Out.Array(n) })
	case n == 0:
		c.Out.Null()
	}
	return nil
}
