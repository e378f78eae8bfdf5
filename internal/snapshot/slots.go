package snapshot

import "github.com/hapaxkv/hapax/internal/wal/op"

// Slots adds the group's map of slots as it was at the first piece. o is an op.Slots without a fence or a text for the
// audit file. Call it at most once, after the libraries and before the records.
func (w *Writer) Slots(o *op.Op) error {
	w.endPieces()
	switch {
	case w.err != nil:
		return w.err
	case !isMap(o):
		return w.fail("a map of slots has opcode %d and %d bytes", o.Code, len(o.Value))
	case w.end.records > 0 || w.hasSlots:
		return w.fail("a map of slots comes after the records, or twice")
	}
	w.block.kind, w.block.items = kindSlots, 1
	w.buf = op.Append(w.buf, o)
	w.hasSlots = true
	w.writeBlock(&w.unwritten)
	return w.err
}

func isMap(o *op.Op) bool {
	return o.Code == op.Slots && len(o.Value) > 0 && len(o.Key) == 0 && o.Fence == 0
}

// slots passes the map of slots to the sink, if the snapshot has one.
func (w *worker) slots() error {
	if !w.r.hasSlots {
		return nil
	}
	b := &w.r.blocks[w.r.firstRecords-1]
	payload, err := w.payload(b)
	if err != nil {
		return err
	}
	var o op.Op
	if err := op.Decode(payload, &o); err != nil {
		return w.inBlock(b, payload, payload, badOp(0, err))
	}
	if !isMap(&o) {
		return w.inBlock(b, payload, payload, damaged(0, "block %d has no map of slots", b.seq))
	}
	return w.sink.Slots(&o)
}
