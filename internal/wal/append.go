package wal

import (
	"encoding/binary"

	"github.com/hapaxkv/hapax/internal/wal/journal"
)

// keepBufferBytes is the largest frame buffer that is kept for the next frame. A round of
// pipelined requests needs less, and so does one result of 4 MiB. After a batch of large
// values the memory is released.
const keepBufferBytes = 8 << 20

// Batch is a run of records in the form that a frame has them, after space for a header. The log
// fills one batch while it writes another. A log that is shared by several servers sends
// batches instead.
type Batch struct {
	buf     []byte
	records uint32
	firstT  int64
	lastT   int64
	nextT   int64       // T of the record between Next and Done
	last    journal.LSN // last record; set by take
}

// Next begins a record at T and returns the buffer to which the caller appends the payload. T
// must not be earlier than that of the record before.
func (b *Batch) Next(tMilli int64) []byte {
	b.nextT = tMilli
	if b.records == 0 {
		b.firstT, b.lastT = b.nextT, b.nextT
	}
	buf := append(b.buf, 0, 0, 0, 0)
	return binary.AppendUvarint(buf, uint64(b.nextT-b.lastT))
}

// Done ends the record. buf is the grown buffer of Next. It returns the size of the record.
func (b *Batch) Done(buf []byte) (sizeBytes int) {
	size := len(buf) - len(b.buf) - recordHeaderBytes
	if size < 1 {
		panic("wal: Done without the buffer of Next")
	}
	binary.LittleEndian.PutUint32(buf[len(b.buf):], uint32(size))
	b.buf = buf
	b.records++
	b.lastT = b.nextT
	return size
}

// Reset empties b. It uses buf from now on, unless that is too small or too large.
func (b *Batch) Reset(buf []byte) {
	if cap(buf) < frameHeaderBytes || cap(buf) > keepBufferBytes {
		buf = make([]byte, frameHeaderBytes, 4096)
	}
	*b = Batch{buf: buf[:frameHeaderBytes]}
}

// Lock begins a group of records that go into one frame. Hold it briefly: commits and all
// other appenders wait for Unlock.
func (l *Log) Lock() { l.mu.Lock() }

// Unlock ends the group.
func (l *Log) Unlock() { l.mu.Unlock() }

// Next begins a record and returns the buffer to which the caller appends the payload.
// The caller holds Lock, and passes the grown buffer to Done. Without Done the record is
// not appended.
func (l *Log) Next(tMilli int64) []byte {
	if l.failed.Load() != nil {
		// A failed log writes nothing any more. Drop the records, so that they do not
		// pile up.
		l.open.Reset(l.open.buf)
	}
	// Each loop reads the clock itself, so T may arrive slightly out of order. In the log
	// it never decreases (I10).
	return l.open.Next(max(tMilli, l.lastT.Load()))
}

// Done ends the record and returns its LSN.
func (l *Log) Done(buf []byte) journal.LSN {
	if l.open.Done(buf) > MaxRecordBytes {
		// The protocol's limits prevent this. If it happened anyway, the length would
		// overflow and damage the log, so the log fails instead.
		l.failed.CompareAndSwap(nil, &failure{errRecordTooLarge})
		l.wakeNotifier()
	}
	l.lastT.Store(l.open.lastT)
	return journal.LSN(l.last.Add(1))
}

// take returns the open batch to the leader and begins a new one.
func (l *Log) take() Batch {
	l.mu.Lock()
	defer l.mu.Unlock()
	b := l.open
	b.last = l.Last()
	if b.records > 0 {
		l.stats.inFlightBytes.Store(int64(len(b.buf)))
		l.open.Reset(l.w.spare)
		l.w.spare = nil
	}
	return b
}
