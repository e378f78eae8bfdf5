package shard

import (
	"encoding/binary"
	"slices"

	"github.com/hapaxkv/hapax/internal/wal/journal"
	"github.com/hapaxkv/hapax/internal/wal/op"
)

// records are the log records of a transaction that are not in the log yet.
//
// Most transactions write one record. It is kept as an op that borrows from the request
// and the store, and is encoded once, directly into the log's buffer. Only if another
// record follows is it encoded here first, because the next write may free or change what
// it borrows.
type records struct {
	op      op.Op          // the newest record, if its code is set
	note    op.Op          // written before op, if its code is set
	earlier []byte         // earlier records, encoded. Each follows its length in 4 bytes
	depend  []*journal.LSN // set to the LSN of the last record when that is appended

	expectedBytes int // see Expect
}

// keptEarlierBytes and keptDepend limit the memory that a Tx keeps after a large
// transaction.
const (
	keptEarlierBytes = 64 << 10
	keptDepend       = 1 << 10
)

// tick records that T has passed a deadline.
var tick = op.Op{Code: op.Tick}

// record begins a new record, which the caller fills in. End appends it. Until then it
// may borrow from the store.
func (tx *Tx) record(code op.Code) *op.Op {
	if tx.op.Code != 0 {
		tx.encode()
	}
	tx.op.Code, tx.op.DB = code, tx.db
	tx.Writes++
	return &tx.op
}

// encode encodes the newest record and its note, and adds them to the earlier ones.
func (tx *Tx) encode() {
	if len(tx.earlier) > keptEarlierBytes && cap(tx.earlier) < tx.expectedBytes {
		tx.earlier = slices.Grow(tx.earlier, tx.expectedBytes-len(tx.earlier))
	}
	if tx.note.Code != 0 {
		tx.earlier = appendRecord(tx.earlier, &tx.note)
		tx.note.Code = 0
	}
	tx.earlier = appendRecord(tx.earlier, &tx.op)
	tx.op = op.Op{}
}

// Expect says how many bytes the next transactions are likely to write, if they write much. Their records then get one
// buffer of that size. While a buffer doubles, a script that writes 25 MB holds 44 MB.
func (tx *Tx) Expect(sizeBytes int) { tx.expectedBytes = sizeBytes }

// GatheredBytes returns how many bytes the earlier commands of this Tx will append.
func (tx *Tx) GatheredBytes() int64 { return int64(len(tx.earlier)) }

func appendRecord(b []byte, o *op.Op) []byte {
	at := len(b)
	if at > keptEarlierBytes && cap(b)-at < len(o.Value) {
		// append grows a large slice by a quarter, so a script that wrote 25 MB allocated 125 MB.
		b = append(make([]byte, 0, 2*at+len(o.Value)), b...)
	}
	b = op.Append(append(b, 0, 0, 0, 0), o)
	binary.LittleEndian.PutUint32(b[at:], uint32(len(b)-at-4))
	return b
}

// appendAll appends all records to the log in one frame, so that recovery sees all of them
// or none. The shards that they changed are still locked (I1).
func (tx *Tx) appendAll() {
	if e := tx.store.export.Load(); e != nil {
		e.tap(tx)
	}
	tx.log.Lock()
	for rest := tx.earlier; len(rest) > 0; {
		n := 4 + int(binary.LittleEndian.Uint32(rest))
		buf := tx.log.Next(tx.now)
		if buf != nil {
			// One growth for all records. Growing for each took half a second for a script that writes 47 MB.
			buf = append(slices.Grow(buf, len(rest)), rest[4:n]...)
		}
		tx.observed = tx.log.Done(buf)
		rest = rest[n:]
	}
	if len(tx.unwalked) > 0 {
		tx.informWalk()
	}
	if tx.op.Code != 0 {
		if tx.note.Code != 0 {
			tx.append(&tx.note)
			tx.note.Code = 0
		}
		tx.observed = tx.append(&tx.op)
		tx.op = op.Op{}
	}
	tx.log.Unlock()
	for _, lsn := range tx.depend {
		*lsn = tx.observed
	}
	clear(tx.depend)
	tx.earlier, tx.depend = tx.earlier[:0], tx.depend[:0]
	if cap(tx.earlier) > keptEarlierBytes {
		tx.earlier = nil
	}
	if cap(tx.depend) > keptDepend {
		tx.depend = nil
	}
}

// append appends one record. The log is locked.
func (tx *Tx) append(o *op.Op) journal.LSN {
	buf := tx.log.Next(tx.now)
	if buf != nil {
		buf = op.Append(buf, o)
	}
	return tx.log.Done(buf)
}

// changed notes that the newest record is about k. From now on the key's slot depends
// on this record (I5).
func (tx *Tx) changed(ks *keyspace, rec *slotRec, k *Key) {
	tx.depend = append(tx.depend, &rec.lsn, &ks.last)
	if tx.heard(k.Slot) {
		tx.report(k.Bytes)
	}
}

// changedAll notes that the newest record is about a whole database.
func (tx *Tx) changedAll(d *database) { tx.depend = append(tx.depend, &d.lsn) }
