package shard

import (
	"math/bits"

	"github.com/hapaxkv/hapax/internal/shard/arena"
	"github.com/hapaxkv/hapax/internal/shard/keyhash"
	"github.com/hapaxkv/hapax/internal/shard/keypack"
	"github.com/hapaxkv/hapax/internal/wal/journal"
	"github.com/hapaxkv/hapax/internal/wal/op"
)

// Tx is a transaction of one or more commands: Begin, one Lock call, reads and writes,
// End. Between two commands comes Next.
//
// Later reads of the same Tx see a write at once. Others see it when End has appended the
// records of all writes and has unlocked the shards (I1). Recovery sees all writes of a
// Tx or none. A command checks everything before its first write, because there is no
// rollback, except within PutAll.
//
// Each loop uses one Tx again and again. It is not safe for concurrent use. GET, SET of
// an existing key, and IDEM calls that only read allocate nothing on the Go heap.
type Tx struct {
	// Counters since the owner last reset them. Hits and Misses count results of Get,
	// Expired counts expired keys that were removed, and Writes counts records.
	Hits, Misses, Expired, Writes int64
	ExpiredFields                 int64 // of hashes

	Owner any // for the listener: who uses this Tx

	// Decides returns false on a node that follows another one, see follow.go. It may be nil.
	Decides func() bool

	// Barred is set if a suspended transaction has kept this one from a shard. Then the call that
	// wanted to lock it has done nothing. Begin resets it.
	Barred bool

	// Fetched has records on disk that the owner has read for this transaction. It may be nil.
	Fetched Fetched

	store    *Store
	log      Log
	now      int64
	db       int
	observed journal.LSN
	noTouch  bool
	follows  bool // it applies records that another node decided, and does not look at the gate
	lfu      bool
	clock    uint32 // access clock for now
	random   uint64
	witness  *Witness // or nil

	one    *shard    // the locked shard, if it is only one
	locked [4]uint64 // otherwise one bit for each locked shard
	all    bool      // LockAll

	// The result of locate.
	ks  *keyspace
	rec *slotRec
	at  cell

	records
	elements       op.Elements // the buffer of Elements
	changes        []Change    // for the store's listener
	changeBytes    int64       // about their memory
	event          Event       // set by Event
	earlierChanges int         // how many changes are of earlier commands
	earlierDepend  int         // the same for depend
	replaced       arena.Ref   // by the last Put of a key that existed
	followed       []Key       // the buffer of Follow
	unwalked       []missed    // collections that a walk would miss
	discarded      []discarded // entries to free after the command
	flushed        []*keyspace // keyspaces to free after the command

	visitedKey keypack.Buffer // for the one key that a scan or a sample looks at
}

// discarded is an entry that was removed from the index, while the command may still
// borrow its bytes.
type discarded struct {
	ks *keyspace
	r  arena.Ref
}

// discardedKeep is the capacity of Tx.discarded that stays allocated between commands.
const discardedKeep = 1024

// NewTx returns a new Tx for s.
func (s *Store) NewTx() *Tx {
	seed := s.seeds.Add(1)
	return &Tx{store: s, discarded: make([]discarded, 0, 16), random: keyhash.Scramble(&seed)}
}

// Begin resets tx for one command at time T on database db.
func (tx *Tx) Begin(nowMilli int64, db int) {
	s := tx.store
	tx.log, tx.now, tx.db, tx.observed = s.log, nowMilli, db, 0
	tx.noTouch, tx.Barred, tx.follows = false, false, false
	tx.event, tx.earlierDepend = 0, 0
	tx.note.Code, tx.witness = 0, nil
	tx.lfu = isLFU(EvictionPolicy(s.policy.Load()))
	if s.started.Load() == 0 {
		s.started.CompareAndSwap(0, nowMilli)
	}
	if tx.lfu {
		tx.clock = lfuClock(nowMilli, lfuFirst)
	} else {
		tx.clock = lruClock(nowMilli)
	}
}

// LockKeys locks the shards of keys in ascending order (I6). It returns false, and locks nothing, if
// a suspended transaction has them.
func (tx *Tx) LockKeys(keys []Key) bool {
	if len(keys) == 1 {
		return tx.lockOne(tx.store.shardOf(keys[0].Slot))
	}
	return tx.lockMany(0, keys)
}

// lockMany locks the shards of keys, and shard n for each bit n that is set in also.
func (tx *Tx) lockMany(also uint64, keys []Key) bool {
	if tx.barred() {
		return false
	}
	tx.locked[0] = also
	for i := range keys {
		n := int(keys[i].Slot) >> tx.store.shift
		tx.locked[n/64] |= 1 << (n % 64)
	}
	tx.eachLocked(func(sh *shard) { sh.mu.Lock() })
	return tx.enter()
}

// LockAll is LockKeys for all shards.
func (tx *Tx) LockAll() bool {
	if tx.barred() {
		return false
	}
	tx.lockFrom(0)
	return tx.enter()
}

// lockFrom locks the shards from number first on. tx must hold all lower ones.
func (tx *Tx) lockFrom(first int) {
	tx.all = true
	for i := first; i < len(tx.store.shards); i++ {
		tx.locked[i/64] |= 1 << (i % 64)
		tx.store.shards[i].mu.Lock()
	}
}

func (tx *Tx) eachLocked(f func(sh *shard)) {
	for i, m := range &tx.locked {
		for ; m != 0; m &= m - 1 {
			f(&tx.store.shards[i*64+bits.TrailingZeros64(m)])
		}
	}
}

// Next ends one command of a Tx before another one begins. What the command borrowed from
// the store is no longer valid, and what it replaced is freed.
func (tx *Tx) Next() {
	if tx.op.Code != 0 {
		tx.encode()
	}
	tx.note.Code, tx.witness = 0, nil
	tx.event, tx.earlierChanges, tx.earlierDepend = 0, len(tx.changes), len(tx.depend)
	tx.free()
}

// CommandWrote returns true if the present command has written.
func (tx *Tx) CommandWrote() bool { return len(tx.depend) > tx.earlierDepend }

// End appends the records, frees what was replaced, and unlocks the shards.
func (tx *Tx) End() {
	tx.finish()
	if tx.all && tx.store.gate.Load() == tx {
		tx.store.gate.Store(nil)
	}
	tx.unlock()
}

func (tx *Tx) unlock() {
	if tx.one != nil {
		tx.one.mu.Unlock()
		tx.one = nil
		return
	}
	tx.eachLocked(func(sh *shard) { sh.mu.Unlock() })
	tx.locked, tx.all = [4]uint64{}, false
}

// finish does everything that End does before it unlocks.
func (tx *Tx) finish() {
	if len(tx.depend) > 0 {
		tx.appendAll()
	}
	if len(tx.changes) > 0 {
		tx.notify()
	}
	if len(tx.discarded) > 0 || len(tx.flushed) > 0 {
		tx.free()
	}
}

// lockOne and unlockOne are for calls that take the locks themselves.
func (tx *Tx) lockOne(sh *shard) bool {
	if tx.barred() {
		return false
	}
	tx.one = sh
	sh.mu.Lock()
	return tx.enter()
}

func (tx *Tx) unlockOne() {
	tx.finish()
	tx.one.mu.Unlock()
	tx.one = nil
}

// free frees the replaced entries and keyspaces, which nothing can borrow any more. The
// shards are still locked.
func (tx *Tx) free() {
	for _, l := range tx.discarded {
		l.ks.freeEntry(l.r)
	}
	clear(tx.discarded)
	tx.discarded = tx.discarded[:0]
	if cap(tx.discarded) > discardedKeep {
		tx.discarded = make([]discarded, 0, 16)
	}
	for _, ks := range tx.flushed {
		ks.abandon()
	}
	clear(tx.flushed)
	tx.flushed = tx.flushed[:0]
}

// Observed returns the greatest LSN that this Tx depends on. This includes the last LSN
// of each slot that it read or wrote, that of commands on whole databases, and its own
// records (I5). It is valid from End to the next Begin.
func (tx *Tx) Observed() journal.LSN { return tx.observed }

func (tx *Tx) observe(lsn journal.LSN) { tx.observed = max(tx.observed, lsn) }

// NowMilli returns the T that was passed to Begin.
func (tx *Tx) NowMilli() int64 { return tx.now }

// Select selects the database for the following calls, and DB returns it.
func (tx *Tx) Select(db int) { tx.db = db }
func (tx *Tx) DB() int       { return tx.db }

// NoTouch sets whether this Tx leaves access clocks unchanged (CLIENT NO-TOUCH), both for
// reads and for writes.
func (tx *Tx) NoTouch(on bool) { tx.noTouch = on }

// Annotate adds a Note before the next record of this Tx, in the same frame. The Note
// tells what the record means and who wrote it (I13). user and peer are cut to the
// maximum length of a Note.
func (tx *Tx) Annotate(a op.Action, user, peer string) {
	if tx.op.Code != 0 {
		tx.encode()
	}
	n := &tx.note
	n.Code, n.Action, n.Command = op.Note, a, ""
	n.Key = append(n.Key[:0], user[:min(len(user), op.MaxNoteBytes)]...)
	n.Value = append(n.Value[:0], peer[:min(len(peer), op.MaxNoteBytes)]...)
}

// discard frees r when the command is over.
func (tx *Tx) discard(ks *keyspace, r arena.Ref) {
	tx.discarded = append(tx.discarded, discarded{ks, r})
}
