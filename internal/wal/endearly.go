package wal

import (
	"errors"

	"github.com/hapaxkv/hapax/internal/base/budget"
	"github.com/hapaxkv/hapax/internal/base/vfs"
)

// A purge ends the live segment early. That gives up the unused part of this segment until snapshots have replaced it, and
// uses up the prepared one. On a tight disk, no further segment would fit, and writes would be refused because of the purge.
// So the prepared segment first gives back most of its space. If that is not enough, the live segment stays.

// EndSegment makes the log leave segment seq with one of its next frames, so that a snapshot can replace all of its records.
// Besides what the log leaves for a checkpoint, workBytes must stay free for the caller. It returns an error, and the
// segment goes on, if the disk lacks this space. If writes are refused already, it needs only the space for a small segment.
// queuedBytes returns the size of the records that were promised space, but are not appended yet.
//
// When the log has left seq, a further call prepares the next segment, so that Budget counts it.
func (l *Log) EndSegment(seq uint64, workBytes int64, queuedBytes func() int64) error {
	p := &l.prep
	p.waiters.Add(1)
	defer p.waiters.Add(-1)
	l.prepareOne()
	p.mu.Lock()
	no, broken := l.mayEnd(seq, workBytes, queuedBytes)
	p.mu.Unlock()
	if broken != nil {
		return l.poison("next segment", broken)
	}
	if no != nil || l.LiveSegment() != seq {
		return no
	}
	p.endsEarly.Store(seq)
	l.prepareOne()
	p.mu.Lock()
	defer p.mu.Unlock()
	for p.making { // p.err is still that of the attempt before
		p.idle.Wait()
	}
	return p.err
}

// mayEnd returns the answer in no, or in broken an error that must poison the log. It is called and returns with prep.mu held.
func (l *Log) mayEnd(seq uint64, workBytes int64, queuedBytes func() int64) (no, broken error) {
	p := &l.prep
	for p.making {
		p.idle.Wait()
	}
	if p.next == nil || p.after.seq != seq || p.endsEarly.Load() == seq || p.stopping {
		return nil, nil
	}
	hadBytes := int64(p.next.header.sizeBytes)
	if no = l.refusalAfter(hadBytes, 0, workBytes); no == nil {
		return nil, nil
	}
	// Records that are accepted but not written yet may count on the prepared segment.
	sizeBytes := budget.Disk{}.SegmentBytes(hadBytes, int64(p.after.sizeBytes)) + queuedBytes() + l.BufferBytes()
	if sizeBytes >= hadBytes {
		return no, nil
	}
	if no = l.refusalAfter(sizeBytes, hadBytes-sizeBytes, workBytes); no != nil {
		return no, nil
	}
	if free, _ := l.DiskFreeBytes(); free < sizeBytes { // both files exist for a moment
		return vfs.NoSpace(l.o.Dir, sizeBytes, free), nil
	}
	err := l.replaceNext(sizeBytes)
	if errors.Is(err, errStopped) || retryable(err) {
		return err, nil
	}
	return nil, err
}

// refusalAfter returns an error unless writes go on when a segment of liveBytes has become the live one, and freedBytes
// more are free. They need the segment after it, and space for another one while the caller works.
func (l *Log) refusalAfter(liveBytes, freedBytes, workBytes int64) error {
	d := measure(l.o.FS, l.o.Dir, liveBytes)
	d.FreeBytes += min(freedBytes, budget.Unlimited-d.FreeBytes)
	d.NeedBytes[budget.Checkpoint] = l.o.CheckpointBytes(0) + workBytes
	nextBytes := d.SegmentBytes(min(l.o.SegmentBytes, liveBytes), liveBytes)
	d.NeedBytes[budget.Checkpoint] = l.o.CheckpointBytes(liveBytes+nextBytes) + workBytes
	if 2*nextBytes > d.Grant(budget.Write) {
		return vfs.NoSpace(l.o.Dir, d.KeptFrom(budget.Write)+2*nextBytes-freedBytes, d.FreeBytes-freedBytes)
	}
	return nil
}

// replaceNext puts a smaller segment in the place of the prepared one. Both are empty, so a start may find either. It is
// called and returns with prep.mu held, but releases it during the writes.
func (l *Log) replaceNext(sizeBytes int64) error {
	p := &l.prep
	old := p.next
	h := old.header
	h.salt, h.sizeBytes = l.o.salt(), uint64(sizeBytes)
	p.making, p.ahead = true, frameCapacity(h.sizeBytes)
	p.mu.Unlock()
	written := false
	next, err := l.o.makeSegment(h, func(w *chunkWriter) error {
		err := w.zeroTo(sizeBytes, l.closing)
		written = err == nil
		return err
	}, l.closing)
	if written {
		_ = old.close() // it is empty
	}
	p.mu.Lock()
	switch {
	case err == nil:
		l.prepared(next)
	case !written:
		l.prepared(old)
	default: // the name may belong to either file, so the segment is created anew
		p.next, p.ahead, p.err = nil, 0, err
		p.failing.Store(true)
	}
	p.making = false
	p.idle.Broadcast()
	return err
}
