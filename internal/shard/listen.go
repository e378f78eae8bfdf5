package shard

import (
	"sync/atomic"

	"github.com/hapaxkv/hapax/internal/shard/slot"
	"github.com/hapaxkv/hapax/internal/wal/op"
)

// Change is one event of a key. If Key is nil, the whole database changed and Event is 0, or the map of slots.
type Change struct {
	DB    int
	Key   []byte
	Event Event
}

// Event is what happened to a key. The names and classes are those of the keyspace events of
// Redis.
type Event uint8

const (
	_ Event = iota
	EventNew
	EventSet
	EventSetRange
	EventAppend
	EventIncrBy
	EventIncrByFloat
	EventSetBit
	EventPFAdd
	EventHSet
	EventHIncrBy
	EventHIncrByFloat
	EventHDel
	EventHExpire
	EventHPersist
	EventHExpired    // fields have expired
	EventHExpiredAll // the key was deleted, because all its fields have expired
	EventSAdd
	EventSRem
	EventSPop
	EventSInterStore
	EventSUnionStore
	EventSDiffStore
	EventLPush
	EventRPush
	EventLPop
	EventRPop
	EventLSet
	EventLInsert
	EventLRem
	EventLTrim
	EventSortStore
	EventZAdd
	EventZIncr
	EventZRem
	EventZRemRangeByRank
	EventZRemRangeByScore
	EventZRemRangeByLex
	EventZPopMin
	EventZPopMax
	EventZRangeStore
	EventZUnionStore
	EventZInterStore
	EventZDiffStore
	EventGeoSearchStore
	EventGeoRadiusStore
	EventXAdd
	EventXTrim
	EventXDel
	EventXSetID
	EventXGroupCreate
	EventXGroupSetID
	EventXGroupDestroy
	EventXGroupCreateConsumer
	EventXGroupDelConsumer
	EventXGroupData // a change of a stream for which Redis has no event, such as XACK
	EventXNack      // the same, but it can end the wait of an XREADGROUP with CLAIM
	EventDel
	EventExpire
	EventPersist
	EventRenameFrom
	EventRenameTo
	EventMoveFrom
	EventMoveTo
	EventCopyTo
	EventRestore
	EventExpired
	EventEvicted
	EventMiss // a command looked for a key that does not exist; see ReportMisses
	EventIdem
	EventDedup
	EventOnce
	EventLimit
	EventSlots     // without a key: the map of slots has changed
	EventSlotsLost // the same, and the group holds some no longer
)

var events = [...]struct {
	class byte // the letter in notify-keyspace-events
	name  string
}{
	EventNew: {'n', "new"}, EventExpired: {'x', "expired"}, EventEvicted: {'e', "evicted"}, EventMiss: {'m', "keymiss"},
	EventSet: {'$', "set"}, EventSetRange: {'$', "setrange"}, EventAppend: {'$', "append"},
	EventIncrBy: {'$', "incrby"}, EventIncrByFloat: {'$', "incrbyfloat"},
	EventSetBit: {'$', "setbit"}, EventPFAdd: {'$', "pfadd"},
	EventHSet: {'h', "hset"}, EventHIncrBy: {'h', "hincrby"}, EventHIncrByFloat: {'h', "hincrbyfloat"}, EventHDel: {'h', "hdel"},
	EventHExpire: {'h', "hexpire"}, EventHPersist: {'h', "hpersist"}, EventHExpired: {'h', "hexpired"}, EventHExpiredAll: {'g', "del"},
	EventSAdd: {'s', "sadd"}, EventSRem: {'s', "srem"}, EventSPop: {'s', "spop"},
	EventSInterStore: {'s', "sinterstore"}, EventSUnionStore: {'s', "sunionstore"}, EventSDiffStore: {'s', "sdiffstore"},
	EventLPush: {'l', "lpush"}, EventRPush: {'l', "rpush"}, EventLPop: {'l', "lpop"}, EventRPop: {'l', "rpop"},
	EventLSet: {'l', "lset"}, EventLInsert: {'l', "linsert"}, EventLRem: {'l', "lrem"}, EventLTrim: {'l', "ltrim"}, EventSortStore: {'l', "sortstore"},
	EventZAdd: {'z', "zadd"}, EventZIncr: {'z', "zincr"}, EventZRem: {'z', "zrem"}, EventZRemRangeByRank: {'z', "zremrangebyrank"},
	EventZRemRangeByScore: {'z', "zremrangebyscore"}, EventZRemRangeByLex: {'z', "zremrangebylex"},
	EventZPopMin: {'z', "zpopmin"}, EventZPopMax: {'z', "zpopmax"}, EventZRangeStore: {'z', "zrangestore"},
	EventZUnionStore: {'z', "zunionstore"}, EventZInterStore: {'z', "zinterstore"}, EventZDiffStore: {'z', "zdiffstore"},
	EventGeoSearchStore: {'z', "geosearchstore"}, EventGeoRadiusStore: {'z', "georadiusstore"},
	EventXAdd: {'t', "xadd"}, EventXTrim: {'t', "xtrim"}, EventXDel: {'t', "xdel"}, EventXSetID: {'t', "xsetid"},
	EventXGroupCreate: {'t', "xgroup-create"}, EventXGroupSetID: {'t', "xgroup-setid"}, EventXGroupDestroy: {'t', "xgroup-destroy"},
	EventXGroupCreateConsumer: {'t', "xgroup-createconsumer"}, EventXGroupDelConsumer: {'t', "xgroup-delconsumer"},
	EventDel: {'g', "del"}, EventExpire: {'g', "expire"}, EventPersist: {'g', "persist"},
	EventRenameFrom: {'g', "rename_from"}, EventRenameTo: {'g', "rename_to"},
	EventMoveFrom: {'g', "move_from"}, EventMoveTo: {'g', "move_to"}, EventCopyTo: {'g', "copy_to"},
	EventRestore: {'g', "restore"},
	EventIdem:    {'$', "idem"}, EventDedup: {'$', "dedup"}, EventOnce: {'$', "once"}, EventLimit: {'$', "limit"},
	EventSlots: {}, EventSlotsLost: {},
}

// Expiry tells whether the event is an expiry, which no command has asked for.
func (e Event) Expiry() bool {
	return e == EventExpired || e == EventHExpired || e == EventHExpiredAll
}

func (e Event) Name() string { return events[e].name }
func (e Event) Class() byte  { return events[e].class }

// Unseen tells whether Redis publishes no event for this change.
func (e Event) Unseen() bool { return e == EventXGroupData || e == EventXNack }

// Unwatched tells whether WATCH ignores this change. As in Redis, it sees only the entries of a stream.
func (e Event) Unwatched() bool {
	return e.Unseen() || e.Class() == 't' && e != EventXAdd && e != EventXTrim && e != EventXDel
}

// Feeds tells whether a command that waits for the key may find something after this event.
func (e Event) Feeds() bool {
	return events[e].class != 't' && !e.Unseen() || e == EventXAdd || e == EventXGroupDestroy || e == EventXNack
}

// Slots counts for each slot who wants to know its changes.
type Slots [slot.Count]atomic.Int32

type listener struct {
	f     func(tx *Tx, changes []Change)
	slots *Slots
}

// Listen makes each transaction pass its changes to f before it unlocks their shards. Every
// transaction that locks a key after Listen has returned reports to f.
//
// f gets the changes of keys in slots whose count is not 0, and changes of whole databases. If
// slots is nil, it gets every change. Writes in other slots cost nothing more. To miss no change of
// a key, raise the count of its slot while the key is locked.
//
// f may keep the changes. It must not wait. It may use the store only to Peek at changed keys
// through tx, or at all keys if a whole database changed, because their shards are locked.
func (s *Store) Listen(slots *Slots, f func(tx *Tx, changes []Change)) {
	s.listener.Store(&listener{f, slots})
}

// ReportMisses makes reads of keys that do not exist report EventMiss.
func (s *Store) ReportMisses(yes bool) { s.misses.Store(yes) }

// Event sets the event that the following writes of this command report. By default, the event
// depends on the kind of record.
func (tx *Tx) Event(e Event) { tx.event = e }

// AlsoEvent reports one more event of a key that the command has just changed.
func (tx *Tx) AlsoEvent(k *Key, e Event) {
	if tx.heard(k.Slot) {
		tx.addChange(tx.db, k.Bytes, e)
	}
}

// heard tells whether somebody wants to know the changes in a slot.
func (tx *Tx) heard(slot uint16) bool {
	l := tx.store.listener.Load()
	return l != nil && (l.slots == nil || l.slots[slot].Load() != 0) && !tx.store.shardOf(slot).hides(slot)
}

// addChange adds a change for the listener. It copies the key, which may borrow memory
// that is freed before End.
func (tx *Tx) addChange(db int, key []byte, e Event) {
	tx.changes = append(tx.changes, Change{db, append([]byte{}, key...), e})
	tx.changeBytes += int64(len(key)) + changeOverheadBytes
}

// changeOverheadBytes is about what a Change takes besides its key.
const changeOverheadBytes = 64

// ChangeBytes returns the memory of the changes that End will pass to the listener.
func (tx *Tx) ChangeBytes() int64 { return tx.changeBytes }

// addDatabase adds a change of a whole database.
func (tx *Tx) addDatabase(db int) {
	if tx.store.listener.Load() != nil {
		tx.changes = append(tx.changes, Change{DB: db})
	}
}

// report adds what the newest record did to key.
func (tx *Tx) report(key []byte) {
	o, e := &tx.op, tx.event
	if e == 0 {
		e = usualEvent(o)
	}
	switch e {
	case EventRenameTo, EventMoveTo, EventCopyTo, EventRestore: // in Redis the key is new even if it replaces another
		if !tx.reported(key, EventNew) {
			tx.addChange(tx.db, key, EventNew)
		}
	case EventRenameFrom, EventMoveFrom, EventEvicted, EventDel:
	default:
		if (o.Code == op.Splice || o.Code == op.Cut) && tx.reported(key, e) {
			return // a command may change several parts of a value
		}
		if o.Code == op.Delete { // such as SPOP of all members
			tx.addChange(tx.db, key, e)
			e = EventDel
		}
	}
	tx.addChange(tx.db, key, e)
	if e == EventSet && tx.event == 0 && o.DeadlineMilli != 0 {
		tx.addChange(tx.db, key, EventExpire)
	}
}

// reported tells whether the present command has just reported the same change.
func (tx *Tx) reported(key []byte, e Event) bool {
	n := len(tx.changes)
	if n == tx.earlierChanges {
		return false
	}
	last := &tx.changes[n-1]
	return last.Event == e && last.DB == tx.db && string(last.Key) == string(key)
}

func usualEvent(o *op.Op) Event {
	switch o.Code {
	case op.IdempotencyPut:
		return EventIdem
	case op.DedupPut:
		return EventDedup
	case op.Splice:
		return EventSetRange
	case op.Delete:
		return EventDel
	case op.SetDeadline:
		if o.DeadlineMilli == 0 {
			return EventPersist
		}
		return EventExpire
	case op.FieldDeadline:
		if o.DeadlineMilli == 0 {
			return EventHPersist
		}
		return EventHExpire
	case op.Remove:
		switch Type(o.Type) {
		case Hash:
			return EventHDel
		case SortedSet:
			return EventZRem
		}
		return EventSRem
	}
	switch Type(o.Type) {
	case Hash:
		return EventHSet
	case Set:
		return EventSAdd
	case SortedSet:
		return EventZAdd
	}
	return EventSet
}

// notify passes the changes to the listener. If the listener looks at an expired key, the key
// is removed, which is another change.
func (tx *Tx) notify() {
	for len(tx.changes) > 0 {
		changes := tx.changes
		tx.changes, tx.earlierChanges, tx.changeBytes = nil, 0, 0
		if l := tx.store.listener.Load(); l != nil {
			l.f(tx, changes)
		}
	}
}
