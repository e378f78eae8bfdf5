package lists

import (
	"bytes"

	"github.com/hapaxkv/hapax/internal/command"
	"github.com/hapaxkv/hapax/internal/shard"
)

// side is an end of a list.
type side bool

const (
	left  side = true // the head
	right side = false
)

// pushed and popped name what happens to a list at this side.
func (s side) pushed() shard.Event {
	if s == left {
		return shard.EventLPush
	}
	return shard.EventRPush
}

func (s side) popped() shard.Event {
	if s == left {
		return shard.EventLPop
	}
	return shard.EventRPop
}

// sideArg reads LEFT or RIGHT.
func sideArg(arg []byte) (side, error) {
	switch {
	case command.Is(arg, "left"):
		return left, nil
	case command.Is(arg, "right"):
		return right, nil
	}
	return left, command.ErrSyntax
}

func leftPush(c *command.Ctx) error   { return push(c, left, false) }
func rightPush(c *command.Ctx) error  { return push(c, right, false) }
func leftPushX(c *command.Ctx) error  { return push(c, left, true) }
func rightPushX(c *command.Ctx) error { return push(c, right, true) }

func push(c *command.Ctx, to side, mustExist bool) error {
	k := &c.Keys[0]
	if mustExist {
		if _, found := c.Tx.Peek(k); !found {
			c.Out.Int(0)
			return nil
		}
	}
	e := c.Tx.Elements()
	for _, value := range c.Args[2:] {
		e.Member(value)
	}
	c.Tx.Event(to.pushed())
	length, err := c.Tx.Push(k, bool(to), e)
	c.Out.Int(int64(length))
	return err
}

// popFirst removes up to count elements at one side of the first list that is not empty, and
// replies with them. head writes the beginning of the reply. It gets the list's key and the number
// of elements. If there is no such list, popFirst returns false and has written nothing.
func popFirst(c *command.Ctx, from side, count int64, head func(key []byte, n int)) (popped bool, err error) {
	var list shard.Collection
	k, err := c.FirstFilled(shard.List, &list)
	if k == nil || err != nil {
		return false, err
	}
	n := int(min(count, int64(list.Len())))
	head(k.Bytes, n)
	first, rank := 0, 0
	if from == right {
		first, rank = list.Len()-1, list.Len()-n
	}
	reply(c, &list, first, n, from == right)
	c.Tx.Event(from.popped())
	return true, c.Tx.Cut(k, shard.List, rank, n)
}

// reply replies with n elements from this rank on.
func reply(c *command.Ctx, list *shard.Collection, rank, n int, backwards bool) {
	if n == 0 {
		return
	}
	list.Walk(rank, backwards, func(value, _ []byte) bool {
		c.Out.Bulk(value)
		n--
		return n > 0
	})
}

func leftPop(c *command.Ctx) error  { return pop(c, left) }
func rightPop(c *command.Ctx) error { return pop(c, right) }

func pop(c *command.Ctx, from side) error {
	if len(c.Args) > 3 {
		return command.WrongArity(c.Cmd)
	}
	if len(c.Args) == 2 {
		c.Tx.Event(from.popped())
		popped, err := c.Tx.Pop(&c.Keys[0], bool(from), c.Out.Bulk)
		if !popped {
			c.Out.Null()
		}
		return err
	}
	count, ok := command.ParseInt(c.Args[2])
	if !ok || count < 0 {
		return command.ErrNotPositive
	}
	popped, err := popFirst(c, from, count, func(_ []byte, n int) { c.Out.Array(n) })
	if !popped {
		c.Out.NullArray()
	}
	return err
}

func popMany(c *command.Ctx) error {
	popped, err := replyPopMany(c, c.Args[1:])
	if !popped {
		c.Out.NullArray()
	}
	return err
}

// replyPopMany gets the arguments of LMPOP from the number of keys on.
func replyPopMany(c *command.Ctx, args [][]byte) (popped bool, err error) {
	fromRight, count, err := command.PopArgs(args, "left", "right")
	if err != nil {
		return false, err
	}
	return popFirst(c, side(!fromRight), count, func(key []byte, n int) {
		c.Out.Array(2)
		c.Out.Bulk(key)
		c.Out.Array(n)
	})
}

func moveSides(c *command.Ctx) error {
	from, to, err := sideArgs(c)
	if err != nil {
		return err
	}
	return moveOrNull(c, from, to)
}

// sideArgs reads the two sides of LMOVE.
func sideArgs(c *command.Ctx) (from, to side, err error) {
	if from, err = sideArg(c.Args[3]); err == nil {
		to, err = sideArg(c.Args[4])
	}
	return from, to, err
}

func popPush(c *command.Ctx) error { return moveOrNull(c, right, left) }

func moveOrNull(c *command.Ctx, from, to side) error {
	moved, err := move(c, from, to)
	if !moved {
		c.Out.Null()
	}
	return err
}

// move moves an element from a side of the first key's list to a side of the second one's, and
// replies with it. If the first key has no list, move returns false and has written nothing.
//
// The element is added before it is removed from its old place. If there is no memory for the
// removal, the addition is taken back.
func move(c *command.Ctx, from, to side) (moved bool, err error) {
	source, destination := &c.Keys[0], &c.Keys[1]
	var old, other shard.Collection
	if err := c.Tx.PeekCollection(source, shard.List, &old); err != nil && c.Since == 0 {
		return false, err
	}
	if old.Len() == 0 { // or another type, while a command waits
		return false, nil // Redis does not check the type of the destination then
	}
	if err := c.Tx.PeekCollection(destination, shard.List, &other); err != nil {
		return false, err
	}
	rank, added := 0, 0
	if from == right {
		rank = old.Len() - 1
	}
	if to == right {
		added = other.Len()
	}
	value, _ := old.At(rank)
	if err := c.Room.ToGrow(len(value)); err != nil { // the log gets the element, the request does not have it
		return false, err
	}
	c.Out.Bulk(value)
	e := c.Tx.Elements()
	e.Member(value)
	c.Tx.Event(to.pushed())
	if _, err := c.Tx.Push(destination, bool(to), e); err != nil {
		return false, err
	}
	if to == left && bytes.Equal(source.Bytes, destination.Bytes) {
		rank++
	}
	c.Tx.Event(from.popped())
	if err = c.Tx.Cut(source, shard.List, rank, 1); err != nil {
		_ = c.Tx.Cut(destination, shard.List, added, 1)
	}
	return true, err
}
