package session

import (
	"time"

	"github.com/hapaxkv/hapax/internal/command"
)

const (
	expireStepBuckets = 64
	expireManyRatio   = 16 // more reclaimed entries per step are many
)

// expireSlice is how long one call of Expire may take: a millisecond for each unit of effort, but
// at most a quarter of the time between two ticks. With hz 100 and effort 10, calls of 10 ms left
// no time for clients: one request in ten took over 4 ms, and the slowest 60 ms.
func (t *Tunables) expireSlice() time.Duration {
	tick := time.Duration(t.TickMilli()) * time.Millisecond
	return min(time.Duration(t.ActiveExpireEffort)*time.Millisecond, tick/4)
}

// Expire removes expired entries until it has visited all keys or its time is over. It
// returns true if many more entries have probably expired. During CLIENT PAUSE it does nothing.
func (ex *Executor) Expire(startNano int64) bool {
	if ex.pauseNow() != nil {
		return false
	}
	limit := startNano + int64(ex.tun.expireSlice())
	steps, reclaimed := 0, 0
	for {
		n, wrapped := ex.expireStep(expireStepBuckets)
		steps, reclaimed = steps+1, reclaimed+n
		now := ex.instance.Engine.Clock.MonoNano()
		ex.tally.Counters[command.ExpireNano] += now - startNano
		startNano = now
		if wrapped {
			return false
		}
		if now >= limit {
			ex.tally.Counters[command.ExpireStops]++
			return reclaimed > steps*expireManyRatio
		}
		if steps >= expireMaxSteps {
			return false // the clock stands still, so the time limit cannot end the loop
		}
	}
}

// ExpireLittle replaces Expire while nothing can have expired. It keeps the figures current that the walk provides.
func (ex *Executor) ExpireLittle() {
	if ex.pauseNow() == nil {
		ex.expireStep(1)
	}
}

func (ex *Executor) expireStep(buckets int) (reclaimed int, wrapped bool) {
	ex.tx.Begin(ex.ctx.NowMilli, 0)
	reclaimed, wrapped = ex.tx.ExpireStep(buckets)
	ex.tx.End()
	ex.observe(nil)
	return reclaimed, wrapped
}

const expireMaxSteps = 4096
