package snapshot

import (
	"encoding/binary"
	"fmt"
	"math"
	"slices"

	"github.com/hapaxkv/hapax/internal/wal/op"
)

// The record of a pending IDEM operation has no room for the time when it began. So a piece with
// such records starts with one more entry, which lists their times. That entry has the form of a
// key that expired in 1970, so it needs neither a kind of block nor a flag of its own.

const agesDeadlineMilli = 1

// agesKey returns the key of the list in the piece that begins at this place. With the salt, it
// differs from all keys of the store, even from lists that an older release has loaded and saved again.
func agesKey(salt, place uint64) []byte {
	return fmt.Appendf(nil, "hapax-ages:%016x:%012x", salt, place)
}

// ageList collects the times of the current piece.
type ageList struct {
	bytes   []byte // for each time: the number of entries without one before it, then the time
	skipped uint64 // entries since the last time
	pieceAt int    // where the piece begins in the writer's buffer
}

func (l *ageList) add(tMilli int64) {
	if tMilli <= 0 {
		l.skipped++
		return
	}
	l.bytes = binary.AppendUvarint(binary.AppendUvarint(l.bytes, l.skipped), uint64(tMilli))
	l.skipped = 0
}

// insertAges puts the list in front of the current piece, so that a reader has each time before its entry.
func (w *Writer) insertAges() {
	l := &w.ages
	if len(l.bytes) > 0 {
		list := op.Op{Code: op.Put, DeadlineMilli: agesDeadlineMilli, Key: agesKey(w.salt, w.last.End), Value: l.bytes}
		w.buf = slices.Insert(w.buf, l.pieceAt, appendEntry(nil, &list)...)
		w.block.items++
		w.ageLists++
	}
	l.bytes, l.skipped = l.bytes[:0], 0
}

// ageReader gives the entries of a piece their times.
type ageReader struct {
	rest   []byte
	skip   uint64 // entries before the one that gets tMilli
	tMilli int64  // 0 after the last time
}

// isAges tells whether o, the first entry of a piece, is its list of times.
func (d *pieceDecoder) isAges(o *op.Op) bool {
	return o.DeadlineMilli == agesDeadlineMilli && o.DB == 0 && o.Type == 0 && !o.Raw && len(o.Value) > 0 &&
		slices.Equal(o.Key, agesKey(d.salt, d.last.End))
}

// advance reads the next time.
func (r *ageReader) advance() error {
	if r.tMilli = 0; len(r.rest) == 0 {
		return nil
	}
	skip, n := uvarint(r.rest)
	t, m := uvarint(r.rest[n:])
	if n == 0 || m == 0 || t == 0 || t > math.MaxInt64 {
		return damaged(0, "the list of times of a piece is malformed")
	}
	r.rest, r.skip, r.tMilli = r.rest[n+m:], skip, int64(t)
	return nil
}

// date gives o its time, if it has one.
func (r *ageReader) date(o *op.Op) error {
	switch {
	case r.tMilli == 0:
		return nil
	case r.skip > 0:
		r.skip--
		return nil
	}
	o.TMilli = r.tMilli
	return r.advance()
}
