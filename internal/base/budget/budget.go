// Package budget decides who may use the free space of a disk.
//
// Each writer has a class, and must leave what the classes before its own need. So a backup cannot stop new writes,
// new writes cannot stop the checkpoint that frees space, and nothing stops a restart.
//
// The package reads no disk and keeps no state. Its caller measures, and writes right after a grant.
package budget

import "math"

// Class says what disk space is for. An earlier class has priority.
type Class uint8

const (
	Restart    Class = iota // a start copies the live segment of the log
	Finish                  // results of operations that have run, and deletes
	Checkpoint              // snapshots and result files that let older files go
	Write                   // new operations, and other writes that add data
	Backup                  // copies that the store does not need
)

// Unlimited is the free space of a disk that does not tell. If it is full, the write fails instead.
const Unlimited = math.MaxInt64

// Disk is the free space at one moment, and the claims on it.
type Disk struct {
	FreeBytes int64
	// NeedBytes is what each class needs of the free space. Space that it has allocated already does not count.
	NeedBytes [Backup]int64
}

// KeptFrom returns how many bytes a writer of class c must leave free.
func (d Disk) KeptFrom(c Class) (bytes int64) {
	for _, n := range d.NeedBytes[:c] {
		bytes += n
	}
	return bytes
}

// Grant returns how many bytes a writer of class c may use. It is negative if earlier classes lack some.
func (d Disk) Grant(c Class) int64 { return d.FreeBytes - d.KeptFrom(c) }

// PlentyBytes is the free space, beyond the needs of all classes, from which background work may take its time.
const PlentyBytes = 1 << 30

// SmallFileBytes is the size up to which a file counts as a part of a restart. After FLUSHALL, a small snapshot is what
// frees space again. Three such files, two snapshots and an unfinished one, are smaller than the megabyte that a restart
// needs besides its copy of a segment.
const SmallFileBytes = 256 << 10

// GrantSnapshot returns how large a new snapshot of class c may be.
func (d Disk) GrantSnapshot(c Class) int64 { return max(d.Grant(c), min(d.FreeBytes, SmallFileBytes)) }

const (
	// A segment takes at most 1/segmentShare of the space for new writes, because the live segment is never removed.
	segmentShare = 4

	// The log allocates its segments in advance. So on a full disk, the last one is all that class Finish has.
	leastFinishBytes   = 1 << 20
	largestResultBytes = 5 << 20 // Reserve keeps enough of it for a result of 4 MiB, and some small ones
	MostFinishBytes    = 16 << 20
	finishShare        = 8 // of what a checkpoint needs: the more data there is, the more must be deleted
)

// Reserve returns how much of a segment with capacityBytes new writes must leave to class Finish, as long as no segment
// follows it. They get the first 512 KiB, so that they seldom wait while the next one is created.
func Reserve(capacityBytes int64) int64 {
	return min(max(capacityBytes/4, min(capacityBytes, largestResultBytes)-512<<10), MostFinishBytes)
}

// SegmentBytes returns the size of the segment that follows one of liveBytes. It is at most wantedBytes, and smaller
// on a disk that fills up. The caller must still ask for the space.
func (d Disk) SegmentBytes(wantedBytes, liveBytes int64) int64 {
	// Segments do not shrink below the largest result. A disk that never had space for one must work too.
	finishBytes := max(min(d.NeedBytes[Checkpoint]/finishShare, MostFinishBytes), min(liveBytes, largestResultBytes), leastFinishBytes)
	return min(wantedBytes, max(d.Grant(Write)/segmentShare, finishBytes))
}

// WriteBytes returns what class Write needs to go on: the next segment, and space for its records in a checkpoint.
func (d Disk) WriteBytes(wantedBytes, liveBytes int64) int64 {
	return 2 * d.SegmentBytes(wantedBytes, liveBytes)
}
