package wal

import (
	"cmp"
	"errors"
	"io/fs"

	"github.com/hapaxkv/hapax/internal/base/budget"
	"github.com/hapaxkv/hapax/internal/base/vfs"
	"github.com/hapaxkv/hapax/internal/wal/journal"
)

// A full disk must be noticed before a record is appended. When its frame is written, it
// is too late to refuse the record, and the log would fail.
//
// Space that was filled with zeros before can certainly be written: the rest of the live
// segment, and the whole prepared segment. Before appending, a caller asks one of two
// functions:
//
//   - MayGrow is for writes that can be refused. It says no as soon as the next segment cannot be
//   created. The last part of a segment is the reserve. MayGrow waits for the next segment
//   rather than use the reserve, so that the reserve is complete when the disk is full.
//   - MayAppend is for results, deletes and for changes that the server makes itself. It says no when the
//   reserve is used up too.
//
// Both take the size of what will be appended, because a batch is written as one frame,
// and a frame must fit in one segment. If a batch is larger than the prepared segment,
// that segment is enlarged.

// spareBytes is the space for an end frame and a seal.
const spareBytes = 2 * controlFrameBytes

// storeFreeBytes stores how much space s has after offset end. Only the leader and recovery call
// it.
func (l *Log) storeFreeBytes(s *segment, end int64) {
	l.space.used.Store(end - segmentHeaderBytes)
	l.space.live.Store(max(int64(s.header.sizeBytes)-end-spareBytes, 0))
}

// frameCapacity returns how many bytes of records fit in an empty segment of this size.
func frameCapacity(sizeBytes uint64) int64 {
	return int64(sizeBytes) - segmentHeaderBytes - frameHeaderBytes - spareBytes
}

// becameLive stores the space of s, whose frames end at offset end. No segment follows it yet.
func (l *Log) becameLive(s *segment, end int64) {
	capacity := max(int64(s.header.sizeBytes)-end-spareBytes, 0)
	l.space.capacity.Store(capacity)
	l.space.reserve.Store(budget.Reserve(capacity)) // first, because ask reads it after the space
	l.storeFreeBytes(s, end)
}

// margin returns what MayGrow leaves beside sizeBytes for callers that ask at the same time.
func margin(sizeBytes int64) int64 { return min(sizeBytes/4, budget.MostFinishBytes) }

// ReserveBytes returns how much space is left in the live segment.
func (l *Log) ReserveBytes() int64 { return l.space.live.Load() }

// DiskFreeBytes returns how much space is left on the disk.
func (l *Log) DiskFreeBytes() (int64, error) { return l.o.FS.FreeBytes(l.o.Dir) }

// SpaceErr returns why the next segment could not be prepared, or nil.
func (l *Log) SpaceErr() error {
	l.prep.mu.Lock()
	defer l.prep.mu.Unlock()
	return l.prep.err
}

// MayGrow tells whether a write that can be refused may append sizeBytes. This is the
// size of all its records, plus 16 bytes for each. While the log cannot grow, MayGrow
// returns a SpaceError. It may wait for a segment that is being created, or create one.
// Do not call it between Lock and Unlock.
//
// The answer is for a caller that appends right after it. Callers that do this at the
// same time share the reserve.
func (l *Log) MayGrow(sizeBytes int64) error { return l.ask(sizeBytes, true) }

// MayAppend is like MayGrow, but for changes that must continue while the log cannot
// grow. They may use the reserve.
func (l *Log) MayAppend(sizeBytes int64) error { return l.ask(sizeBytes, false) }

func (l *Log) ask(sizeBytes int64, grow bool) error {
	// Normally it fits in the live segment. Only the locks below are expensive.
	need := l.BufferBytes() + sizeBytes + 2*frameHeaderBytes
	if !l.prep.failing.Load() && need <= l.space.live.Load()-l.space.reserve.Load() && l.failed.Load() == nil {
		return nil
	}
	err, broken := l.askPreparer(sizeBytes, grow)
	if broken != nil {
		return l.poison("next segment", broken)
	}
	return err
}

// askPreparer returns the answer in no, or in broken an error that must poison the log.
func (l *Log) askPreparer(sizeBytes int64, grow bool) (no, broken error) {
	p := &l.prep
	p.mu.Lock()
	defer p.mu.Unlock()
	if l.o.Inline && p.err != nil && p.next == nil {
		// Without a ticker, this is the place to try again. Errors in p.err can be
		// retried.
		if err := l.makeNext(l.closing); err != nil && !retryable(err) {
			return nil, err
		}
	}
	for l.Err() == nil && !p.stopping {
		need := l.BufferBytes() + sizeBytes + 2*frameHeaderBytes
		switch {
		case grow && p.err != nil:
			return &journal.SpaceError{Err: p.err}, nil
		case l.fits(need, grow):
			return nil, nil
		case p.err != nil:
			return &journal.SpaceError{Exhausted: true, Err: p.err}, nil
		case p.making || p.after == nil:
			l.waitForPreparer()
			continue
		}
		var err error
		if p.waiters.Add(1); p.next == nil {
			err = l.makeNext(l.closing)
		} else {
			err = l.enlargeNext(need, grow)
		}
		p.waiters.Add(-1)
		switch {
		case err == nil || errors.Is(err, errStopped):
		case !retryable(err):
			return nil, err
		default:
			return &journal.SpaceError{Err: err}, nil
		}
	}
	return l.Err(), nil
}

// fits tells whether need bytes fit in the live or the prepared segment. It is called
// with prep.mu held.
func (l *Log) fits(need int64, grow bool) bool {
	live, ahead := l.space.live.Load(), l.prep.ahead
	if grow {
		live -= l.space.reserve.Load()
		ahead -= l.prep.reserve
	}
	return need <= max(live, ahead)
}

// enlargeNext enlarges the prepared segment for a frame with needBytes of records. The
// header on disk keeps the smaller size. It is called and returns with prep.mu held, but
// releases it during the write.
func (l *Log) enlargeNext(needBytes int64, grow bool) error {
	p := &l.prep
	next := p.next
	had := int64(next.header.sizeBytes)
	size, class := had+needBytes+margin(needBytes)-frameCapacity(next.header.sizeBytes), budget.Finish
	if grow {
		size, class = size+p.reserve, budget.Write
	}
	if err := l.refusal(class, size-had, l.space.live.Load()+size, size); err != nil {
		return err
	}
	p.making = true
	p.mu.Unlock()
	w := &chunkWriter{f: next.file, off: had}
	var err error
	if l.awaited() {
		err = w.allocateTo(size)
	}
	allocated := w.off == size
	if err == nil {
		err = w.zeroTo(size, l.closing)
	}
	if err == nil {
		err = next.file.Sync()
	}
	if err != nil {
		_ = next.file.Truncate(had) // the zeros are harmless, but take space
	}
	p.mu.Lock()
	p.making = false
	if err == nil {
		next.header.sizeBytes = uint64(size)
		if allocated {
			next.unwrittenFrom = cmp.Or(next.unwrittenFrom, had)
		}
		p.ahead = frameCapacity(next.header.sizeBytes)
	}
	p.idle.Broadcast()
	return err
}

// waitForPreparer waits until a segment was created, or became the live one. It is called
// and returns with prep.mu held.
func (l *Log) waitForPreparer() {
	l.busy.wait.CompareAndSwap(0, max(l.now(), 1))
	l.prep.idle.Wait()
	l.busy.wait.Store(0)
}

// closing tells whether Close was called.
func (l *Log) closing() bool {
	l.prep.mu.Lock()
	defer l.prep.mu.Unlock()
	return l.prep.stopping
}

// retryable tells whether creating a segment may be tried again later. Nothing was stored
// in the failed file, so this is safe. Errors that mean a broken disk end the log (I8).
func retryable(err error) bool {
	return vfs.IsNoSpace(err) || vfs.IsBusy(err) || errors.Is(err, vfs.ErrGone) ||
		errors.Is(err, fs.ErrNotExist) // rm -r has not reached the live segment yet
}
