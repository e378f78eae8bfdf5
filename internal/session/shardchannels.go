package session

import (
	"github.com/hapaxkv/hapax/internal/notify/hub"
	"github.com/hapaxkv/hapax/internal/resp"
	"github.com/hapaxkv/hapax/internal/shard"
)

// A shard channel follows its slot to another group. As in Redis, its subscribers get a sunsubscribe that they have
// not asked for. Then their libraries subscribe again, and get MOVED.

// endShardChannels tells the sessions that subscribe in slots which the group does not hold. Only their owners may
// change their subscriptions. It may be called under the shards' locks.
func (c *Instance) endShardChannels() {
	if c.Engine.Store.Ownership() != nil {
		c.hub.EachWhere(hub.ShardChannel, c.lacksChannel, func(who hub.Subscriber) { who.(*Session).noteLostChannel() })
	}
}

func (c *Instance) lacksChannel(name string) bool {
	o := c.Engine.Store.Ownership()
	return o != nil && !o.Holds(shard.MakeKey([]byte(name)).Slot)
}

// noteLostChannel is safe from any goroutine.
func (s *Session) noteLostChannel() {
	if !s.mail.lostChannel.Swap(true) {
		s.owner.Poke()
	}
}

// leaveLostChannels ends these subscriptions. Each notice goes into the mailbox, behind the last message of its channel.
func (s *Session) leaveLostChannels() {
	s.mail.lostChannel.Store(false)
	own := &s.state.Subscriptions
	for name := range own.Names(hub.ShardChannel) {
		if !s.instance.lacksChannel(name) {
			continue
		}
		s.instance.hub.Unsubscribe(s, own, hub.ShardChannel, name)
		w := resp.Writer{Proto: s.state.Proto}
		w.Push(3)
		w.BulkString("sunsubscribe")
		w.BulkString(name)
		w.Int(int64(own.Len(hub.ShardChannel)))
		s.Deliver(w.Buf, 0)
	}
	s.metaChanged = true
	s.subscribed.Store(own.Any())
}
