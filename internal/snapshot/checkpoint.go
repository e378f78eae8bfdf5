package snapshot

import (
	"encoding/binary"
	"slices"

	"github.com/hapaxkv/hapax/internal/snapshot/results"
	"github.com/hapaxkv/hapax/internal/wal/op"
)

// A checkpoint is a snapshot that needs result files. Its entries of type results.EntryType have a reference
// in place of their value, and its last block lists the files.

const (
	flagCheckpoint = 1
	fileBytes      = 4 + 8 + 8
)

func (h *Header) flags() uint32 {
	if h.Checkpoint {
		return flagCheckpoint
	}
	return 0
}

// SetFiles names the result files that a checkpoint refers to, in ascending order. Call it before Finish.
func (w *Writer) SetFiles(files []results.Info) { w.files = files }

func (w *Writer) writeFiles() {
	if !w.header.Checkpoint {
		return
	}
	w.block.kind, w.block.items = kindFiles, uint32(len(w.files))
	for _, f := range w.files {
		w.buf = binary.LittleEndian.AppendUint32(w.buf, f.ID)
		w.buf = binary.LittleEndian.AppendUint64(w.buf, uint64(f.SizeBytes))
		w.buf = binary.LittleEndian.AppendUint64(w.buf, uint64(f.ValueBytes))
	}
	w.writeBlock(&w.unwritten)
}

// Files returns the result files that a checkpoint refers to, in ascending order.
func (r *Reader) Files() []results.Info { return r.files }

func (r *Reader) readFiles(checkpoint bool) error {
	b := r.filesBlock
	if checkpoint != (b != nil) {
		return r.damage(0, damaged(12, "a checkpoint must have a list of result files, and a snapshot none"))
	}
	if b == nil {
		return nil
	}
	w := worker{load: &load{r: r}}
	payload, err := w.payload(b)
	if err != nil {
		return err
	}
	if len(payload) != int(b.items)*fileBytes || b.begin != 0 || b.base != 0 {
		return r.damage(b.at, damaged(0, "the list of result files does not match its header"))
	}
	for raw := range slices.Chunk(payload, fileBytes) {
		f := results.Info{ID: binary.LittleEndian.Uint32(raw),
			SizeBytes: int64(binary.LittleEndian.Uint64(raw[4:])), ValueBytes: int64(binary.LittleEndian.Uint64(raw[12:]))}
		if n := len(r.files); n > 0 && f.ID <= r.files[n-1].ID || f.SizeBytes <= 0 || f.SizeBytes >= 1<<32 || f.ValueBytes <= 0 {
			return r.damage(b.at, damaged(0, "the list of result files is malformed"))
		}
		r.files = append(r.files, f)
	}
	return nil
}

// Resolve gives each entry that has a reference its record instead. If a record cannot be read, it calls
// unreadable, and leaves the entry as it is. The records stay valid.
func Resolve(entries []op.Op, from *results.Cache, unreadable func(o *op.Op, err error)) {
	for i := range entries {
		o := &entries[i]
		if o.Type != results.EntryType {
			continue
		}
		ref, ok := results.ParseRef(o.Value)
		if !ok {
			continue // whoever uses the entry refuses its type
		}
		if value, err := from.Read(ref, o.Key); err != nil {
			unreadable(o, err)
		} else {
			o.Type, o.Value = 0, value
		}
	}
}
