package delivery

import (
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"github.com/hapaxkv/hapax/internal/app/inbox"
	"github.com/hapaxkv/hapax/internal/clientkit/operation"
)

const (
	// pollPause is how soon a gateway with few routes notices what other gateways and operators have done.
	pollPause = 250 * time.Millisecond
	// pollRoutes is how many routes one poll asks about. So more routes make each wait longer, and cost no more:
	// with 500 idle routes, an operator's retry or resume can take 4 s.
	pollRoutes = 32
)

// poller wakes the idle deliverers whose inboxes have events. It must poll, because the gateways and tools of earlier
// releases announce nothing. An event that this gateway stores, and a retry that it knows of, wait for no poll.
type poller struct {
	store inbox.Store
	queue []*Inbox // the one that has waited longest for a poll is first

	asking  sync.Map // the names of the groups that have not answered their last poll
	running sync.WaitGroup
}

func (p *poller) run(ctx context.Context) {
	defer p.running.Wait()
	ticker := time.NewTicker(pollPause)
	defer ticker.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-ticker.C:
		}
		for group, batch := range p.nextBatches() {
			p.asking.Store(group, true)
			p.running.Go(func() {
				defer p.asking.Delete(group)
				p.poll(ctx, batch)
			})
		}
	}
}

// nextBatches returns the inboxes whose turn it is, by their group. A group that is down delays no other one (E6).
func (p *poller) nextBatches() map[string][]*Inbox {
	var taken []*Inbox
	batches := map[string][]*Inbox{}
	p.queue = slices.DeleteFunc(p.queue, func(in *Inbox) bool {
		if len(taken) == pollRoutes || !in.deliverer.idle.Load() {
			return false
		}
		group := p.store.GroupOfRoute(in.name)
		_, busy := p.asking.Load(group)
		if !busy {
			taken, batches[group] = append(taken, in), append(batches[group], in)
		}
		return !busy
	})
	p.queue = append(p.queue, taken...)
	return batches
}

// poll leaves errors to the deliverers: each finds out whether its own inbox fails, and when it works again.
func (p *poller) poll(ctx context.Context, batch []*Inbox) {
	ctx, cancel := context.WithTimeout(ctx, operation.DefaultTimeout)
	defer cancel()
	backlogged, err := p.store.Backlogged(ctx, namesOf(batch)...)
	if errors.Is(ctx.Err(), context.Canceled) {
		return
	}
	for _, in := range batch {
		if err != nil || in.deliverer.failing.Raised() || slices.Contains(backlogged, in.name) {
			signal(in.deliverer.polled)
		}
	}
}

func namesOf(all []*Inbox) (names []string) {
	for _, in := range all {
		names = append(names, in.name)
	}
	return names
}

// signal does not wait, because one pending signal is enough.
func signal(to chan<- struct{}) {
	select {
	case to <- struct{}{}:
	default:
	}
}
