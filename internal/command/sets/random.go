package sets

import (
	"github.com/hapaxkv/hapax/internal/command"
	"github.com/hapaxkv/hapax/internal/shard"
)

func pop(c *command.Ctx) error {
	c.Tx.Event(shard.EventSPop)
	switch len(c.Args) {
	case 2:
		return popOne(c)
	case 3:
		return popCount(c)
	}
	return command.ErrSyntax
}

func popOne(c *command.Ctx) error {
	k := &c.Keys[0]
	var set shard.Collection
	if err := c.Tx.PeekCollection(k, shard.Set, &set); err != nil {
		return err
	}
	if set.Len() == 0 {
		c.Out.Null()
		return nil
	}
	member, _ := c.Pick(&set)
	c.Out.Bulk(member)
	if err := c.Room.ToDelete(len(member)); err != nil {
		return err
	}
	_, err := c.Tx.Remove(k, shard.Set, one(c, member))
	return err
}

func popCount(c *command.Ctx) error {
	count, ok := command.ParseInt(c.Args[2])
	if !ok || count < 0 {
		return command.ErrNotPositive
	}
	k := &c.Keys[0]
	var set shard.Collection
	if err := c.Tx.PeekCollection(k, shard.Set, &set); err != nil {
		return err
	}
	n := int(min(count, int64(set.Len())))
	c.Out.Set(n)
	if n == 0 {
		return nil
	}
	if n == set.Len() {
		for member := range c.Members(&set) {
			c.Out.Bulk(member)
		}
		c.Tx.Delete(k) // a short record, while Remove lists all members
		return nil
	}
	e := c.Tx.Elements()
	c.Sample(&set, n, func(member, _ []byte) {
		c.Out.Bulk(member)
		e.Member(member)
	})
	if err := c.Room.ToDelete(len(e.Bytes)); err != nil {
		return err
	}
	_, err := c.Tx.Remove(k, shard.Set, e)
	return err
}

func randomMember(c *command.Ctx) error {
	if len(c.Args) > 3 {
		return command.ErrSyntax
	}
	return c.RandomElements(shard.Set, "")
}
