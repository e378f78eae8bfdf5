package snapshot

import "github.com/hapaxkv/hapax/internal/wal/op"

// Library adds a library of functions as it was at the first piece. o is an op.Library with a text.
// Call it after the last piece and before the records.
func (w *Writer) Library(o *op.Op) error {
	w.endPieces()
	switch {
	case w.err != nil:
		return w.err
	case o.Code != op.Library || len(o.Value) == 0:
		return w.fail("a library has opcode %d and %d bytes", o.Code, len(o.Value))
	case w.end.records > 0 || w.hasSlots:
		return w.fail("a library comes after the records or the map of slots")
	}
	w.block.kind, w.block.items = kindLibrary, 1
	w.buf = op.Append(w.buf, o)
	w.libraries++
	w.writeBlock(&w.unwritten)
	return w.err
}

// library passes the library of b to the sink.
func (w *worker) library(b *block) error {
	payload, err := w.payload(b)
	if err != nil {
		return err
	}
	var o op.Op
	if err := op.Decode(payload, &o); err != nil {
		return w.inBlock(b, payload, payload, badOp(0, err))
	}
	if o.Code != op.Library || len(o.Value) == 0 {
		return w.inBlock(b, payload, payload, damaged(0, "block %d has no library", b.seq))
	}
	return w.sink.Library(&o)
}
