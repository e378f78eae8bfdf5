package groups

import (
	"time"

	"github.com/hapaxkv/hapax/internal/engine/throttle"
	"github.com/hapaxkv/hapax/internal/wal/journal"
)

// Reading records from result files takes a whole processor, and storing them takes much of the target's. So while clients
// write, a source pauses between two reads. Without clients it runs at full speed.

// rest is the part of a source that does this.
type rest struct {
	untilNano int64
	last      journal.LSN // of the group's log, at the last read
}

// mostRest limits the pause after a read that has waited for the disk.
const mostRest = 30 * time.Millisecond

// beginRest is called after a read that has left keys.
func (l *leader) beginRest(src *source) {
	nowNano, last := l.o.Engine.Clock.MonoNano(), l.o.Engine.Last()
	pause := min(time.Duration(throttle.RestFactor()*(nowNano-l.nowNano)), mostRest)
	if last == src.rest.last || src.frozen {
		pause = 0
	}
	src.rest = rest{nowNano + int64(pause), last}
	l.stepWithin(pause)
}

func (l *leader) rests(src *source) bool {
	left := time.Duration(src.rest.untilNano - l.nowNano)
	if left > 0 {
		l.stepWithin(left)
	}
	return left > 0
}
