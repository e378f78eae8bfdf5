package shard

import (
	"github.com/hapaxkv/hapax/internal/shard/arena"
	"github.com/hapaxkv/hapax/internal/snapshot/results"
)

// A value in a big block can be lent for longer than its Tx. A large reply is written to
// the socket directly from the value, without a copy. While the value is lent:
//
//   - It does not change (Splice copies it), does not move (compaction skips it) and is
//     not freed (I4). If its key is deleted, replaced, expired or evicted, the value
//     becomes an orphan: no entry refers to it, and the last Return frees it.
//   - Its chunk survives a flush of the database. The rest of the database does not.
//
// The number of loans is in the block's header, which the shard's lock protects. So
// lending and returning take a lock each. This is cheap compared with copying thousands
// of bytes.
//
// A record on disk is lent in the same way, from the memory into which it was fetched.

// Lender takes back a value that it lent, by the token that Lend returned. Return may be
// called from any goroutine that holds no Tx's lock, also after Store.Close.
type Lender interface{ Return(token uint64) }

// Loanable is the memory of a record that was fetched from the disk. Each Pin keeps it unchanged until one Return.
type Loanable interface {
	Lender
	Pin()
}

// Lend keeps the bytes of k's value unchanged until they are returned to the lender,
// whatever happens to the key. It returns a nil lender if the value is small or lent too
// often. Then the caller must copy the value before End. The caller has just read k in
// this Tx.
func (tx *Tx) Lend(k *Key) (lender Lender, token uint64) {
	if !tx.locate(k) || isCollection(flagsOf(tx.at.e)) {
		return nil, 0
	}
	ks := tx.ks
	if len(tx.Fetched) > 0 && holdsRecord(tx.at.e) {
		x := ks.parse(tx.at.e)
		if ref, onDisk := x.ref(); onDisk {
			return tx.Fetched.lend(ref), 0
		}
	}
	_, value := ks.bigHandles(tx.at.e)
	if value == 0 || !ks.big.Pin(value) {
		return nil, 0
	}
	return ks, uint64(value)
}

// lend returns nil for a record that the transaction has read by itself.
func (f Fetched) lend(ref results.Ref) Lender {
	memory := f[ref].Memory
	if memory == nil {
		return nil
	}
	memory.Pin()
	return memory
}

// Return implements Lender.
func (ks *keyspace) Return(token uint64) {
	ks.Lock()
	defer ks.Unlock()
	ks.big.Unpin(arena.Handle(token))
	if ks.gone && ks.trees.Viewed() {
		ks.countGone(ks.heldBytes())
	}
}

// Lent counts the values that replies still use.
type Lent struct {
	Loans       int64 // a value that is lent twice counts twice
	OrphanBytes int64 // memory of deleted values that replies still use
}

// Lent may be called from any goroutine.
func (s *Store) Lent() (l Lent) {
	for i := range s.shards {
		c := &s.shards[i].counters
		l.Loans += c.Loans.Load()
		l.OrphanBytes += c.OrphanBytes.Load()
	}
	return l
}
