package operation

import (
	"sync"
	"time"
)

// MaxGrace is long enough for an owner to give up one call that hangs, and to make another.
const MaxGrace = 10 * time.Second

// Outages notes when a store does not answer, and computes a grace period after that.
//
// During an outage no owner can renew its lease. A server gives owners time after its own outages, but it
// cannot see a broken network. So a process that has seen an outage takes over no operation during the grace
// period. Outages is safe from any goroutine, and its zero value is ready.
type Outages struct {
	mu       sync.Mutex
	failed   bool      // a call has failed since answered
	answered time.Time // the last answer. Before the first one, the silence has no known beginning
	graceEnd time.Time
}

// Note takes the result of a call.
func (o *Outages) Note(sent, now time.Time, answered bool, lease time.Duration) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if answered && !o.failed {
		o.answered = sent
	}
	// A living owner has two thirds of its lease left, so shorter outages need no grace. Otherwise
	// a network that fails now and then would keep the operations of dead owners for ever.
	if silence := now.Sub(o.answered); answered && silence > lease/2 {
		if end := now.Add(2 * min(silence, MaxGrace/2)); end.After(o.graceEnd) {
			o.graceEnd = end
		}
	}
	if o.failed = !answered; answered {
		o.answered = now
	}
}

// Calm reports that the last call was answered, and that no owner waits for its turn.
func (o *Outages) Calm(now time.Time) bool {
	o.mu.Lock()
	defer o.mu.Unlock()
	return !o.failed && !now.Before(o.graceEnd)
}

// Grace returns for how long owners may still be waiting for their turn, or 0.
func (o *Outages) Grace(now time.Time) time.Duration {
	o.mu.Lock()
	defer o.mu.Unlock()
	return max(o.graceEnd.Sub(now), 0)
}

// GroupOutages has the Outages of each group of a cluster. With one for all, the answers of the others would hide
// that one group is out of reach. Its zero value is ready.
type GroupOutages struct {
	first  Outages
	others sync.Map
}

// Of takes a name from leader.GroupOf. A new leader has another one, but then the server gives the owners time.
func (g *GroupOutages) Of(group string) *Outages {
	if group == "" {
		return &g.first
	}
	o, known := g.others.Load(group)
	if !known {
		o, _ = g.others.LoadOrStore(group, new(Outages))
	}
	return o.(*Outages)
}
