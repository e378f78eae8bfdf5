// Package shard stores the keys outside the Go heap. It does lookups, transactions,
// replay of log records, expiry, eviction and compaction. It does not know RESP.
//
// It promises:
//   - A write first gets its memory, then appends its record to the log, and then becomes
//     visible. All of this happens under the shard's lock (I1).
//   - Applying the same records gives the same keys. Apply uses no clock and no random
//     numbers (I2).
//   - No call returns a key whose deadline has passed. The log covers every expiry that
//     a client has seen.
//   - Tx.Observed covers everything that a transaction read, slot by slot (I5).
//   - No call takes long because there are many keys. The index grows and splits in
//     small steps, and a flush takes constant time.
//   - Clients cannot slow the store down (I12): they cannot choose keys whose hashes
//     collide, and every SCAN cursor is safe.
//   - Walk reads the store piece by piece while others write. Loader builds exactly one
//     state of the store from these pieces and the log records that follow them.
//
// It assumes that callers pass all keys that they will touch to LockKeys, and that
// Log.Next does not block for long. It never reads a clock. It frees nothing that a Tx
// may have lent before the end of that Tx. It keeps no data about single keys on the Go
// heap, but for eight bytes while a record waits to move to disk.
//
// Package arena allocates the memory. The files, from the bottom up: entry (one key)
// with packed (that of a record on disk), bucket and index (one slot), keyspace (one database in one shard), kept (what must not be
// lost), store, and tx
// (transactions) with read, write, scan, expire and evict. Snapshots use walk and load.
// compact and release give memory back to the system.
//
// Small collections are packed into one block, and large ones are counted B+trees.
package shard

import (
	"github.com/hapaxkv/hapax/internal/shard/coll"
	"github.com/hapaxkv/hapax/internal/shard/keyhash"
	"github.com/hapaxkv/hapax/internal/shard/slot"
	"github.com/hapaxkv/hapax/internal/snapshot/results"
	"github.com/hapaxkv/hapax/internal/wal/journal"
)

// Log is the write-ahead log, as far as transactions need it. *wal.Log implements it. If
// the log is switched off, Next returns nil: then nothing is encoded, and Done gets nil.
type Log interface {
	Lock()
	Unlock()
	Next(tMilli int64) []byte
	Done(buf []byte) journal.LSN
	Last() journal.LSN
	LastT() int64
}

// Type is the type of a value.
type Type = coll.Type

const (
	String    = coll.String
	List      = coll.List
	Set       = coll.Set
	SortedSet = coll.SortedSet
	Hash      = coll.Hash
	Stream    = coll.Stream
)

// Key is a key with its slot and hash, so that these are computed only once.
type Key struct {
	Bytes []byte
	Slot  uint16
	Hash  uint64
}

// MakeKey makes a Key that borrows b.
func MakeKey(b []byte) (k Key) {
	k.Set(b)
	return k
}

// Set is MakeKey in place, which fills a list of keys without copying them.
func (k *Key) Set(b []byte) { k.Bytes, k.Slot, k.Hash = b, slot.Of(b), keyhash.Of(b) }

// Value is a value that was read or that will be stored. Bytes that were read from a Tx
// are borrowed until Tx.End. They do not change, whatever the Tx does to the key (I4).
// The only exception is Splice.
//
// A collection is read without Bytes (see ReadCollection), and stored with its encoded
// elements.
type Value struct {
	Type          Type
	Raw           bool         // built by APPEND or SETRANGE, so that OBJECT ENCODING returns "raw"
	OnDisk        results.Kind // only from a scan or a walk: a record whose Bytes are missing, see ondisk.go
	DeadlineMilli int64        // absolute Unix milliseconds, 0 for none
	Bytes         []byte
}
