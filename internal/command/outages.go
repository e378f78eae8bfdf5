package command

import (
	"sync"
	"sync/atomic"

	"github.com/hapaxkv/hapax/internal/idem/claim"
)

// Outages notices when the server could not renew leases for some time, and gives these leases a
// grace period. Otherwise the first CLAIM after the outage could take over from an owner that is
// alive, and the work would run twice.
//
// It needs no list of causes, and nothing in the log: every long gap between two calls of Serving is
// an outage, and so is the time before the first call. It is safe from any goroutine.
type Outages struct {
	servedMilli atomic.Int64 // T of the last call of Serving
	mu          sync.Mutex   // for changes
	grace       atomic.Pointer[claim.Grace]
}

// OutageRules say what counts as an outage, and what follows from it.
type OutageRules struct {
	GapMilli   int64 // a longer gap is an outage
	GraceMilli int64 // dedup-grace-period: the longest grace period. 0: there is none
}

// Serving notes that the server can renew leases at T. The tick calls it, and so does each CLAIM,
// because a CLAIM may run before the first tick after an outage.
func (o *Outages) Serving(nowMilli int64, rules OutageRules) {
	if rules.GraceMilli == 0 || nowMilli <= o.servedMilli.Load() {
		return
	}
	o.mu.Lock()
	defer o.mu.Unlock()
	gapMilli := nowMilli - o.servedMilli.Load()
	if gapMilli > rules.GapMilli {
		o.grace.Store(&claim.Grace{
			FromMilli:  nowMilli,
			UntilMilli: max(o.Grace().UntilMilli, nowMilli+min(gapMilli, rules.GraceMilli)),
		})
	}
	if gapMilli > 0 {
		o.servedMilli.Store(nowMilli) // after the grace period: who sees this time skips the lock
	}
}

// Missed begins a grace period for leases that another group has had. None could be renewed since fromMilli, and
// that group's own grace period lasts until graceUntilMilli.
func (o *Outages) Missed(fromMilli, nowMilli, graceUntilMilli int64, rules OutageRules) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if rules.GraceMilli > 0 {
		untilMilli := max(o.Grace().UntilMilli, graceUntilMilli, nowMilli+min(nowMilli-fromMilli, rules.GraceMilli))
		o.grace.Store(&claim.Grace{FromMilli: nowMilli, UntilMilli: untilMilli})
	}
}

// Grace returns the grace period after the last outage.
func (o *Outages) Grace() claim.Grace {
	if g := o.grace.Load(); g != nil {
		return *g
	}
	return claim.Grace{}
}
