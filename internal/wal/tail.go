package wal

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"path"
	"slices"

	"github.com/hapaxkv/hapax/internal/base/vfs"
)

// endOfTail does step 4, when no valid frame begins at fr.offset of the tail.
//
// If only zeros follow, this is a clean end. Anything else is a torn tail, unless one of
// two things proves damage. Either a later frame header says that these bytes had been
// synced when it was written. Or the bytes are not what a torn write leaves (torn.go).
//
// Under Always, every later frame is such a proof. Under EverySec and Never, several
// frames may have been on their way to the disk when the power failed, and the disk may
// have kept a later one and lost an earlier one. Then none of them was known to be
// synced, and all may be cut off.
func (r *recovery) endOfTail(file *segmentFile, fr *frameReader) error {
	last, err := lastNonZero(file.file, fr.offset, file.size)
	if err != nil {
		return r.readError(file, fr.offset, err)
	}
	if last < fr.offset {
		return nil
	}
	proof, at, err := findLaterHeader(fr)
	if err != nil {
		return r.readError(file, fr.offset, err)
	}
	if at > 0 && proof.syncedFrame >= max(fr.want.frame, 1) {
		return r.damage(DamageFrame, file, fr.offset, fmt.Sprintf(
			"frame %d should be here but is damaged: frame %d at offset %d proves that it was synced",
			fr.want.frame, proof.seq, at))
	}
	reason, err := notTorn(file, fr)
	if err != nil {
		return r.readError(file, fr.offset, err)
	}
	if reason != "" {
		return r.damage(DamageFrame, file, fr.offset, reason)
	}
	r.cutFrom, r.cutTo = fr.offset, last+1
	return nil
}

// lostEnd is for a segment before the tail whose valid frames end at fr.offset without an
// end frame. The end frame is synced before the first byte of the next segment is
// written. So if the frames end cleanly, and the next segment is the last one with data
// but has no frame, then that segment was only prepared. Its data is the damage, not the
// missing end frame.
func (r *recovery) lostEnd(i int, fr *frameReader) error {
	file, next := r.files[i], r.files[i+1]
	last, err := lastNonZero(file.file, fr.offset, file.size)
	if err != nil {
		return r.readError(file, fr.offset, err)
	}
	if i+1 == r.tail && last < fr.offset {
		first, err := rubbishInPrepared(next)
		if err != nil {
			return r.readError(next, segmentHeaderBytes, err)
		}
		if first > 0 {
			return r.damage(DamagePrepared, next, first, fmt.Sprintf(
				"the segment was prepared but not in use yet, because %s was not ended. It contains data, but no frame",
				file.name))
		}
	}
	return r.damage(DamageFrame, file, fr.offset,
		"there is no valid frame here, but the whole segment was synced before the next one was used")
}

// rubbishInPrepared returns the offset of the first byte that is not zero in a file
// without any frame header. It returns 0 if there is a header.
func rubbishInPrepared(file *segmentFile) (first int64, err error) {
	fr := frameReader{file: file.file, size: file.size, salt: file.header.salt, offset: segmentHeaderBytes - 1}
	_, at, err := findLaterHeader(&fr)
	if err != nil || at > 0 {
		return 0, err
	}
	err = scanFile(file.file, segmentHeaderBytes, file.size, 0, func(at int64, chunk []byte) bool {
		n := slices.IndexFunc(chunk, func(c byte) bool { return c != 0 })
		if n >= 0 {
			first = at + int64(n)
		}
		return n < 0
	})
	return first, err
}

// findLaterHeader returns, of all frame headers after fr.offset, the one with the
// greatest syncedFrame; at is 0 if there is none. A valid header is enough proof: its
// checksum and the segment's random salt show that the log wrote it. If a stored value
// contains a copy of a frame header, that header is older than the frame that is missing
// here.
func findLaterHeader(fr *frameReader) (proof frameHeader, at int64, err error) {
	var salt [8]byte
	binary.LittleEndian.PutUint64(salt[:], fr.salt)
	from := fr.offset + 1
	err = scanFile(fr.file, from, fr.size, frameHeaderBytes-1, func(chunkAt int64, chunk []byte) bool {
		for i := 0; ; i++ {
			n := bytes.Index(chunk[i:], salt[:])
			if n < 0 {
				return true
			}
			i += n
			h, ok := decodeFrameHeader(chunk[i:], fr.salt)
			if ok && h.seq > fr.want.frame && (at == 0 || h.syncedFrame > proof.syncedFrame) {
				proof, at = h, chunkAt+int64(i)
			}
		}
	})
	return proof, at, err
}

// prepareToAppend does step 5. It returns the live segment and the prepared one, if any.
func (r *recovery) prepareToAppend() (live, next *segment, err error) {
	if r.tail < 0 {
		if err := r.o.FS.SyncDir(r.o.Dir); err != nil {
			return nil, nil, fmt.Errorf("log directory: %w", err)
		}
		return r.goOnIn(0)
	}
	if err := r.saveCut(); err != nil {
		return nil, nil, fmt.Errorf("saving the torn tail of the log: %w", err)
	}
	live, err = r.rewriteTail()
	if err != nil {
		return nil, nil, fmt.Errorf("rewriting the tail of the log: %w", err)
	}
	if !r.ended {
		return r.withNext(live, r.tail+1)
	}
	if err := live.file.Close(); err != nil {
		return nil, nil, fmt.Errorf("rewriting the tail of the log: %w", err)
	}
	return r.goOnIn(r.tail + 1)
}

// goOnIn makes file i, which is empty, the live segment.
func (r *recovery) goOnIn(i int) (live, next *segment, err error) {
	r.end, r.sealed = segmentHeaderBytes, r.tail < 0 // a log without frames needs no seal
	if live, err = r.reopen(i); err != nil {
		return nil, nil, err
	}
	return r.withNext(live, i+1)
}

// withNext adds file i as the prepared segment, if it is there.
func (r *recovery) withNext(live *segment, i int) (*segment, *segment, error) {
	if i >= len(r.files) {
		return live, nil, nil
	}
	next, err := r.reopen(i)
	if err != nil {
		_ = live.file.Close() // err is the error to report
		return nil, nil, err
	}
	return live, next, nil
}

// checkSuccessors checks how many empty segments follow the tail. Normally one is
// prepared. If the tail has an end frame, the next segment may be live without a frame,
// and another one prepared.
func (r *recovery) checkSuccessors() error {
	behind := len(r.files) - 1 - r.tail
	allowed := 1
	if r.ended || r.tail < 0 {
		allowed = 2
	}
	if behind <= allowed {
		return nil
	}
	lost := r.files[max(r.tail, 0)]
	return r.damage(DamageFrame, lost, max(r.end, segmentHeaderBytes), fmt.Sprintf(
		"the end of the segment is lost: %s exists only if the segment was ended", r.files[len(r.files)-1].name))
}

// reopen opens file i for appending.
func (r *recovery) reopen(i int) (*segment, error) {
	file := r.files[i]
	f, err := r.o.FS.Open(r.o.path(file.name))
	if err != nil {
		return nil, fmt.Errorf("log segment: %w", err)
	}
	s := &segment{header: file.header, name: file.name, file: f}
	if s.header.sizeBytes >= firstSegmentBytes { // nothing tells whether it was only allocated
		s.unwrittenFrom = segmentHeaderBytes
	}
	return s, nil
}

// saveCut copies the torn tail to a new file.
func (r *recovery) saveCut() error {
	if r.cutTo == 0 {
		return nil
	}
	file := r.files[r.tail]
	name, err := r.o.copyPart(file.file, r.cutFrom, r.cutTo, r.o.Dir, cutName(file.name, r.cutFrom))
	if err != nil {
		return err
	}
	r.report.CutBytes = r.cutTo - r.cutFrom
	r.report.CutSavedAs = r.o.path(name)
	return nil
}

const cutMark = ".cut-"

func cutName(segment string, offset int64) string { return fmt.Sprint(segment, cutMark, offset) }

// copyPart copies [from, to) of file to a new durable file in dir and returns its name.
// The name is base, with a number added if that exists already.
func (o *Options) copyPart(file vfs.File, from, to int64, dir, base string) (name string, err error) {
	names, err := o.FS.List(dir)
	if err != nil {
		return "", err
	}
	name = base
	for i := 1; slices.Contains(names, name); i++ {
		name = fmt.Sprintf("%s-%d", base, i)
	}
	return name, vfs.Replace(o.FS, path.Join(dir, name), func(f vfs.File) error {
		w := &chunkWriter{f: f}
		var failed error
		err := scanFile(file, from, to, 0, func(_ int64, chunk []byte) bool {
			failed = w.write(chunk)
			return failed == nil
		})
		if err == nil {
			err = failed
		}
		if err == nil {
			err = w.flush()
		}
		return err
	})
}

// rewriteTail copies the valid frames of the tail to a new file that replaces it.
func (r *recovery) rewriteTail() (*segment, error) {
	return r.rewrite(r.files[r.tail], segmentHeaderBytes, r.end, r.tailWant, r.ended)
}

// rewrite replaces a segment by a new file with its frames in [from, end). The first of
// them must match want. The new file has space for more frames, unless the segment is
// ended. The frames are checked again while they are copied.
func (r *recovery) rewrite(file *segmentFile, from, end int64, want position, ended bool) (*segment, error) {
	h := file.header
	newEnd := segmentHeaderBytes + end - from
	h.sizeBytes = uint64(newEnd)
	if !ended {
		// Only little space: zeroing a large segment would delay the start. The next
		// segment is prepared in the background.
		sizeBytes := min(r.o.SegmentBytes, newEnd+firstSegmentBytes)
		if free, err := r.o.FS.FreeBytes(r.o.Dir); err == nil {
			sizeBytes = min(sizeBytes, free) // so that the server can start on a full disk and free space
		}
		h.sizeBytes = uint64(max(sizeBytes, newEnd+spareBytes))
	}
	content := func(w *chunkWriter) error {
		fr := frameReader{file: file.file, size: end, salt: h.salt, offset: from, want: want}
		for fr.offset < end {
			f, err := fr.next()
			if err != nil {
				return r.readError(file, fr.offset, err)
			}
			if err := w.write(f.raw); err != nil {
				return err
			}
		}
		return nil
	}
	return r.o.makeSegment(h, content, func() bool { return false })
}
