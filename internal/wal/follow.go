package wal

import (
	"errors"
	"fmt"
	"slices"

	"github.com/hapaxkv/hapax/internal/base/vfs"
	"github.com/hapaxkv/hapax/internal/wal/journal"
)

// ReadRange passes the records from..to of the log in dir to f, in order. They must have
// been written already. The log may be in use: it may append, rotate, and remove segments
// before the one that holds from. payload is valid only during the call.
//
// If a frame up to the one that holds record to is invalid, the error is a DamageError.
// Later frames are not read.
func ReadRange(fsys vfs.FS, dir string, from, to journal.LSN, f func(lsn journal.LSN, tMilli int64, payload []byte) error) error {
	r := Follow(fsys, dir, from)
	defer r.Close()
	return r.Read(to, f)
}

// Follower reads the records of a log while it is written. It remembers its position, so
// each Read costs no more than the new records. It is for one goroutine.
type Follower struct {
	recovery // to open files and create errors; its field last is the last record read
	open     *segmentFile
	at       frameReader // in open
	chunk    int64       // how many bytes to read at a time
}

// tailChunkBytes is how much a Follower reads at a time from its second Read on. It is
// less than for a first Read, because nothing is written yet after the new records.
const tailChunkBytes = 64 << 10

// Follow returns a Follower that begins with record from. It reads nothing yet.
func Follow(fsys vfs.FS, dir string, from journal.LSN) *Follower {
	r := &Follower{chunk: readChunkBytes}
	r.o = Options{FS: fsys, Dir: dir}
	r.o.setDefaults()
	r.last = max(from, 1) - 1
	return r
}

// Follow implements journal.Source.
func (l *Log) Follow(from journal.LSN) journal.Follower {
	return Follow(ownFiles{l.o.FS, l}, l.o.Dir, from)
}

// Next returns the record that the next Read begins with.
func (r *Follower) Next() journal.LSN { return r.last + 1 }

// Read passes all new records up to to on to f, under the same conditions as ReadRange.
// If f returns an error, Read returns it, and the next Read begins with the same record
// again.
func (r *Follower) Read(to journal.LSN, f func(lsn journal.LSN, tMilli int64, payload []byte) error) error {
	if r.last >= to {
		return nil
	}
	if err := r.refresh(); err != nil {
		return err
	}
	for r.last < to {
		if err := r.frame(to, f); err != nil {
			return err
		}
	}
	r.chunk = tailChunkBytes
	if cap(r.at.buf) > keepBufferBytes {
		r.at.buf = nil // it held a large value, and the next Read may come much later
	}
	return nil
}

// Close closes the segment that is open.
func (r *Follower) Close() {
	r.closeFiles()
	r.files, r.open = nil, nil
}

// refresh opens the segment that holds the next record. If a segment is open already,
// refresh discards its buffer, which may have been read before the new records were
// written.
func (r *Follower) refresh() error {
	if r.open != nil {
		size, err := r.open.file.Size()
		if err != nil {
			return r.readError(r.open, r.at.offset, err)
		}
		r.at.size, r.at.buf, r.at.chunk = size, r.at.buf[:0], r.chunk
		return nil
	}
	seq, err := r.start()
	if err != nil {
		return err
	}
	return r.segment(seq, position{})
}

// start returns the newest segment that begins with the next record or an earlier one.
func (r *Follower) start() (uint64, error) {
	found, err := r.listSegments()
	if err != nil {
		return 0, err
	}
	for _, s := range slices.Backward(found) {
		file, err := r.openFile(s.name)
		r.Close()
		if err != nil {
			return 0, err
		}
		if file.first > 0 && file.first <= r.Next() {
			return s.seq, nil
		}
	}
	return 0, &DamageError{Kind: DamageMissing, Dir: r.o.Dir, Segment: segmentName(1), After: r.last,
		Reason: fmt.Sprintf("no segment holds record %d", r.Next())}
}

// segment continues in segment seq.
func (r *Follower) segment(seq uint64, want position) error {
	r.Close()
	file, err := r.openFile(segmentName(seq))
	if err != nil {
		r.Close()
		return err
	}
	r.open = file
	r.at = frameReader{file: file.file, size: file.size, salt: file.header.salt,
		offset: segmentHeaderBytes, want: want, buf: r.at.buf[:0], chunk: r.chunk}
	return nil
}

// frame reads the next frame and passes its records up to to on to f. After the last
// frame of a segment it continues in the next segment.
func (r *Follower) frame(to journal.LSN, f func(lsn journal.LSN, tMilli int64, payload []byte) error) error {
	offset, want := r.at.offset, r.at.want
	frame, err := r.at.next()
	if chain := (*chainError)(nil); errors.As(err, &chain) {
		return r.damage(DamageChain, r.open, r.at.offset, chain.reason)
	}
	if errors.Is(err, errNotAFrame) {
		return r.damage(DamageFrame, r.open, r.at.offset, fmt.Sprintf(
			"there is no valid frame here, but record %d was written after it", to))
	}
	if err != nil {
		return r.readError(r.open, r.at.offset, err)
	}
	if frame.control(frame.payload) == controlEnd {
		return r.segment(r.open.header.seq+1, r.at.want)
	}
	if frame.records == 0 || frame.firstLSN+journal.LSN(frame.records) <= r.Next() {
		return nil
	}
	records := newRecordReader(&frame.frameHeader, frame.payload)
	for {
		lsn, t, payload, ok, err := records.next()
		if err != nil {
			return r.damage(DamageRecord, r.open, frame.offset, err.Error())
		}
		if !ok {
			return nil
		}
		if lsn <= r.last {
			continue
		}
		if lsn <= to {
			err = f(lsn, t, payload)
		}
		if lsn > to || err != nil {
			r.at.offset, r.at.want = offset, want // the next Read reads the rest of this frame
			return err
		}
		r.last = lsn
	}
}
