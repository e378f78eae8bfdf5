package wal

import (
	"path"

	"github.com/hapaxkv/hapax/internal/base/budget"
	"github.com/hapaxkv/hapax/internal/base/vfs"
)

// The log measures the disk for package budget, because it knows what a restart and new writes need.

// measure returns the budget of the disk with dir. A restart copies the live segment (rewrite), which has segmentBytes.
func measure(fsys vfs.FS, dir string, segmentBytes int64) (d budget.Disk) {
	var err error
	if d.FreeBytes, err = fsys.FreeBytes(dir); err != nil {
		d.FreeBytes = budget.Unlimited
	}
	d.NeedBytes[budget.Restart] = segmentBytes + firstSegmentBytes
	return d
}

// Budget returns the budget of the log's disk.
func (l *Log) Budget() budget.Disk {
	d := measure(l.o.FS, l.o.Dir, l.largestBytes())
	liveBytes := l.space.used.Load() + l.space.live.Load()
	d.NeedBytes[budget.Checkpoint] = l.o.CheckpointBytes(l.space.live.Load())
	d.NeedBytes[budget.Write] = d.WriteBytes(l.o.SegmentBytes, liveBytes)
	return d
}

// largestBytes returns the size of the live segment, or of the prepared one, which may soon be the live one.
func (l *Log) largestBytes() int64 {
	l.prep.mu.Lock()
	defer l.prep.mu.Unlock()
	return segmentHeaderBytes + frameHeaderBytes + spareBytes + max(l.space.used.Load()+l.space.live.Load(), l.prep.ahead)
}

// BudgetBeforeOpen is Budget for the log in dir, before it is open. It skips files that it cannot read, because Open
// reports them.
func BudgetBeforeOpen(fsys vfs.FS, dir string) budget.Disk {
	found, _ := Segments(fsys, dir)
	largest := int64(0)
	for _, seq := range found[max(len(found)-3, 0):] { // at most two empty segments follow the tail
		if f, err := fsys.OpenRead(path.Join(dir, segmentName(seq))); err == nil {
			sizeBytes, _ := f.Size()
			largest = max(largest, sizeBytes)
			_ = f.Close() // only read from
		}
	}
	return measure(fsys, path.Dir(dir), largest) // a new store has no log directory yet
}

// nextBytes returns the size of the segment after live, or an error if the budget has no space for it.
func (l *Log) nextBytes(live *segmentHeader) (int64, error) {
	liveBytes, growth := int64(live.sizeBytes), int64(segmentGrowth)
	if live.seq > 1 && live.seq-1 == l.prep.endsEarly.Load() {
		growth = 1 // or the log of a quiet store would grow with each purge
	}
	ends, restartBytes := live.seq == l.prep.endsEarly.Load(), liveBytes
	if ends {
		restartBytes = segmentHeaderBytes + l.space.used.Load() // it gets no more frames once the next one exists
	}
	d := measure(l.o.FS, l.o.Dir, restartBytes)
	d.NeedBytes[budget.Checkpoint] = l.o.CheckpointBytes(0)
	size := d.SegmentBytes(min(l.o.SegmentBytes, liveBytes*growth), liveBytes)
	// The new segment gets records too, until the attempt to create the one after it has failed.
	comingBytes := l.space.live.Load() + size
	if ends {
		comingBytes = 0 // it only takes the place of the live one, so that a purge works while writes are refused
	}
	return size, l.refusal(budget.Write, size, comingBytes, max(size, restartBytes))
}

// refusal returns an error if class may not take moreBytes for the prepared segment. The next checkpoint may then have
// comingBytes of further records, and a restart may have to copy a segment of largestBytes.
func (l *Log) refusal(class budget.Class, moreBytes, comingBytes, largestBytes int64) error {
	d := measure(l.o.FS, l.o.Dir, largestBytes)
	d.NeedBytes[budget.Checkpoint] = l.o.CheckpointBytes(comingBytes)
	if moreBytes > d.Grant(class) {
		return vfs.NoSpace(l.o.Dir, d.KeptFrom(class)+moreBytes, d.FreeBytes)
	}
	return nil
}
