package wal

import (
	"errors"
	"fmt"
	"slices"
)

// End is a place in a log: all that comes after it was not written yet at some moment.
type End struct {
	Segment string // file name
	Offset  int64
}

// ErrNoEnd means that the frames of a log do not end cleanly. It is damaged or torn, or its writer was in the
// middle of a frame, or has gone on in a segment that is not listed.
var ErrNoEnd = errors.New("the log has no clean end")

// FindEnd returns where the log in o.Dir ended at some moment during the call. Another process may be appending to
// it. With zeros in place of all later bytes, the files are a log that does not change. It reads only the last
// segments, and never hides damage: then it returns an error, and Inspect says more.
func FindEnd(o Options) (End, error) {
	o.setDefaults()
	r := &recovery{o: o, tail: -1}
	defer r.closeFiles()
	found, err := r.listSegments()
	if err != nil {
		return End{}, err
	}
	for i, f := range slices.Backward(found) {
		file, err := r.openFile(f.name)
		if err != nil {
			return End{}, err
		}
		offset, ended, err := file.endOfFrames()
		switch {
		case err != nil:
			return End{}, fmt.Errorf("%s: %w", o.path(file.name), err)
		case ended && i == len(found)-1:
			return End{}, ErrNoEnd
		case offset > segmentHeaderBytes || i == 0:
			return End{file.name, offset}, nil
		}
	}
	return End{}, nil // there is no log
}

// endOfFrames returns the offset after the last valid frame, and whether that frame ends the segment.
func (s *segmentFile) endOfFrames() (offset int64, ended bool, err error) {
	fr := frameReader{file: s.file, size: s.size, salt: s.header.salt, offset: segmentHeaderBytes}
	for err == nil {
		var f frame
		if f, err = fr.next(); err == nil {
			ended = f.control(f.payload) == controlEnd
		}
	}
	if !errors.Is(err, errNotAFrame) {
		return 0, false, err
	}
	offset = fr.offset
	last, err := lastNonZero(s.file, offset, s.size)
	if err != nil || last < offset {
		return offset, ended, err
	}
	// If the frame is valid now, it was only being written.
	fr.buf = nil
	if _, err = fr.next(); errors.Is(err, errNotAFrame) {
		err = ErrNoEnd
	}
	return offset, ended, err
}

// ZerosFrom returns the offset from which the segment with this name was not written yet at e. It returns false for an
// earlier segment, and for any other file.
func (e End) ZerosFrom(name string) (offset int64, ok bool) {
	switch seq, _ := parseSegmentName(name); {
	case seq == 0 || e.Segment == "" || name < e.Segment:
		return 0, false
	case name == e.Segment:
		return e.Offset, true
	}
	return segmentHeaderBytes, true
}
