package wal

import (
	"time"

	"github.com/hapaxkv/hapax/internal/base/budget"
)

// chunkRest is the pause between two chunks while a segment is created. A commit at the
// same time as a chunk takes several times as long as others. Without pauses, this would
// be one in a hundred commits of a single client.
const chunkRest = 8 * time.Millisecond

// spreadTime is the sum of all pauses for one segment, if there is time. With chunkRest alone, its zeros come within a
// second, and most of the slow commits under an ordinary load fall into that second.
const spreadTime = 10 * time.Second

// unhurried returns a function like closing that also pauses between chunks, unless the
// segment is needed soon.
func (l *Log) unhurried() (stopped func() bool) {
	zeroedBytes := int64(0)
	return func() bool {
		chunkBytes := int64(zeroChunkBytes)
		if l.gentle() {
			chunkBytes = gentleChunkBytes
		}
		if zeroedBytes > 0 {
			l.rest(l.restBefore(chunkBytes, zeroedBytes))
		}
		zeroedBytes += chunkBytes
		return l.closing()
	}
}

// restBefore returns the pause before a chunk. It is long only while the zeros are well ahead of the writes, because
// otherwise the remaining ones would come without any pause. On a disk that fills up, the segment claims its space quickly.
func (l *Log) restBefore(chunkBytes, zeroedBytes int64) time.Duration {
	short := chunkRest * time.Duration(chunkBytes) / zeroChunkBytes
	capacityBytes := l.space.capacity.Load()
	ahead := zeroedBytes/3 >= capacityBytes-l.space.live.Load()
	growing := capacityBytes < l.o.SegmentBytes/2 // the live segment may be much smaller than the next
	if !ahead || growing || l.hurried() || l.Budget().Grant(budget.Backup) < budget.PlentyBytes+l.o.SegmentBytes {
		return short
	}
	return max(short, spreadTime*time.Duration(chunkBytes)/time.Duration(max(l.o.SegmentBytes, DefaultSegmentBytes)))
}

// rest sleeps for d, but ends within chunkRest if the segment is needed or the log closes.
func (l *Log) rest(d time.Duration) {
	for ; d > 0 && !l.hurried() && !l.closing(); d -= chunkRest {
		time.Sleep(min(d, chunkRest))
	}
}

// gentle tells whether to fill the next segment in small chunks. A commit may have to wait for the sync of a chunk. On a
// fast disk, a large chunk makes that commit several times slower. On a slow disk, each sync takes long whatever its
// size, so large chunks are better.
func (l *Log) gentle() bool {
	const fastSyncMicro = 2000
	syncMicro := l.SyncLatencyMicro() // 0 before the first commit
	return syncMicro > 0 && syncMicro < fastSyncMicro && !l.hurried()
}

// hurried tells whether the next segment is needed now or soon.
func (l *Log) hurried() bool {
	reserve := l.space.reserve.Load()
	// After a failed attempt, writes do not wait for the segment. They are refused until it exists.
	awaited := l.awaited() || l.prep.failing.Load()
	return l.o.Inline || awaited || l.space.live.Load()-reserve < (l.space.capacity.Load()-reserve)/3
}
