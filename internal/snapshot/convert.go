package snapshot

import (
	"cmp"
	"slices"

	"github.com/hapaxkv/hapax/internal/base/vfs"
	"github.com/hapaxkv/hapax/internal/snapshot/results"
	"github.com/hapaxkv/hapax/internal/wal/journal"
	"github.com/hapaxkv/hapax/internal/wal/op"
)

// convertBytes is the size at which a Converter ends a piece. A piece of a checkpoint has hundreds of references, and
// each may stand for megabytes.
const convertBytes = 128 << 10

// Converter writes a checkpoint again as a snapshot that needs no other file. It has one block of each in memory, and is
// for one goroutine.
type Converter struct {
	placeOf func(key []byte, secrets *[4]uint64) uint64
	read    func(ref results.Ref, key []byte) ([]byte, error)

	from    worker
	to      *Writer
	blocks  []block // that are not begun yet
	block   *block  // of pieces, with its payload
	payload []byte
	pieces  pieceDecoder
	entries []placed // of the last decoded piece that are not written yet, by their places
	buffer  []placed
}

type placed struct {
	op.Op
	place uint64
}

// NewConverter begins to convert a checkpoint into the empty file to. placeOf computes the place of a key. read returns the
// value for a reference, which must stay valid until the next call.
func NewConverter(from *Reader, to vfs.File, placeOf func(key []byte, secrets *[4]uint64) uint64,
	read func(ref results.Ref, key []byte) ([]byte, error)) *Converter {
	h := from.info.Header
	h.Checkpoint = false
	return &Converter{placeOf: placeOf, read: read, from: worker{load: &load{r: from}}, to: NewWriter(to, h), blocks: from.blocks}
}

// Done tells whether only Finish is left.
func (c *Converter) Done() bool { return len(c.blocks)+len(c.pieces.rest)+len(c.entries) == 0 }

// Keys returns the number of entries so far.
func (c *Converter) Keys() int64 { return c.to.Keys() }

// Step writes one piece, or one block of another kind.
func (c *Converter) Step() (err error) {
	if len(c.entries) > 0 {
		return c.writePiece()
	}
	if len(c.pieces.rest) == 0 {
		b := &c.blocks[0]
		if c.payload, err = c.from.payload(b); err != nil {
			return err
		}
		if c.blocks = c.blocks[1:]; b.kind != kindPieces {
			return c.to.copyBlock(&b.blockHeader, c.payload)
		}
		c.block = b
		c.pieces = pieceDecoder{rest: c.payload, salt: b.salt, last: Piece{End: b.begin, LSN: journal.LSN(b.base)}, first: true}
	}
	if err := c.decodePiece(); err != nil {
		return c.from.inBlock(c.block, c.payload, c.pieces.rest, err)
	}
	return c.writePiece()
}

func (c *Converter) decodePiece() error {
	c.buffer = c.buffer[:0]
	for len(c.pieces.rest) > 0 {
		var o op.Op
		entry, err := c.pieces.next(&o)
		switch {
		case err != nil:
			return err
		case entry:
			c.buffer = append(c.buffer, placed{o, c.placeOf(o.Key, &c.to.header.HashSecrets)})
		case !c.pieces.open:
			slices.SortStableFunc(c.buffer, func(a, b placed) int { return cmp.Compare(a.place, b.place) })
			c.entries = c.buffer
			return nil
		}
	}
	return damaged(0, "block %d ends within a piece", c.block.seq)
}

// writePiece writes the first of the entries. The others get later pieces with the same LSN.
func (c *Converter) writePiece() error {
	piece, sizeBytes := c.pieces.last, 0
	for len(c.entries) > 0 {
		e := &c.entries[0]
		if err := c.resolve(&e.Op); err != nil {
			return err
		}
		c.to.Entry(&e.Op)
		sizeBytes += len(e.Value)
		e.Value, c.entries = nil, c.entries[1:]
		if sizeBytes >= convertBytes && len(c.entries) > 0 && c.entries[0].place > e.place {
			piece.End = c.entries[0].place
			break
		}
	}
	return c.to.EndPiece(piece)
}

func (c *Converter) resolve(o *op.Op) (err error) {
	if o.Type != results.EntryType {
		return nil
	}
	ref, ok := results.ParseRef(o.Value)
	if !ok {
		return c.from.r.damage(c.block.at, damaged(0, "the reference of key %.64q is malformed", o.Key))
	}
	o.Type = 0
	o.Value, err = c.read(ref, o.Key)
	return err
}

// Finish is Writer.Finish.
func (c *Converter) Finish() (Info, error) {
	return c.to.Finish(c.from.r.info.LastT, c.from.r.info.Fence)
}

// copyBlock adds a block of another file that has no pieces. Call it after the last piece, in the order of a load.
func (w *Writer) copyBlock(h *blockHeader, payload []byte) error {
	if w.endPieces(); w.err != nil {
		return w.err
	}
	switch h.kind {
	case kindLibrary:
		w.libraries++
	case kindSlots:
		w.hasSlots = true
	case kindRecords:
		w.end.records += int64(h.items)
		w.lsn += journal.LSN(h.items)
	}
	w.block, w.buf = *h, append(w.buf, payload...)
	w.writeBlock(&w.unwritten)
	return w.err
}
