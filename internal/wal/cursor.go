package wal

import (
	"errors"
	"fmt"
	"io/fs"
	"slices"

	"github.com/hapaxkv/hapax/internal/base/vfs"
	"github.com/hapaxkv/hapax/internal/wal/journal"
)

// ErrPlaceLost means that the log no longer has the frame at which a Cursor stands, or the frames after it.
var ErrPlaceLost = errors.New("the log no longer has the last frame that was read")

// Cursor reads a log that another process writes. Unlike a Follower, it is not told how far the log is written or
// synced, and the writer keeps no segment for it. The writer may stop and start again. After an error, only Close is
// allowed.
type Cursor struct {
	o       Options
	segment *segmentFile // stays open, so that its rest can be read after the writer has removed it
	at      frameReader  // in segment
	passed  frame        // header and offset of the frame before at. Zero before the first one
	ended   bool         // that frame is the last of its segment
	last    journal.LSN
}

// OpenCursor returns a cursor at the beginning of the segment that has this record. If the record is not written yet,
// that is the live segment.
func OpenCursor(fsys vfs.FS, dir string, logID uint64, lsn journal.LSN) (*Cursor, error) {
	c := &Cursor{o: Options{FS: fsys, Dir: dir, LogID: logID}}
	numbers, err := Segments(fsys, dir)
	if err != nil {
		return nil, err
	}
	for _, seq := range slices.Backward(numbers) {
		s, err := c.open(seq)
		if err != nil {
			return nil, err
		}
		// Only a log that begins with segment 1 can be without a frame.
		if s.first <= max(lsn, 1) && (s.first > 0 || seq == 1) {
			c.use(s, segmentHeaderBytes)
			c.last = max(s.first, 1) - 1
			return c, nil
		}
		_ = s.file.Close() // only read from
	}
	return nil, ErrPlaceLost
}

// Last returns the number of the record before the cursor.
func (c *Cursor) Last() journal.LSN { return c.last }

// Close releases the open segment.
func (c *Cursor) Close() {
	if c.segment != nil {
		_ = c.segment.file.Close() // only read from
		c.segment = nil
	}
}

// Read passes the next records to visit. It stops after record to, after the frame that exceeds maxBytes, or where the
// whole frames end, and atEnd reports the last case. The records are durable only when Read has returned without an
// error.
func (c *Cursor) Read(to journal.LSN, maxBytes int, visit func(lsn journal.LSN, tMilli int64, payload []byte)) (atEnd bool, err error) {
	if err := c.reopen(); err != nil {
		return false, err
	}
	readBytes := 0
	for c.last < to && readBytes < maxBytes {
		f, err := c.next()
		if errors.Is(err, errNotAFrame) {
			atEnd = true
			break
		}
		if err == nil {
			err = c.pass(&f, to, visit)
		}
		if err != nil {
			return false, err
		}
		readBytes += len(f.raw)
	}
	if readBytes == 0 {
		return atEnd, c.findDamage()
	}
	// Only a later frame proves that a frame was synced, and an idle writer adds none. Earlier segments need no sync,
	// because the writer syncs each before it uses the next.
	return atEnd, c.segment.file.Sync()
}

func (c *Cursor) open(seq uint64) (*segmentFile, error) {
	r := recovery{o: c.o, last: c.last}
	s, err := r.openFile(segmentName(seq))
	switch {
	case errors.Is(err, fs.ErrNotExist):
		err = fmt.Errorf("%w: %w", ErrPlaceLost, err)
	case err == nil && s.header.logID != c.o.LogID:
		err = ErrPlaceLost
	case err == nil:
		return s, nil
	}
	r.closeFiles()
	return nil, err
}

func (c *Cursor) use(s *segmentFile, offset int64) {
	if s != c.segment {
		c.Close()
	}
	c.segment = s
	c.at = frameReader{file: s.file, size: s.size, salt: s.header.salt, offset: offset, want: c.at.want, chunk: tailChunkBytes}
}

// reopen opens the segment by its name again, because each start of the writer replaces the live segment by a copy.
func (c *Cursor) reopen() error {
	s, err := c.open(c.segment.header.seq)
	if errors.Is(err, fs.ErrNotExist) {
		s = c.segment
		s.size, err = s.file.Size()
	}
	if err != nil {
		return err
	}
	c.use(s, c.at.offset)
	if c.passed.offset == 0 {
		return nil
	}
	if s.size < c.at.offset {
		return ErrPlaceLost
	}
	head := make([]byte, frameHeaderBytes)
	if _, err := s.file.ReadAt(head, c.passed.offset); err != nil {
		return err
	}
	if h, _ := decodeFrameHeader(head, s.header.salt); h != c.passed.frameHeader {
		return ErrPlaceLost
	}
	return nil
}

// next returns the frame at the cursor, but does not pass it. It enters the next segment only when that has a frame, so
// that reopen has a frame to compare.
func (c *Cursor) next() (frame, error) {
	if c.ended {
		s, err := c.open(c.segment.header.seq + 1)
		if err != nil {
			return frame{}, err
		}
		if s.first == 0 {
			_ = s.file.Close() // only read from
			return frame{}, errNotAFrame
		}
		c.use(s, segmentHeaderBytes)
		c.passed, c.ended = frame{}, false
	}
	offset, want := c.at.offset, c.at.want
	f, err := c.at.next()
	c.at.offset, c.at.want = offset, want
	if errors.As(err, new(*chainError)) {
		return f, fmt.Errorf("%w: %w", ErrPlaceLost, err)
	}
	return f, err
}

// pass gives the unread records of f to visit. If some come after record to, the cursor stays before f.
func (c *Cursor) pass(f *frame, to journal.LSN, visit func(lsn journal.LSN, tMilli int64, payload []byte)) error {
	records := newRecordReader(&f.frameHeader, f.payload)
	for range f.records {
		lsn, tMilli, payload, _, err := records.next()
		if err != nil || lsn > to {
			return err
		}
		if lsn > c.last {
			visit(lsn, tMilli, payload)
			c.last = lsn
		}
	}
	c.at.offset, c.at.want = f.offset+int64(len(f.raw)), f.after()
	c.passed, c.ended = frame{frameHeader: f.frameHeader, offset: f.offset}, f.control(f.payload) == controlEnd
	return nil
}

// findDamage tells a damaged frame at the cursor from one that is half written: only the first has a later frame which
// says that it was synced.
func (c *Cursor) findDamage() error {
	at := &c.at
	last, err := lastNonZero(at.file, at.offset, min(at.offset+tailChunkBytes, at.size))
	if err != nil || last < at.offset {
		return err
	}
	proof, _, err := findLaterHeader(at)
	if err != nil || proof.syncedFrame < max(at.want.frame, 1) {
		return err
	}
	at.buf = nil // the writer may have finished both frames since the first look
	if _, err := c.next(); !errors.Is(err, errNotAFrame) {
		return err
	}
	r := recovery{o: c.o, last: c.last}
	return r.damage(DamageFrame, c.segment, at.offset, "there is no valid frame here, but a later frame proves that it was synced")
}
