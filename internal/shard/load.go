package shard

import (
	"fmt"
	"slices"
	"sort"
	"sync"

	"github.com/hapaxkv/hapax/internal/shard/keyhash"
	"github.com/hapaxkv/hapax/internal/shard/slot"
	"github.com/hapaxkv/hapax/internal/snapshot/results"
	"github.com/hapaxkv/hapax/internal/wal/journal"
	"github.com/hapaxkv/hapax/internal/wal/op"
)

// Loader fills an empty store from a snapshot. Call Insert for all entries, then Add for more
// elements of large collections, then Pieces, then Apply for all records of the snapshot in order, and at
// last Close. Call Taken before the record of its Take. Only the mover may use the store meanwhile.
//
// Each record is applied only where the snapshot does not contain its effect yet. A piece
// with LSN L contains the effect of all records up to L, and of no later ones. So a
// record about a key is applied if the L of the key's piece is smaller than the record's
// LSN. A flush is applied to all places with a smaller L. Since L never decreases from
// piece to piece, these are the places before one boundary. A swap is applied everywhere,
// because Walk uses the database numbers of its beginning. So is a record about a library.
//
// A Take is about two keys, in two pieces:
//
//	the piece of the first  that of the second
//	key contains the Take   key contains it     what Apply does
//	no                      no                  applies the record
//	no                      yes                 removes the first key, if it was moved
//	yes                     no                  gives the second key the collection from Taken
//	yes                     yes                 nothing
type Loader struct {
	// Checkpoint lets Insert accept references to result files.
	Checkpoint bool

	store   *Store
	secrets [4]uint64
	pieces  []Piece
	aside   *shard // has the collections of Taken, by the LSN of their Take
}

// LoadError means that the content of a snapshot is impossible. The snapshot is damaged
// although its checksums are right.
type LoadError struct{ Why string }

func (e *LoadError) Error() string { return "the snapshot cannot be loaded: " + e.Why }

// NewLoader returns a loader for a snapshot that was made with these secrets.
func (s *Store) NewLoader(secrets [4]uint64) *Loader {
	return &Loader{store: s, secrets: secrets}
}

// loadedKeys has the buffers of Insert. A pool within Loader would keep the whole store in memory
// for two garbage collections after it was closed.
var loadedKeys = sync.Pool{New: func() any { return new([]Key) }}

// Insert adds entries, which are op.Puts. Several goroutines may call it. A duplicate key
// is a LoadError, and a database number that is too large is an ApplyError.
func (l *Loader) Insert(entries []op.Op) error {
	held := loadedKeys.Get().(*[]Key)
	defer loadedKeys.Put(held)
	keys := slices.Grow((*held)[:0], len(entries))[:len(entries)]
	for i := range entries {
		keys[i].Set(entries[i].Key)
	}
	*held = keys
	err := l.insert(entries, keys)
	clear(keys)
	return err
}

// insert locks a shard once for consecutive entries of this shard, and makes room once
// for consecutive entries of one slot and database.
func (l *Loader) insert(entries []op.Op, keys []Key) error {
	for at := 0; at < len(entries); {
		sh := l.store.shardOf(keys[at].Slot)
		sh.mu.Lock()
		for at < len(entries) && l.store.shardOf(keys[at].Slot) == sh {
			n := 1
			for at+n < len(entries) && keys[at+n].Slot == keys[at].Slot && entries[at+n].DB == entries[at].DB {
				n++
			}
			if err := l.insertRun(sh, entries[at:at+n], keys[at:at+n]); err != nil {
				sh.mu.Unlock()
				return err
			}
			at += n
		}
		sh.mu.Unlock()
	}
	return nil
}

// insertRun adds entries of one slot and database.
func (l *Loader) insertRun(sh *shard, entries []op.Op, keys []Key) error {
	if db := entries[0].DB; db >= l.store.databases {
		return &ApplyError{0, entries[0].Code, l.store.tooFew(db)}
	}
	ks := l.store.keyspace(sh, entries[0].DB)
	rec := ks.rec(keys[0].Slot)
	l.presize(ks, rec, keys)
	var refs loadedRefs
	var err error
	for i := 0; i < len(keys) && err == nil; i++ {
		if l.Checkpoint && entries[i].Type == results.EntryType {
			l.store.noteOnDisk()
			err = ks.loadRef(&keys[i], rec, &entries[i], &refs)
		} else {
			err = ks.load(&keys[i], rec, &entries[i])
		}
	}
	ks.countLoaded(keys[0].Slot, &refs)
	if rec.keys == 0 {
		ks.shrinkIndex(rec, 0) // an empty slot keeps no segment
	}
	return err
}

// load adds one entry of a snapshot.
func (ks *keyspace) load(k *Key, rec *slotRec, o *op.Op) error {
	if o.Code != op.Put {
		return &LoadError{fmt.Sprintf("an entry has opcode %d", o.Code)}
	}
	var c cell
	if rec.word != 0 && ks.find(ks.leaf(rec.word, position(k.Hash)), k, &c) != nil {
		return &LoadError{fmt.Sprintf("key %.64q appears twice", k.Bytes)}
	}
	why, err := ks.applyPut(k, rec, o, &c, false)
	if why != "" {
		return &LoadError{why}
	}
	return err
}

// Add adds elements to a collection that was inserted. o is an op.Add. Several goroutines may
// call it. If there is no such collection, it returns a LoadError.
func (l *Loader) Add(o *op.Op) error {
	if o.DB >= l.store.databases {
		return &ApplyError{0, o.Code, l.store.tooFew(o.DB)}
	}
	k := MakeKey(o.Key)
	sh := l.store.shardOf(k.Slot)
	sh.mu.Lock()
	defer sh.mu.Unlock()
	ks := l.store.keyspace(sh, o.DB)
	why, err := ks.apply(&k, ks.rec(k.Slot), o)
	if why != "" {
		return &LoadError{fmt.Sprintf("elements of key %.64q: %s", o.Key, why)}
	}
	return err
}

// Pieces sets the pieces of the snapshot, and frees what the entries do not need. Call it after Insert and Add.
func (l *Loader) Pieces(p []Piece) error {
	at, lsn := Place(0), journal.LSN(0)
	for i := range p {
		if p[i].End <= at || p[i].End > PlaceEnd || p[i].LSN < lsn {
			return &LoadError{fmt.Sprintf("piece %d ends at %x with LSN %d, but the piece before it ends at %x with LSN %d", i, uint64(p[i].End), p[i].LSN, uint64(at), lsn)}
		}
		at, lsn = p[i].End, p[i].LSN
	}
	if at != PlaceEnd {
		return &LoadError{fmt.Sprintf("its last piece ends at %x, which is not the end of the keys", uint64(at))}
	}
	l.pieces = append([]Piece(nil), p...)
	for i := range l.store.shards {
		if err := l.store.shards[i].trimLoaded(); err != nil {
			return err
		}
	}
	return nil
}

// trimLoaded corrects the guesses that the load had to make before it knew all keys.
func (sh *shard) trimLoaded() error {
	sh.mu.Lock()
	defer sh.mu.Unlock()
	for db := range sh.dbs {
		if ks := sh.dbs[db].ks.Load(); ks != nil {
			ks.trimIndexes()
			if err := ks.renumberPrefixes(); err != nil {
				return err
			}
		}
	}
	return nil
}

// Apply applies one record of the snapshot (I2).
func (l *Loader) Apply(lsn journal.LSN, o *op.Op) error {
	switch {
	case len(l.pieces) == 0:
		return &LoadError{"a record comes before the pieces"}
	case o.Code.OfKey():
		if l.contains(o.Key, lsn) {
			return nil
		}
	case o.Code == op.Take:
		return l.take(lsn, o)
	case o.Code == op.FlushDB, o.Code == op.FlushAll:
		if o.DB >= l.store.databases {
			break // Store.Apply returns the error
		}
		l.flush(lsn, o)
		return nil
	}
	return l.store.Apply(lsn, o)
}

// contains tells whether the piece of key contains the effect of record lsn.
func (l *Loader) contains(key []byte, lsn journal.LSN) bool {
	return Contains(l.pieces, &l.secrets, key, lsn)
}

// Contains tells the same for all pieces of a snapshot that was made with these secrets.
func Contains(pieces []Piece, secrets *[4]uint64, key []byte, lsn journal.LSN) bool {
	at := PlaceOf(key, secrets)
	return pieces[sort.Search(len(pieces), func(i int) bool { return pieces[i].End > at })].LSN >= lsn
}

// flush empties o's databases up to the first place whose piece already contains the
// flush.
func (l *Loader) flush(lsn journal.LSN, o *op.Op) {
	boundary := Place(0)
	for i := range l.pieces {
		if l.pieces[i].LSN >= lsn {
			break
		}
		boundary = l.pieces[i].End
	}
	for i := range l.store.shards {
		sh := &l.store.shards[i]
		sh.mu.Lock()
		if placeAt(sh.first+sh.slots, 0) <= boundary {
			sh.apply(lsn, o)
			sh.mu.Unlock()
			continue
		}
		for db := range sh.dbs {
			if ks := sh.dbs[db].ks.Load(); ks != nil && (o.Code == op.FlushAll || db == o.DB) {
				l.flushBefore(sh, ks, boundary, lsn)
			}
		}
		sh.mu.Unlock()
	}
}

// flushBefore removes the entries of ks before boundary, which is in sh or before it.
func (l *Loader) flushBefore(sh *shard, ks *keyspace, boundary Place, lsn journal.LSN) {
	last := int(boundary >> 32)
	for slot := sh.first; slot < min(last, sh.first+sh.slots); {
		i := slot - sh.first
		if i%groupSlots == 0 && ks.groups[i/groupSlots].keys == 0 {
			slot += groupSlots
			continue
		}
		ks.removeIf(uint16(slot), lsn, func([]byte) bool { return true })
		slot++
	}
	if last >= sh.first && last < sh.first+sh.slots {
		ks.removeIf(uint16(last), lsn, func(key []byte) bool { return PlaceOf(key, &l.secrets) < boundary })
	}
}

// removeIf removes the entries of a slot for which gone returns true.
func (ks *keyspace) removeIf(slot uint16, lsn journal.LSN, gone func(key []byte) bool) {
	rec := ks.rec(slot)
	if rec.word == 0 {
		return
	}
	for _, r := range slices.Collect(ks.entriesOf(rec.word)) {
		e := ks.arena.At(r)
		key := ks.keyOf(e)
		if !gone(key) {
			continue
		}
		k := Key{key, slot, ks.hashOf(e)}
		var c cell
		ks.find(ks.leaf(rec.word, position(k.Hash)), &k, &c)
		ks.remove(slot, &c)
		ks.shrinkIndex(rec, position(k.Hash))
		ks.freeEntry(r)
	}
	ks.stamp(rec, lsn)
}

// Reset empties the store, so that another snapshot can be tried.
func (s *Store) Reset() {
	for i := range s.shards {
		sh := &s.shards[i]
		sh.mu.Lock()
		sh.fence, sh.queue.keys = 0, nil
		sh.queue.valueBytes.Store(0)
		for db := range sh.dbs {
			sh.flush(db)
			sh.dbs[db].lsn, sh.dbs[db].id = 0, db
		}
		sh.mu.Unlock()
	}
	s.Exclusive(func() {
		s.libraries.apply(0, &op.Op{Code: op.Library})
		s.setOwnership(nil)
	})
	for s.pool.Step() {
	}
	s.peak.Store(0)
	s.lastMarks.add(0) // other records may get the same LSNs
	s.marked.Store(0)
}

// PlaceOf returns key's place with these secrets.
func PlaceOf(key []byte, secrets *[4]uint64) Place {
	return placeAt(int(slot.Of(key)), uint64(position(keyhash.With(secrets, key))))
}
