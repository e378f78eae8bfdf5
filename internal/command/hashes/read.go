package hashes

import (
	"github.com/hapaxkv/hapax/internal/command"
	"github.com/hapaxkv/hapax/internal/shard"
)

func get(c *command.Ctx) error {
	hash, err := c.ReadFirst(shard.Hash)
	if err != nil {
		return err
	}
	replyField(c, &hash, c.Args[2])
	return nil
}

func mGet(c *command.Ctx) error {
	hash, err := c.ReadFirst(shard.Hash)
	if err != nil {
		return err
	}
	asked, from := c.Args[2:], len(c.Out.Buf)
	c.Out.Array(len(asked))
	for _, field := range asked {
		replyField(c, &hash, field)
		if int64(len(c.Out.Buf)-from) > c.MaxBulk() {
			return command.ErrReplyTooLong
		}
	}
	return nil
}

func replyField(c *command.Ctx, hash *shard.Collection, field []byte) {
	value, found := hash.Get(field)
	if !found {
		c.Out.Null()
		return
	}
	c.Out.Bulk(value)
}

func getAll(c *command.Ctx) error {
	hash, err := c.ReadFirst(shard.Hash)
	if err != nil {
		return err
	}
	hash.RankLive()
	c.Out.Map(hash.Len())
	hash.Walk(0, false, func(field, value []byte) bool {
		c.Out.Bulk(field)
		c.Out.Bulk(value)
		return true
	})
	return nil
}

func fields(c *command.Ctx) error {
	hash, err := c.ReadFirst(shard.Hash)
	if err != nil {
		return err
	}
	hash.RankLive()
	c.Out.Array(hash.Len())
	for field := range hash.All() {
		c.Out.Bulk(field)
	}
	return nil
}

func values(c *command.Ctx) error {
	hash, err := c.ReadFirst(shard.Hash)
	if err != nil {
		return err
	}
	hash.RankLive()
	c.Out.Array(hash.Len())
	for _, value := range hash.All() {
		c.Out.Bulk(value)
	}
	return nil
}

func length(c *command.Ctx) error { return c.ReplySize(shard.Hash) }

func exists(c *command.Ctx) error {
	hash, err := c.ReadFirst(shard.Hash)
	if err != nil {
		return err
	}
	n := int64(0)
	if _, found := hash.Get(c.Args[2]); found {
		n = 1
	}
	c.Out.Int(n)
	return nil
}

func strLen(c *command.Ctx) error {
	hash, err := c.ReadFirst(shard.Hash)
	if err != nil {
		return err
	}
	value, _ := hash.Get(c.Args[2])
	c.Out.Int(int64(len(value)))
	return nil
}

func randomField(c *command.Ctx) error { return c.RandomElements(shard.Hash, "withvalues") }
func scan(c *command.Ctx) error        { return c.ScanCollection(shard.Hash) }
