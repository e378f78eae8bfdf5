package bits

import (
	"github.com/hapaxkv/hapax/internal/command"
	"github.com/hapaxkv/hapax/internal/shard"
)

// span is the range of a string that BITCOUNT or BITPOS looks at, as its arguments state it.
type span struct {
	start, end int64 // both included. Negative numbers count from the end of the string
	bits       bool  // start and end count bits, not bytes
}

// unit parses BYTE or BIT.
func (s *span) unit(arg []byte) error {
	switch {
	case command.Is(arg, "bit"):
		s.bits = true
	case !command.Is(arg, "byte"):
		return command.ErrSyntax
	}
	return nil
}

// within returns which bits s covers in a string of length bytes: from..to-1. If it covers
// none, from and to are equal.
func (s *span) within(length int) (from, to int64) {
	total := int64(length)
	if s.bits {
		total *= 8
	}
	start, end := s.start, s.end
	if start < 0 {
		start = max(total+start, 0)
	}
	if end < 0 {
		end = max(total+end, 0)
	}
	end = min(end, total-1)
	switch {
	case start > end:
		return 0, 0
	case s.bits:
		return start, end + 1
	}
	return start * 8, end*8 + 8
}

func bitCount(c *command.Ctx) error {
	s := span{end: -1}
	var err error
	if len(c.Args) > 5 {
		return command.ErrSyntax
	}
	if len(c.Args) > 2 {
		s.start, err = command.IntArg(c.Args[2])
	}
	if len(c.Args) > 3 && err == nil {
		s.end, err = command.IntArg(c.Args[3])
	}
	if len(c.Args) > 4 && err == nil {
		err = s.unit(c.Args[4])
	}
	if err != nil {
		return err
	}
	var v shard.Value
	if _, err := c.ReadString(&c.Keys[0], &v); err != nil {
		return err
	}
	if s.end < 0 && s.start < 0 && s.start > s.end {
		c.Out.Int(0) // as in Redis, even if within would move both to the first byte
		return nil
	}
	from, to := s.within(len(v.Bytes))
	c.Out.Int(count(v.Bytes, from, to))
	return nil
}

var errWhichBit error = command.Error("ERR The bit argument must be 1 or 0.")

// bitPosArgs parses the arguments of BITPOS. It checks them in the same order as Redis, so that
// a request with several mistakes gets the same error.
func bitPosArgs(args [][]byte) (bit int64, s span, err error) {
	s.end = -1
	if bit, err = command.IntArg(args[2]); err != nil {
		return bit, s, err
	}
	if bit != 0 && bit != 1 {
		return bit, s, errWhichBit
	}
	if len(args) > 6 {
		return bit, s, command.ErrSyntax
	}
	if len(args) > 3 {
		if s.start, err = command.IntArg(args[3]); err != nil {
			return bit, s, err
		}
	}
	if len(args) > 5 {
		if err = s.unit(args[5]); err != nil {
			return bit, s, err
		}
	}
	if len(args) > 4 {
		s.end, err = command.IntArg(args[4])
	}
	return bit, s, err
}

func bitPos(c *command.Ctx) error {
	bit, s, err := bitPosArgs(c.Args)
	if err != nil {
		return err
	}
	var v shard.Value
	found, err := c.ReadString(&c.Keys[0], &v)
	if err != nil {
		return err
	}
	if !found { // a missing key counts as endless zeros
		c.Out.Int(-bit)
		return nil
	}
	from, to := s.within(len(v.Bytes))
	at := find(v.Bytes, from, to, bit == 1)
	if at < 0 && bit == 0 && from < to && len(c.Args) < 5 {
		at = to // without an end argument, zeros follow the string
	}
	c.Out.Int(at)
	return nil
}
