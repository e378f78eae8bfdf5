package snapshot

import (
	"errors"
	"fmt"
	"math"
	"slices"

	"github.com/hapaxkv/hapax/internal/base/vfs"
	"github.com/hapaxkv/hapax/internal/snapshot/results"
	"github.com/hapaxkv/hapax/internal/wal/journal"
	"github.com/hapaxkv/hapax/internal/wal/op"
)

const (
	// blockBytes is the size after which a block ends. The current piece or record is
	// still completed.
	blockBytes = 1 << 20
	// syncBytes is how much is written between syncs. It is small, so that the last sync
	// is short and the syncs of the log do not wait long.
	syncBytes = 8 << 20
	// spareBytes is kept free in the buffer for the next piece, so that memory is
	// allocated outside of the shard's lock.
	spareBytes = 128 << 10
	// keepBytes is the largest buffer that is kept. A huge value may need a larger one
	// for a while.
	keepBytes = 4 << 20
)

// Writer writes one snapshot to a file, from beginning to end. It is for one goroutine,
// and keeps one block of each of three kinds in memory. After an error, every call returns that
// error.
type Writer struct {
	file   vfs.File
	header Header
	salt   uint64

	blockBytes int // like the constants; tests use smaller values
	syncBytes  int64

	unwritten           // the current block of pieces or of records
	elements  unwritten // the current block of elements; written after the block of pieces
	taken     unwritten // the current block of a taken collection
	index     []byte    // headers of the blocks written so far
	open      bool      // entries were added since the last EndPiece

	ages     ageList // of the current piece
	ageLists int64   // written so far. They count as entries in the file, but are no keys

	elementBlocks int // written so far
	libraries     int // written so far
	hasSlots      bool
	takenLSN      journal.LSN // of the last taken collection
	takenItems    uint64      // of this collection so far

	files []results.Info // of a checkpoint

	at       int64 // offset of the next block; 0 before the first
	unsynced int64
	last     Piece       // the last piece that ended
	lsn      journal.LSN // of the last record
	t        int64       // of the last record
	end      footer
	err      error
}

// unwritten is a block that is not complete yet.
type unwritten struct {
	buf   []byte // room for the header, then payload
	block blockHeader
}

// NewWriter begins a snapshot in f, which must be empty. It writes nothing yet.
func NewWriter(f vfs.File, h Header) *Writer {
	w := &Writer{file: f, header: h, salt: saltOf(h.encode()), blockBytes: blockBytes, syncBytes: syncBytes}
	w.buf = make([]byte, blockHeaderBytes, spareBytes)
	w.elements.buf = make([]byte, blockHeaderBytes)
	return w
}

// Entry adds an entry, which is an op.Put, to the current piece. It is called under a
// shard's lock, so it only copies to memory. The reader returns o.TMilli too, see ages.go.
func (w *Writer) Entry(o *op.Op) {
	switch {
	case w.err != nil:
		return
	case o.Code != op.Put:
		w.err = fmt.Errorf("snapshot: an entry has opcode %d", o.Code)
		return
	case o.Type == results.EntryType && !w.header.Checkpoint:
		w.err = errors.New("snapshot: an entry refers to a result file") // (I15)
		return
	case w.block.items >= math.MaxUint32-1: // one may be the list of times
		w.err = errors.New("snapshot: a piece has more entries than a block can count")
		return
	}
	if !w.open {
		w.ages.pieceAt = len(w.buf)
	}
	w.ages.add(o.TMilli)
	w.buf = appendEntry(w.buf, o)
	w.block.items++
	w.end.keys++
	w.open = true
}

// EndPiece ends the current piece, and writes the block if it is large enough. Pieces
// come in ascending order, and their LSNs never decrease. Do not call it under a lock.
func (w *Writer) EndPiece(p Piece) error {
	switch {
	case w.err != nil:
		return w.err
	case w.end.records > 0:
		return w.fail("a piece comes after the records")
	case p.End <= w.last.End || p.End > PlaceEnd:
		return w.fail("a piece ends at %#x, after one that ends at %#x", p.End, w.last.End)
	case p.LSN < w.last.LSN:
		return w.fail("a piece of record %d comes after one of record %d", p.LSN, w.last.LSN)
	}
	if w.end.pieces == 0 {
		w.end.firstLSN = p.LSN
	}
	if w.block.kind == 0 {
		w.block.kind, w.block.begin, w.block.base = kindPieces, w.last.End, uint64(p.LSN)
	}
	w.insertAges()
	w.buf = appendPieceEnd(w.buf, p)
	w.end.pieces++
	w.last, w.open = p, false
	if len(w.buf) >= blockHeaderBytes+w.blockBytes {
		w.writeBlock(&w.unwritten)
	}
	w.spare(&w.unwritten)
	return w.err
}

// Elements adds elements to a collection whose entry is in a piece that has ended. o is an
// op.Add. Pass all elements of one key before those of the next.
func (w *Writer) Elements(o *op.Op) error {
	switch {
	case w.err != nil:
		return w.err
	case o.Code != op.Add:
		return w.fail("elements have opcode %d", o.Code)
	case w.open || w.end.pieces == 0 || w.end.records > 0 || w.libraries > 0:
		return w.fail("elements do not come after a piece")
	}
	e := &w.elements
	if e.block.kind == 0 {
		e.block.kind, e.block.begin = kindElements, keyTag(o)
	}
	e.block.base = keyTag(o)
	e.buf = appendEntry(e.buf, o)
	e.block.items++
	if len(e.buf) >= blockHeaderBytes+w.blockBytes {
		w.writeElements()
	}
	w.spare(e)
	return w.err
}

// spare keeps spareBytes free. A buffer that fills up gets the size of a whole block at once: growing in small
// steps would touch five times as much memory.
func (w *Writer) spare(b *unwritten) {
	if len(b.buf) > spareBytes/2 {
		b.buf = slices.Grow(b.buf, max(blockHeaderBytes+w.blockBytes-len(b.buf), 0)+spareBytes)
	}
	b.buf = slices.Grow(b.buf, spareBytes)
}

// Taken adds elements of a collection that no piece has. lsn is that of the Take that gave it to another
// key. o is an op.Put at first, and then an op.Add. Collections come in the order of their LSNs.
func (w *Writer) Taken(lsn journal.LSN, o *op.Op) error {
	begins := o.Code == op.Put && lsn > w.takenLSN
	switch {
	case w.err != nil:
		return w.err
	case !begins && (o.Code != op.Add || lsn != w.takenLSN):
		return w.fail("opcode %d of the collection of record %d comes after the one of record %d", o.Code, lsn, w.takenLSN)
	case w.open || w.end.pieces == 0 || w.end.records > 0 || w.libraries > 0:
		return w.fail("a taken collection does not come after a piece")
	}
	if begins {
		w.writeTaken()
		w.takenLSN, w.takenItems = lsn, 0
	}
	e := &w.taken
	if e.block.kind == 0 {
		e.buf = append(e.buf[:0], make([]byte, blockHeaderBytes)...)
		e.block.kind, e.block.begin, e.block.base = kindTaken, uint64(lsn), w.takenItems
	}
	e.buf = appendEntry(e.buf, o)
	e.block.items++
	w.takenItems++
	if len(e.buf) >= blockHeaderBytes+w.blockBytes {
		w.writeTaken()
	}
	return w.err
}

// writeTaken writes the current block of a taken collection. The first block of a file has pieces.
func (w *Writer) writeTaken() {
	if w.taken.block.kind != 0 {
		w.writeBlock(&w.unwritten)
		w.writeBlock(&w.taken)
	}
}

// writeElements writes the current block of elements, but first the pieces with their keys.
func (w *Writer) writeElements() {
	if w.elements.block.kind != 0 {
		w.writeBlock(&w.unwritten)
		w.writeBlock(&w.elements)
	}
}

// Record adds a record of the log. Call it after the last piece, for all records from
// FirstLSN+1 to at least the last piece's LSN. The snapshot is the state after the last
// of these records. payload is an encoded op.
func (w *Writer) Record(lsn journal.LSN, tMilli int64, payload []byte) error {
	w.endPieces()
	switch {
	case w.err != nil:
		return w.err
	case w.open:
		return w.fail("record %d comes after an entry without a piece", lsn)
	case lsn != w.lsn+1:
		return w.fail("record %d comes after record %d", lsn, w.lsn)
	case tMilli < w.t:
		return w.fail("record %d has an earlier time than the one before it", lsn)
	case len(payload) == 0:
		return w.fail("record %d is empty", lsn)
	}
	if w.block.kind == 0 {
		w.block.kind, w.block.begin, w.block.base = kindRecords, uint64(lsn), uint64(tMilli)
		w.t = tMilli
	}
	w.buf = appendRecord(w.buf, uint64(tMilli-w.t), payload)
	w.lsn, w.t = lsn, tMilli
	w.block.items++
	w.end.records++
	if len(w.buf) >= blockHeaderBytes+w.blockBytes {
		w.writeBlock(&w.unwritten)
	}
	return w.err
}

// endPieces writes the last blocks of pieces and of collections before the first record.
func (w *Writer) endPieces() {
	if w.err != nil || w.end.records > 0 {
		return
	}
	if w.open || w.last.End != PlaceEnd {
		_ = w.fail("the pieces end at %#x, before the end", w.last.End) // in w.err
		return
	}
	w.writeElements()
	w.writeTaken()
	w.writeBlock(&w.unwritten)
	w.lsn = w.end.firstLSN
}

// Finish writes the rest, the index and the footer. The caller syncs and renames the
// file. LastT of the result is at least lastT. fence must be at least the greatest fence
// in the snapshot, in records and entries.
func (w *Writer) Finish(lastT, fence int64) (Info, error) {
	w.endPieces()
	if w.err == nil && (w.open || w.lsn < w.last.LSN) {
		_ = w.fail("the records end with %d, before that of the last piece, %d", w.lsn, w.last.LSN) // in w.err
	}
	w.writeBlock(&w.unwritten)
	blocks := len(w.index) / blockHeaderBytes
	w.writeFiles()
	w.end.salt, w.end.indexAt, w.end.lastLSN = w.salt, uint64(w.at), w.lsn
	w.end.lastT = max(lastT, w.t, w.header.CreatedMilli)
	w.end.fence = fence
	w.buf = append(w.buf, w.index...)
	w.block.kind, w.block.items = kindIndex, uint32(len(w.index)/blockHeaderBytes)
	w.writeBlock(&w.unwritten)
	foot := w.end
	foot.keys += w.ageLists
	w.write(foot.encode())
	if w.err != nil {
		return Info{}, w.err
	}
	w.err = errors.New("snapshot: it is finished")
	return infoOf(w.header, &w.end, blocks, w.elementBlocks, w.libraries, w.hasSlots, w.at), nil
}

// writeBlock writes b, if it has anything, and begins the next block there.
func (w *Writer) writeBlock(b *unwritten) {
	if b.block.kind == 0 || w.err != nil {
		return
	}
	payload := b.buf[blockHeaderBytes:]
	h := &b.block
	h.salt, h.seq = w.salt, uint32(len(w.index)/blockHeaderBytes)+1
	h.storedBytes, h.rawBytes, h.payloadCRC = uint64(len(payload)), uint64(len(payload)), checksum(payload)
	h.put(b.buf)
	w.index = append(w.index, b.buf[:blockHeaderBytes]...)
	if w.at == 0 {
		w.write(w.header.encode())
	}
	w.write(b.buf)
	if h.kind == kindElements {
		w.elementBlocks++
	}
	b.block = blockHeader{}
	if cap(b.buf) > keepBytes {
		b.buf = make([]byte, blockHeaderBytes, blockBytes+spareBytes)
	}
	b.buf = b.buf[:blockHeaderBytes]
}

func (w *Writer) write(b []byte) {
	if w.err != nil {
		return
	}
	if _, w.err = w.file.WriteAt(b, w.at); w.err != nil {
		return
	}
	w.at += int64(len(b))
	if w.unsynced += int64(len(b)); w.unsynced >= w.syncBytes {
		w.unsynced = 0
		w.err = w.file.Sync()
	}
}

// fail is for mistakes of the caller. The file cannot become a valid snapshot any more.
func (w *Writer) fail(format string, args ...any) error {
	w.err = fmt.Errorf("snapshot: "+format, args...)
	return w.err
}

// SizeBytes returns the size of the snapshot so far. Only for the goroutine that writes.
func (w *Writer) SizeBytes() int64 {
	return w.at + int64(len(w.buf)+len(w.elements.buf)+len(w.taken.buf))
}

// Keys returns the number of entries so far. Only for the goroutine that writes.
func (w *Writer) Keys() int64 { return w.end.keys }

func infoOf(h Header, f *footer, blocks, elementBlocks, libraries int, hasSlots bool, size int64) Info {
	return Info{
		Header: h, FirstLSN: f.firstLSN, LastLSN: f.lastLSN, LastT: f.lastT, Fence: f.fence,
		Pieces: f.pieces, Keys: f.keys, Records: f.records, Blocks: blocks, ElementBlocks: elementBlocks,
		Libraries: libraries, HasSlots: hasSlots, SizeBytes: size,
	}
}
