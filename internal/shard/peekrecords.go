package shard

import (
	"bytes"

	"github.com/hapaxkv/hapax/internal/snapshot/results"
)

// LeafEntries is the most that one leaf of the index has. A scan with a smaller count must hash each key.
const LeafEntries = maxBuckets * bucketCells

// peekedBytes of a record on disk count as one more entry, because the caller is going to read them.
const peekedBytes = 4 << 10

// PeekRecords is ScanRecords for the live records of one kind. It removes no expired key and logs nothing, so it may
// run away from the event loops. emit gets either the record, or its reference if it is on disk. References
// that were accepted before sinceMilli are skipped, and 0 skips none.
func (tx *Tx) PeekRecords(cursor uint64, count int, kind results.Kind, sinceMilli int64, emit func(key, value []byte, ref results.Ref)) uint64 {
	magic := magics[kind]
	w := scan{tx: tx, count: min(max(count, 1), maxScanRecords), sinceMilli: sinceMilli}
	w.wants = func(value []byte) bool { return bytes.HasPrefix(value, magic) }
	w.peek = func(ks *keyspace, c cell) {
		x := ks.parse(c.e)
		if x.deadline() <= tx.now {
			return
		}
		key := ks.keyIn(c.e, &tx.visitedKey)
		if ref, onDisk := x.ref(); onDisk {
			w.count -= int(ref.ValueBytes / peekedBytes)
			emit(key, nil, ref)
		} else {
			emit(key, x.value, results.Ref{})
		}
	}
	return w.run(cursor)
}
