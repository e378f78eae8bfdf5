package wal

import (
	"errors"
	"fmt"
	"io/fs"
	"math"
	"slices"
	"sync"

	"github.com/hapaxkv/hapax/internal/wal/journal"
)

// Segments are removed when a snapshot has replaced them. The first record of each
// segment is read at the start and updated at each rotation, so removal needs no reading.

// segmentStart is what the keeper remembers of a segment.
type segmentStart struct {
	seq   uint64
	first journal.LSN // the record that it begins with
	bytes int64       // size of its frames; for the live segment, spaceCounters.used is right
}

// keeper remembers which segments exist, and removes them.
type keeper struct {
	mu     sync.Mutex
	starts []segmentStart // ascending; the last one is the live segment

	removing sync.Mutex // one RemoveBefore at a time; taken before mu
	obsolete []uint64   // segments that Open did not read
	unsynced bool       // a file was removed, but the directory not synced yet
}

// starts returns what recovery learned about the segments up to the live one. If it is
// not known where a segment begins, because it cannot be read, it counts as empty. Then
// one segment too many may be kept, but never one too few.
func (r *recovery) starts(live *segment) []segmentStart {
	out := r.older
	for _, file := range r.files {
		if file.header.seq < live.header.seq {
			out = append(out, segmentStart{seq: file.header.seq, first: file.first, bytes: file.bytes})
		}
	}
	last := segmentStart{seq: live.header.seq, first: r.last + 1, bytes: r.end - segmentHeaderBytes}
	for _, file := range r.files {
		if file.header.seq == last.seq && file.frames > 0 {
			last.first = file.first
		}
	}
	out = append(out, last)
	for i := len(out) - 2; i >= 0; i-- {
		if out[i].first == 0 {
			out[i].first = out[i+1].first
		}
	}
	return out
}

// began records a new live segment, which begins with record first.
func (k *keeper) began(seq uint64, first journal.LSN, beforeBytes int64) {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.starts[len(k.starts)-1].bytes = beforeBytes
	k.starts = append(k.starts, segmentStart{seq: seq, first: first})
}

// holding returns the newest segment that begins with lsn or an earlier record, or else
// the oldest segment.
func (k *keeper) holding(lsn journal.LSN) uint64 {
	k.mu.Lock()
	defer k.mu.Unlock()
	for i := len(k.starts) - 1; i > 0; i-- {
		if k.starts[i].first <= lsn {
			return k.starts[i].seq
		}
	}
	return k.starts[0].seq
}

// ID returns the number that identifies this log in all its segments.
func (l *Log) ID() uint64 { return l.id }

// Sync syncs everything appended so far, whatever the policy. It returns after the sync,
// or when the log has failed.
func (l *Log) Sync() error {
	if err := l.Commit(l.Last()); err != nil {
		return err
	}
	return l.syncWritten()
}

// LiveSegment returns the number of the segment that gets the next frame, if it has space.
func (l *Log) LiveSegment() uint64 { return l.keep.holding(math.MaxUint64) }

// FirstLSN returns the oldest record that the log still holds. If it holds none, this is
// the next record.
func (l *Log) FirstLSN() journal.LSN { return l.keep.oldest().first }

// SegmentFor returns the oldest segment that must stay so that a start can read the log
// from record lsn on. If possible, it is the segment with the record before lsn, because
// that record is on disk. A segment whose first frame can still be lost in a power cut is
// no safe beginning. Pass the result as Options.FirstSegment, with lsn as FirstLSN.
func (l *Log) SegmentFor(lsn journal.LSN) uint64 {
	return l.keep.holding(min(max(lsn, 1)-1, l.Synced()))
}

// RemoveBefore removes segments below seq, oldest first. It never removes one that is in
// use, or the newest one with a synced record. When it returns nil, the removal is
// durable. It may run during commits.
//
// Before the call, it must be durable on disk that the next start passes seq or a later
// segment as Options.FirstSegment, because after a crash some of the files may still
// exist.
func (l *Log) RemoveBefore(seq uint64) (removed int, err error) {
	k := &l.keep
	k.removing.Lock()
	defer k.removing.Unlock()
	for len(k.obsolete) > 0 && k.obsolete[0] < seq {
		if err := l.removeSegment(k.obsolete[0]); err != nil {
			return removed, err
		}
		k.obsolete = k.obsolete[1:]
		removed++
	}
	seq = min(seq, l.SegmentFor(math.MaxUint64))
	for {
		oldest := k.oldest()
		if oldest.seq >= seq {
			break
		}
		if err := l.removeSegment(oldest.seq); err != nil {
			return removed, err
		}
		k.forgetOldest()
		l.stats.sizeBytes.Add(-oldest.bytes)
		l.stats.segments.Add(-1)
		removed++
	}
	if !k.unsynced {
		return removed, nil
	}
	if err := l.o.FS.SyncDir(l.o.Dir); err != nil {
		return removed, fmt.Errorf("removing segments of the log: %w", err)
	}
	k.unsynced = false
	return removed, nil
}

// removeSegment is called with k.removing held.
func (l *Log) removeSegment(seq uint64) error {
	name := l.o.path(segmentName(seq))
	if err := l.o.FS.Remove(name); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("removing %s: %w", name, err)
	}
	l.keep.unsynced = true
	return nil
}

func (k *keeper) oldest() segmentStart {
	k.mu.Lock()
	defer k.mu.Unlock()
	return k.starts[0]
}

func (k *keeper) forgetOldest() {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.starts = k.starts[1:]
}

// BytesSince estimates how many bytes of the log the records from lsn on take. It is
// exact if a segment begins with lsn. Within a segment, it assumes that all records have
// the same size.
func (l *Log) BytesSince(lsn journal.LSN) int64 {
	end := journal.LSN(l.written.lsn.Load()) + 1
	k := &l.keep
	k.mu.Lock()
	defer k.mu.Unlock()
	var sum int64
	for i, s := range slices.Backward(k.starts) {
		if i == len(k.starts)-1 {
			s.bytes = l.space.used.Load()
		}
		if s.first >= lsn {
			sum += s.bytes
			end = s.first
			continue
		}
		if lsn < end {
			sum += int64(float64(s.bytes) * float64(end-lsn) / float64(end-s.first))
		}
		break
	}
	return sum
}

// WritingSinceNano returns when the current write, sync or wait for the next segment
// began, on the clock of Options.MonoNano. If there are several, it is the oldest; if
// there is none, 0. Safe from any goroutine.
func (l *Log) WritingSinceNano() int64 {
	var since int64
	for _, at := range []int64{l.busy.write.Load(), l.busy.sync.Load(), l.busy.wait.Load()} {
		if at != 0 && (since == 0 || at < since) {
			since = at
		}
	}
	return since
}
