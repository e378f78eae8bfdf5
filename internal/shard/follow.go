package shard

import (
	"sync"

	"github.com/hapaxkv/hapax/internal/shard/slot"
	"github.com/hapaxkv/hapax/internal/wal/journal"
	"github.com/hapaxkv/hapax/internal/wal/op"
)

// In a cluster, one node decides and the others follow: they apply its records and decide nothing
// themselves. The deciding node writes no record when a key expires, so a follower must not
// remove an expired key as soon as it can: the decider may have read its clock a moment earlier,
// and may still log a change of this key. So the decider logs a mark now and then. No transaction
// that locks its shards after the mark decides at an earlier T. Followers remove what has expired at
// the T of the last mark. What has expired since then stays in the store, but reads do not see it.

// MarkMilli is the time between two marks.
const MarkMilli = 1000

var mark = op.Op{Code: op.Mark}

// Mark appends a mark and returns its LSN. Call it between Begin and End, and lock nothing before.
func (tx *Tx) Mark() journal.LSN {
	if !tx.LockAll() {
		return tx.store.log.Last() // the next mark comes soon
	}
	tx.log.Lock()
	lsn := tx.append(&mark)
	tx.log.Unlock()
	tx.store.marked.Store(tx.log.LastT())
	tx.store.lastMarks.add(lsn)
	return lsn
}

// Tick appends an empty record. It ignores the gate, because it neither reads nor changes a key.
// Call it between Begin and End, and lock nothing before.
func (tx *Tx) Tick() {
	tx.follows = true
	tx.lockOne(&tx.store.shards[0])
	tx.log.Lock()
	tx.observe(tx.append(&tick))
	tx.log.Unlock()
}

// Marked notes the T of a mark that another node has logged. MarkedMilli returns the last one, 0 if
// there was none.
func (s *Store) Marked(tMilli int64) { s.marked.Store(max(s.marked.Load(), tMilli)) }
func (s *Store) MarkedMilli() int64  { return s.marked.Load() }

// markRun is the newest marks that have no other record between them.
type markRun struct {
	mu          sync.Mutex
	first, last journal.LSN // 0 if there is no mark
}

func (r *markRun) add(lsn journal.LSN) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.first == 0 || lsn != r.last+1 {
		r.first = lsn
	}
	r.last = lsn
}

// BeforeMarks returns the last record that is no mark, given the last of all records.
func (s *Store) BeforeMarks(last journal.LSN) journal.LSN {
	r := &s.lastMarks
	r.mu.Lock()
	defer r.mu.Unlock()
	if 0 < r.first && r.first <= last && last <= r.last {
		return r.first - 1
	}
	return last
}

// removalMilli returns the time up to which expired keys and fields of a slot may be removed.
func (tx *Tx) removalMilli(slot uint16) int64 {
	if o := tx.store.Ownership(); o != nil && o.Imports(slot) {
		return 0
	}
	return tx.decidedMilli()
}

// decidedMilli returns a time before which no later record of this group's log is decided.
func (tx *Tx) decidedMilli() int64 {
	if tx.Decides == nil || tx.Decides() {
		return tx.now
	}
	return tx.store.marked.Load()
}

// hides tells whether the entry at tx.at has expired, although expire has left it.
func (tx *Tx) hides(ks *keyspace) bool {
	if deadline := ks.deadlineOf(tx.at.e); deadline != 0 && deadline <= tx.now {
		return true
	}
	if !tx.keepsExpiredFields(ks) {
		return false
	}
	var hash Collection
	value := ks.valueIn(tx.at.e)
	hash.Open(ks.treesOf(value), Hash, value)
	hash.HideExpired(tx.now)
	return !hash.HasLive()
}

// keepsExpiredFields tells the same of some fields of that entry.
func (tx *Tx) keepsExpiredFields(ks *keyspace) bool {
	if flagsOf(tx.at.e)&flagFields != flagFields || tx.decidedMilli() == tx.now {
		return false
	}
	x := ks.parse(tx.at.e)
	first := x.fieldDeadline()
	return first != 0 && first <= tx.now
}

// notBeforeMark raises T of tx to that of the last mark. The shards are locked.
func (tx *Tx) notBeforeMark() {
	if t := tx.store.marked.Load(); t > tx.now {
		tx.now = t
	}
}

// Follow applies records that another node decided in one transaction, or in several. first is the
// LSN of the first one. Nobody sees a part of them. Before the shards are unlocked, it calls
// done. Call it between Begin and End, and lock nothing before.
func (tx *Tx) Follow(first journal.LSN, records []op.Op, done func()) error {
	tx.followed, tx.follows = tx.followed[:0], true
	all := false
	for i := range records {
		if o := &records[i]; o.Code.OfKey() {
			tx.followed = append(tx.followed, MakeKey(o.Key))
		} else {
			all = all || !o.Code.Silent()
		}
	}
	if all {
		tx.LockAll()
	} else if len(tx.followed) > 0 {
		tx.LockKeys(tx.followed)
	}
	keys := tx.followed
	for i := range records {
		o, lsn := &records[i], first+journal.LSN(i)
		var err error
		if o.Code.OfKey() {
			err = tx.store.applyToKey(tx.store.shardOf(keys[0].Slot), &keys[0], lsn, o)
			tx.reportFollowed(o, keys[0].Slot)
			keys = keys[1:]
		} else {
			before := tx.store.Ownership()
			if err = tx.store.applyToAll(lsn, o); err == nil && o.Code == op.Slots {
				tx.reportSlots(before)
			}
			tx.reportFollowedDatabases(o)
		}
		if err != nil {
			return err
		}
		if o.Code == op.Mark {
			tx.store.lastMarks.add(lsn)
		}
		tx.observe(lsn)
	}
	done()
	clear(tx.followed)
	return nil
}

// reportFollowed tells the listener what o did to its key. The name of the command is not known, so
// the event is the usual one for such a record.
func (tx *Tx) reportFollowed(o *op.Op, slot uint16) {
	if tx.heard(slot) {
		tx.op, tx.db, tx.event = *o, o.DB, 0
		tx.report(o.Key)
		tx.op = op.Op{}
	}
}

func (tx *Tx) reportTake(o *op.Op) {
	gone, came := EventRenameFrom, EventRenameTo
	if o.Raw {
		came = EventCopyTo
	} else if o.DB != o.DB2 {
		gone, came = EventMoveFrom, EventMoveTo
	}
	if tx.db = o.DB; !o.Raw && tx.heard(slot.Of(o.Key)) {
		tx.event = gone
		tx.report(o.Key)
	}
	if tx.db = o.DB2; tx.heard(slot.Of(o.Value)) {
		tx.event = came
		tx.report(o.Value)
	}
}

func (tx *Tx) reportFollowedDatabases(o *op.Op) {
	switch o.Code {
	case op.FlushDB:
		tx.addDatabase(o.DB)
	case op.Take:
		tx.reportTake(o)
	case op.SwapDB:
		tx.addDatabase(o.DB)
		tx.addDatabase(o.DB2)
	case op.FlushAll:
		for db := range tx.store.databases {
			tx.addDatabase(db)
		}
	}
}
