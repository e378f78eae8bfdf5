package session

import (
	"slices"
	"strconv"
	"strings"

	"github.com/hapaxkv/hapax/internal/notify/hub"
	"github.com/hapaxkv/hapax/internal/notify/tracking"
	"github.com/hapaxkv/hapax/internal/shard"
)

// listen makes the store report changes of keys: all of them for key events, otherwise those in
// slots that a WATCH, a blocked command or a client's cache counts in heard.
func (c *Instance) listen(t *Tunables) {
	slots := &c.heard
	if t.KeyEvents.on() {
		slots = nil
	}
	c.Engine.Store.Listen(slots, c.changed)
	c.Engine.Store.ReportMisses(t.KeyEvents.on() && t.KeyEvents.has(shard.EventMiss))
}

// changed passes on the changes of a transaction. Their records are in the log, and the shards
// are still locked, so everybody learns of the changes of a key in their order.
func (c *Instance) changed(tx *shard.Tx, changes []shard.Change) {
	changes = slices.DeleteFunc(changes, func(ch shard.Change) bool {
		if ch.Event == shard.EventSlotsLost {
			c.slotsLost(tx)
		}
		if ch.Event != shard.EventSlots && ch.Event != shard.EventSlotsLost {
			return false
		}
		c.SlotsChanged()
		return true
	})
	if e := c.Tunables().KeyEvents; e.on() {
		for i := range changes {
			if changes[i].Key != nil && !changes[i].Event.Unseen() && e.has(changes[i].Event) {
				c.publishEvent(e, &changes[i], tx)
			}
		}
		changes = slices.DeleteFunc(changes, func(ch shard.Change) bool { return ch.Event == shard.EventMiss })
	}
	c.watches.MarkChanged(tx, changes)
	c.keyWaits.Changed(tx, changes)
	var by *tracking.Cache
	if ex, ok := tx.Owner.(*Executor); ok && ex.cur != nil {
		by = ex.cur.state.Cache
	}
	c.caches.Changed(changes, by, tx.Observed())
}

// KeyEvents are the classes of notify-keyspace-events: K and E say where events are published, and
// the others which.
type KeyEvents string

func (e KeyEvents) on() bool { return strings.ContainsAny(string(e), "KE") }

func (e KeyEvents) has(event shard.Event) bool {
	class := event.Class()
	return strings.IndexByte(string(e), class) >= 0 || class != 'm' && class != 'n' && strings.IndexByte(string(e), 'A') >= 0
}

// publishEvent publishes an event in the channel of its key, in the channel of its name, or both.
func (c *Instance) publishEvent(e KeyEvents, ch *shard.Change, tx *shard.Tx) {
	name := ch.Event.Name()
	var buf [128]byte
	channel := func(prefix string) []byte {
		return append(strconv.AppendInt(append(buf[:0], prefix...), int64(ch.DB), 10), "__:"...)
	}
	if strings.IndexByte(string(e), 'K') >= 0 {
		c.hub.Publish(hub.Channel, append(channel("__keyspace@"), ch.Key...), []byte(name), tx.Observed())
	}
	if strings.IndexByte(string(e), 'E') >= 0 {
		c.hub.Publish(hub.Channel, append(channel("__keyevent@"), name...), ch.Key, tx.Observed())
	}
}
