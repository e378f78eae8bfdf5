package wal

import (
	"errors"
	"sync"
	"sync/atomic"

	"github.com/hapaxkv/hapax/internal/base/budget"
	"github.com/hapaxkv/hapax/internal/wal/journal"
)

// preparer prepares the segment after the live one. So a frame is written to space that
// is already allocated and zeroed: its sync is cheap, and a full disk is noticed before
// the log needs the space.
type preparer struct {
	mu   sync.Mutex
	idle *sync.Cond // making became false, or after changed
	// after is the live segment. It is nil during a rotation, so that a segment is only
	// prepared when the last one before the live one has its end frame. So recovery never
	// finds two empty segments after one without an end frame.
	after *segmentHeader
	// next is the prepared segment, with a durable name, or nil. making means that a
	// goroutine is creating it. err is why the last attempt failed.
	next     *segment
	making   bool
	stopping bool
	err      error
	failing  atomic.Bool // err is not nil
	// ahead is the space in next. It stays set during a rotation, until next is the live
	// segment.
	ahead   int64
	reserve int64 // the part of ahead that MayGrow does not use
	want    chan struct{}
	// endsEarly is the number of a segment that ends with the next frame, see EndSegment.
	endsEarly atomic.Uint64
	// bulk means that the next segment is only allocated. See allocate.go.
	bulk atomic.Bool
	// waiters counts the rotations and purges that need the next segment now, and the writes that create or enlarge it.
	// Writes that wait for another goroutine are in busySince.
	waiters atomic.Int32
}

// mustRotate tells whether a frame of this size must go to the next segment. Space for the
// end frame is kept. A frame that is larger than a segment goes to an empty one, which
// grows, unless the next segment was enlarged for it.
func (l *Log) mustRotate(frameBytes int) bool {
	end := l.w.offset + int64(frameBytes) + controlFrameBytes
	fits, used := end <= int64(l.w.live.header.sizeBytes), l.w.offset > segmentHeaderBytes
	switch {
	case fits && (!used || l.prep.endsEarly.Load() != l.w.live.header.seq):
		return false
	case !fits && used:
		return true
	}
	l.prep.mu.Lock()
	defer l.prep.mu.Unlock()
	return int64(frameBytes)-frameHeaderBytes <= l.prep.ahead
}

// rotate ends the live segment and continues in the next:
//
//  1. The next segment exists, and its name is durable.
//  2. The end frame is written. If a segment has one but no successor, the successor was lost.
//  3. The old segment is synced completely. From now on nothing in it may be cut off.
//  4. Frames go to the new segment. Its first byte proves that step 3 happened.
func (l *Log) rotate() error {
	next, err := l.nextSegment()
	if err != nil {
		return l.poison("next segment", err)
	}
	if err := l.writeControl(controlEnd); err != nil {
		return errors.Join(err, next.file.Close())
	}
	if err := l.syncWritten(); err != nil {
		return errors.Join(err, next.file.Close())
	}
	l.syncMu.Lock() // the ticker may be syncing the live file
	usedBytes := l.w.offset - segmentHeaderBytes
	l.w.live, l.w.offset, l.w.direct.at = next, segmentHeaderBytes, 0
	l.syncMu.Unlock()
	l.noteBulk(usedBytes)
	ended := l.place.began(next) // before the keeper may remove the old segment
	l.keep.began(next.header.seq, journal.LSN(l.written.lsn.Load())+1, usedBytes)
	l.stats.segments.Add(1)
	l.prepareAfter(&next.header)
	l.closeEnded(ended)
	return nil
}

// nextSegment returns the prepared segment. If there is none, it waits for it or creates
// it.
func (l *Log) nextSegment() (*segment, error) {
	p := &l.prep
	p.mu.Lock()
	defer p.mu.Unlock()
	p.waiters.Add(1)
	defer p.waiters.Add(-1)
	for p.making {
		p.idle.Wait()
	}
	if p.next == nil {
		_ = l.makeNext(func() bool { return false }) // an error is in p.err
	}
	next := p.next
	if next == nil {
		return nil, p.err
	}
	p.next, p.after = nil, nil
	return next, nil
}

// prepareAfter records that live is the live segment now, and asks for the one after it.
func (l *Log) prepareAfter(live *segmentHeader) {
	l.prep.mu.Lock()
	l.prep.after = live
	l.becameLive(l.w.live, l.w.offset)
	l.prep.ahead = 0
	l.prep.idle.Broadcast()
	l.prep.mu.Unlock()
	l.wantSegment()
}

// makeNext creates the segment after the live one. It is called and returns with prep.mu
// held, but releases it during the writes.
func (l *Log) makeNext(stopped func() bool) error {
	p := &l.prep
	live := p.after
	size, err := l.nextBytes(live)
	if err != nil {
		p.err = err
		p.failing.Store(true)
		return err
	}
	h := segmentHeader{
		version: formatVersion, logID: live.logID, seq: live.seq + 1,
		salt: l.o.salt(), sizeBytes: uint64(size),
	}
	unwrittenFrom := int64(0)
	content := func(w *chunkWriter) (err error) {
		unwrittenFrom, err = l.fill(w, size, stopped)
		return err
	}
	p.making = true
	p.mu.Unlock()
	next, err := l.o.makeSegment(h, content, stopped)
	p.mu.Lock()
	p.making, p.err = false, err
	p.failing.Store(err != nil)
	if err == nil {
		l.prepared(next)
		next.unwrittenFrom = unwrittenFrom
	}
	p.idle.Broadcast()
	return err
}

// prepared makes s the next segment. It has the reserve from now on. prep.mu is held.
func (l *Log) prepared(s *segment) {
	p := &l.prep
	p.next, p.ahead = s, frameCapacity(s.header.sizeBytes)
	p.reserve = budget.Reserve(p.ahead)
	l.space.reserve.Store(margin(l.space.capacity.Load()))
}

// wantSegment asks the goroutine that prepares segments for the next one.
func (l *Log) wantSegment() {
	select {
	case l.prep.want <- struct{}{}:
	default:
	}
}

// prepareSegments runs until the log is closed.
func (l *Log) prepareSegments() {
	for {
		select {
		case <-l.stop:
			return
		case <-l.prep.want:
			l.prepareOne()
		}
	}
}

func (l *Log) prepareOne() {
	if err := l.tryPrepare(); err != nil {
		_ = l.poison("next segment", err) // errors are in Err
	}
}

// tryPrepare creates the next segment if there is none. It returns only errors that
// another attempt cannot solve.
func (l *Log) tryPrepare() error {
	p := &l.prep
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.after == nil || p.next != nil || p.making || p.stopping || l.Err() != nil {
		return nil
	}
	failedBefore := p.err != nil
	err := l.makeNext(l.unhurried())
	switch {
	case err == nil || errors.Is(err, errStopped):
		return nil
	case !retryable(err):
		return err
	case !failedBefore:
		l.logf("the next segment of the log could not be created, so writes that add data are refused: %v", err)
	}
	return nil
}
