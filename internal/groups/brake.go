package groups

import (
	"time"

	"github.com/hapaxkv/hapax/internal/shard"
	"github.com/hapaxkv/hapax/internal/slotmap"
)

// Clients may change slots more quickly than the target takes the changes, and then the move would never end. So their
// changes get at most half of what the target takes. When they are too far ahead, the source freezes the slots until the
// target has caught up, and thaws them again.

// brake is the part of a source that does this.
type brake struct {
	owedBytes int64 // that the target must confirm, so that the changes so far have had only their half

	changedBytes, confirmed int64 // when owedBytes was counted
}

// mostBraked is how long requests wait at a time. It is short, because the last freeze may follow at once.
const mostBraked = mostFrozen / 2

// applyBrake freezes or thaws the slots of a move that has no seal yet.
func (l *leader) applyBrake(src *source) {
	b, changedBytes := &src.brake, src.export.ChangedBytes()
	advanced := src.confirmed > b.confirmed
	*b = brake{max(b.owedBytes+2*(changedBytes-b.changedBytes)-(src.confirmed-b.confirmed), 0), changedBytes, src.confirmed}
	switch {
	case src.frozen && b.owedBytes == 0:
		l.thaw(src)
	case !src.frozen && advanced && b.owedBytes > 4*int64(l.sizes.windowBytes): // nobody waits for a target that stands still
		l.exclusively(func(*shard.Tx) { l.freeze(src) })
		l.stepWithin(mostBraked)
	}
}

// freeze needs LockAll.
func (l *leader) freeze(src *source) {
	if !src.frozen {
		src.export.Freeze()
		src.frozen, src.frozenNano, src.frozenMilli = true, l.nowNano, l.nowMilli
	}
}

func (l *leader) thaw(src *source) {
	if src.frozen {
		l.o.Host.Missed(src.frozenMilli, 0) // first, because a rival's claim may wait for the thaw too
		src.frozen = false
		src.export.Thaw()
		l.o.Host.SlotsChanged()
	}
}

// limitFreeze runs in every step, also while the log hangs.
func (l *leader) limitFreeze() {
	src := l.source
	if src == nil || !src.frozen {
		return
	}
	limit := mostFrozen
	if src.seal == nil {
		limit = mostBraked
	}
	switch left := limit - time.Duration(l.nowNano-src.frozenNano); {
	case left > 0:
		l.stepWithin(left)
	case src.seal == nil:
		l.thaw(src)
		src.brake.owedBytes = 0 // so that the requests which have waited get their turn
	default:
		l.cancel(failed("%v"+slotmap.SlowTarget+"%v", l.state().Group(src.To), mostFrozen))
	}
}
