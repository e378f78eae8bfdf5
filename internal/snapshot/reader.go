package snapshot

import (
	"errors"
	"fmt"
	"io"
	"slices"

	"github.com/hapaxkv/hapax/internal/base/vfs"
	"github.com/hapaxkv/hapax/internal/snapshot/results"
	"github.com/hapaxkv/hapax/internal/wal/journal"
)

// Reader reads a finished snapshot.
type Reader struct {
	file   vfs.File
	name   string
	info   Info
	blocks []block // in the order of a load: pieces, elements, taken collections, libraries, slots, records; each in file order

	pieces, elements, taken, libraries int // how many of blocks hold these
	hasSlots                           bool
	firstRecords                       int // where the records begin in blocks

	ageLists   int64  // entries that are no keys, see ages.go. Load counts them
	filesBlock *block // of a checkpoint. It is not among blocks
	files      []results.Info
}

// block is the place of a block and its entry in the index.
type block struct {
	blockHeader
	at  int64       // offset of its header
	end uint64      // for pieces: place where the last one ends
	lsn journal.LSN // for pieces: greatest LSN that one may have
}

// Open checks header, footer and index of f. name is only for messages. f must stay open
// while the reader is used.
func Open(f vfs.File, name string) (*Reader, error) {
	r := &Reader{file: f, name: name}
	size, err := f.Size()
	if err != nil {
		return nil, fmt.Errorf("snapshot %s: %w", name, err)
	}
	r.info.SizeBytes = size
	if size < headerBytes+blockHeaderBytes+footerBytes {
		return nil, r.damage(0, damaged(size, "the file is too short for a snapshot"))
	}
	raw, err := r.read(nil, 0, headerBytes)
	if err != nil {
		return nil, err
	}
	header, err := decodeHeader(raw)
	if err != nil {
		return nil, r.damage(0, err)
	}
	salt := saltOf(raw)
	if raw, err = r.read(nil, size-footerBytes, footerBytes); err != nil {
		return nil, err
	}
	foot, err := decodeFooter(raw, salt)
	if err != nil {
		return nil, r.damage(size-footerBytes, err)
	}
	if err := r.readIndex(&foot); err != nil {
		return nil, err
	}
	if foot.lastT < max(header.CreatedMilli, 0) {
		return nil, r.damage(size-footerBytes, damaged(32, "the snapshot ends at an earlier time than it began"))
	}
	if err := r.readFiles(header.Checkpoint); err != nil {
		return nil, err
	}
	r.info = infoOf(header, &foot, len(r.blocks), r.elements, r.libraries, r.hasSlots, size)
	return r, nil
}

// Info describes the snapshot. Its Keys is exact only after Load, and may be a little higher before.
func (r *Reader) Info() Info {
	info := r.info
	info.Keys -= r.ageLists
	return info
}

// readIndex reads the index block. It must exactly fill the space between the other
// blocks and the footer.
func (r *Reader) readIndex(f *footer) error {
	room := r.info.SizeBytes - footerBytes - int64(f.indexAt) // negative if indexAt is after the footer
	headers := room - blockHeaderBytes
	if f.indexAt < headerBytes || f.indexAt > uint64(r.info.SizeBytes) || headers < blockHeaderBytes ||
		headers%blockHeaderBytes != 0 {
		return r.damage(r.info.SizeBytes-footerBytes, damaged(8, "the place of the index is impossible"))
	}
	at := int64(f.indexAt)
	raw, err := r.read(nil, at, room)
	if err != nil {
		return err
	}
	count := headers / blockHeaderBytes
	h, err := decodeBlockHeader(raw, f.salt, uint32(count)+1)
	if err != nil {
		return r.damage(at, err)
	}
	raw = raw[blockHeaderBytes:]
	if h.kind != kindIndex || h.begin != 0 || h.base != 0 || h.storedBytes != uint64(headers) || int64(h.items) != count || checksum(raw) != h.payloadCRC {
		return r.damage(at, damaged(0, "the index does not match its checksum or its length"))
	}
	return r.listBlocks(f, raw, at+blockHeaderBytes)
}

// listBlocks reads the list of blocks from the index at indexAt. It checks that they fill
// the file, and that their totals match the footer.
func (r *Reader) listBlocks(f *footer, index []byte, indexAt int64) error {
	r.blocks = make([]block, len(index)/blockHeaderBytes)
	offset := int64(headerBytes)
	for i := range r.blocks {
		b := &r.blocks[i]
		at := int64(i) * blockHeaderBytes
		h, err := decodeBlockHeader(index[at:], f.salt, uint32(i)+1)
		if err != nil {
			return r.damage(indexAt+at, err)
		}
		left := int64(f.indexAt) - offset - blockHeaderBytes
		if left < 0 || h.storedBytes > uint64(left) {
			return r.damage(indexAt+at, damaged(8, "block %d is longer than the file", i+1))
		}
		*b = block{blockHeader: h, at: offset}
		offset += blockHeaderBytes + int64(h.storedBytes)
	}
	if offset != int64(f.indexAt) {
		return r.damage(offset, damaged(0, "there is data between the last block and the index"))
	}
	err := r.arrange()
	if err == nil {
		err = r.fit(f)
	}
	return r.damage(indexAt, err)
}

// arrange checks that blocks of each kind are where they belong, and brings the blocks into the
// order of a load.
func (r *Reader) arrange() error {
	if last := r.blocks[len(r.blocks)-1]; last.kind == kindFiles && len(r.blocks) > 1 {
		r.filesBlock, r.blocks = &last, r.blocks[:len(r.blocks)-1]
	}
	var pieces, elements, taken, libraries, slots, records []block
	for _, b := range r.blocks {
		keysEnded := len(libraries)+len(slots)+len(records) > 0
		switch {
		case b.kind == kindPieces && !keysEnded:
			pieces = append(pieces, b)
		case b.kind == kindElements && len(pieces) > 0 && !keysEnded:
			elements = append(elements, b)
		case b.kind == kindTaken && len(pieces) > 0 && !keysEnded:
			taken = append(taken, b)
		case b.kind == kindLibrary && len(pieces) > 0 && len(slots)+len(records) == 0:
			libraries = append(libraries, b)
		case b.kind == kindSlots && len(pieces) > 0 && len(slots)+len(records) == 0:
			slots = append(slots, b)
		case b.kind == kindRecords && len(pieces) > 0:
			records = append(records, b)
		default:
			return damaged(b.inIndex(), "block %d is of a kind that does not belong there", b.seq)
		}
	}
	r.blocks = slices.Concat(pieces, elements, taken, libraries, slots, records)
	r.hasSlots, r.firstRecords = len(slots) > 0, len(r.blocks)-len(records)
	r.pieces, r.elements, r.taken, r.libraries = len(pieces), len(elements), len(taken), len(libraries)
	return nil
}

// inIndex returns the offset of b's header in the index.
func (b *block) inIndex() int64 { return int64(b.seq-1) * blockHeaderBytes }

// fit checks that the pieces cover all places, that no record is missing, and that the
// counts match the footer.
func (r *Reader) fit(f *footer) error {
	var keys, records int64
	for i := range r.blocks {
		b := &r.blocks[i]
		follows := true
		switch b.kind {
		case kindPieces:
			keys += int64(b.items)
			b.end, b.lsn = PlaceEnd, f.lastLSN
			if i+1 < r.pieces {
				b.end, b.lsn = r.blocks[i+1].begin, journal.LSN(r.blocks[i+1].base)
			}
			follows = (i > 0 || b.begin == 0) && b.begin < b.end && journal.LSN(b.base) <= b.lsn
		case kindElements:
			follows = b.items > 0
		case kindTaken:
			before := &r.blocks[i-1]
			if b.base > 0 {
				follows = before.kind == kindTaken && b.begin == before.begin && b.base == before.base+uint64(before.items)
			} else {
				follows = (before.kind != kindTaken || b.begin > before.begin) && journal.LSN(b.begin) > f.firstLSN
			}
			follows = follows && b.items > 0 && journal.LSN(b.begin) <= f.lastLSN
		case kindLibrary, kindSlots:
			follows = b.items == 1 && b.begin == 0 && b.base == 0
		case kindRecords:
			next := f.firstLSN + 1 + journal.LSN(records)
			follows = journal.LSN(b.begin) == next && b.items > 0 && int64(b.base) >= 0
			records += int64(b.items)
		}
		if !follows {
			return damaged(b.inIndex(), "block %d does not follow the block before it", b.seq)
		}
	}
	switch {
	case journal.LSN(r.blocks[0].base) != f.firstLSN:
		return damaged(0, "the first piece is not of the record that the footer names")
	case records != f.records || f.firstLSN+journal.LSN(records) != f.lastLSN:
		return damaged(0, "there are %d records between %d and %d", records, f.firstLSN, f.lastLSN)
	case keys != f.keys:
		return damaged(0, "there are %d entries, not %d", keys, f.keys)
	}
	return nil
}

// damage converts a fault to a DamageError. offset is where the checked part begins.
// Other errors are returned unchanged.
func (r *Reader) damage(offset int64, err error) error {
	var f *fault
	if !errors.As(err, &f) {
		return err
	}
	return &DamageError{File: r.name, Offset: offset + f.at, Reason: f.reason, Newer: f.newer}
}

// read reads n bytes at offset into buf, or into a larger buffer. The caller has checked
// that the file has them.
func (r *Reader) read(buf []byte, offset, n int64) ([]byte, error) {
	if int64(cap(buf)) < n {
		buf = make([]byte, n)
	}
	buf = buf[:n]
	_, err := r.file.ReadAt(buf, offset)
	switch {
	case errors.Is(err, io.EOF):
		return nil, r.damage(offset, damaged(0, "the file has become shorter while it was read"))
	case err != nil:
		return nil, fmt.Errorf("snapshot %s, offset %d: %w", r.name, offset, err)
	}
	return buf, nil
}
