package process

import (
	"context"
	"slices"
	"time"

	"github.com/hapaxkv/hapax/internal/app/gateway"
	"github.com/hapaxkv/hapax/internal/app/gateway/settings"
)

const (
	// recordTime is for storing the outcomes of cancelled operations. With the defaults of stop-delay and stop-timeout,
	// a stop takes 28 s at most. Kubernetes kills a pod after 30 s.
	recordTime = 5 * time.Second
	// crossingTime lets a request arrive that its client has sent on an open connection just as the stop began.
	crossingTime = 500 * time.Millisecond
	// queueTime is how long downloads may go on while new connections wait for this process to end.
	queueTime = 2 * time.Second
	// admitTime is how long new operations may begin while the ports stay open for an inbox. Most stops are over by then.
	// A later operation could be cancelled at stop-timeout, and get an unknown outcome.
	admitTime = 2 * time.Second
)

// LongestStop returns how long a gateway with these times can keep its own store after SIGTERM.
func LongestStop(delay, timeout time.Duration) time.Duration {
	const closeTime = 2 * time.Second
	return delay + timeout + recordTime + closeTime
}

// leave turns unready, and serves on until the load balancers have noticed.
func (p *Process) leave(delay time.Duration) {
	p.Gateway.EndKeepAlives()
	p.leaving.Store(true)
	p.notify("STOPPING=1")
	if delay > 0 && len(p.host.Interrupts) == 0 {
		p.log.Info("Not ready, and stopping after stop-delay", "delay", delay.String())
		select {
		case <-time.After(delay):
		case <-p.host.Interrupts:
		}
	}
}

// shutDown ends all work, and closes the ports.
func (p *Process) shutDown() error {
	c := p.Gateway.Config()
	deadline, hasInbox := time.Now().Add(c.StopTimeout), HasInbox(c)
	if !hasInbox {
		p.closePorts()
	}
	p.Gateway.BeginStop()
	p.log.Info("Stopping", "requests", p.Gateway.Work().Requests)
	defer p.Gateway.Abort()
	if hasInbox {
		p.takeEvents(deadline.Add(-crossingTime)) // the last ones need this time to be stored
		p.closePorts()
	}
	if !p.drain(time.Until(deadline)) {
		p.log.Warn("Cancelling the running requests, because stop-timeout has passed. Find unknown outcomes with hapax ops list",
			"operations", p.Gateway.Work().Operations)
		p.Gateway.Abort()
		p.drain(recordTime)
	}
	p.releaseStore()
	return p.http.Close()
}

// HasInbox reports whether a restart must take care to refuse no webhook.
func HasInbox(c *settings.Gateway) bool {
	return slices.ContainsFunc(c.Routes, func(r *settings.Route) bool { return r.Inbox.On })
}

// takeEvents keeps the ports open while deliveries and operations delay the stop. Some senders, such as GitHub, never
// send a refused event again. The next gateway delivers these events.
func (p *Process) takeEvents(deadline time.Time) {
	ctx, cancel := context.WithDeadline(context.Background(), deadline)
	defer cancel()
	admitting, cancel := context.WithTimeout(ctx, admitTime)
	defer cancel()
	if p.awaitWork(admitting, func(w gateway.Work) bool { return w.Deliveries+w.EarlyAttempts == 0 }) || ctx.Err() != nil {
		return
	}
	p.Gateway.TakeOnlyEvents()
	p.log.Info("Still storing webhooks, until the running deliveries and operations have ended. Other requests get 503, except GET and HEAD")
	p.awaitWork(ctx, func(w gateway.Work) bool { return w.Deliveries+w.EarlyAttempts+w.LateAttempts == 0 })
}

// drain reports whether all requests, operations and deliveries have ended in time.
func (p *Process) drain(limit time.Duration) bool {
	ctx, cancel := context.WithTimeout(context.Background(), limit)
	defer cancel()
	await(ctx, func() bool { return p.Gateway.Work().Connections == 0 || time.Since(p.closed) >= crossingTime })
	p.http.SetKeepAlivesEnabled(false)
	if !p.awaitOperations(ctx) {
		return false
	}
	p.releaseStore()
	// Shutdown would drop the first request of a connection without an answer, even if it has arrived.
	arrived := await(ctx, func() bool {
		p.http.SetKeepAlivesEnabled(false) // also closes connections that have been silent for 5 s
		return p.Gateway.Work().FreshConnections == 0
	})
	return arrived && p.awaitResponses(ctx) && p.awaitOperations(ctx)
}

// awaitOperations waits until nothing needs the store. A response that is not stored would become an unknown outcome.
func (p *Process) awaitOperations(ctx context.Context) bool {
	idle := func() bool {
		return p.awaitWork(ctx, func(w gateway.Work) bool { return w.StoreUsers+w.Deliveries == 0 }) && p.Gateway.Drain(ctx) == nil
	}
	if p.host.StopStore == nil || !idle() {
		return idle()
	}
	p.Gateway.RefuseStoreUsers() // an operation that began now would lose its store halfway
	return idle()
}

// awaitResponses gives up downloads if they keep the next gateway out: systemd starts it only after this process has ended.
func (p *Process) awaitResponses(ctx context.Context) bool {
	ended := make(chan error, 1)
	go func() { ended <- p.http.Shutdown(ctx) }()
	for served := time.Now(); time.Since(served) < queueTime || p.Gateway.Work().Requests > p.Gateway.Work().Downloads; {
		select {
		case err := <-ended:
			return err == nil
		case <-time.After(20 * time.Millisecond):
		}
		if p.host.Queued == nil || !p.host.Queued() {
			served = time.Now()
		}
	}
	p.log.Warn("Ending GET requests, because new connections wait for the next gateway", "requests", p.Gateway.Work().Downloads)
	return true
}

// releaseStore lets the next gateway have the own store, and the admin port that it needs too.
func (p *Process) releaseStore() {
	if p.host.StopStore != nil {
		p.closeAdmin()
		p.host.StopStore()
	}
}

func (p *Process) awaitWork(ctx context.Context, ended func(gateway.Work) bool) bool {
	return await(ctx, func() bool { return ended(p.Gateway.Work()) })
}

// await reports whether something has happened before ctx ended.
func await(ctx context.Context, happened func() bool) bool {
	for !happened() {
		if ctx.Err() != nil {
			return false
		}
		time.Sleep(5 * time.Millisecond)
	}
	return true
}
