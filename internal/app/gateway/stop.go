package gateway

import (
	"context"
	"slices"
	"time"

	"github.com/hapaxkv/hapax/internal/app/gateway/attempt"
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
func (s *server) leave(delay time.Duration) {
	s.leaving.Store(true)
	s.notify("STOPPING=1")
	if delay > 0 && len(s.host.Interrupts) == 0 {
		s.log.Info("Not ready, and stopping after stop-delay", "delay", delay.String())
		select {
		case <-time.After(delay):
		case <-s.host.Interrupts:
		}
	}
}

// shutDown ends all work, and closes the ports.
func (s *server) shutDown() error {
	c := s.current.Load().config
	deadline, hasInbox := time.Now().Add(c.StopTimeout), HasInbox(c)
	if !hasInbox {
		s.closePorts()
	}
	s.stop()
	s.log.Info("Stopping", "requests", s.requests.taken.Load())
	defer s.abort()
	if hasInbox {
		s.takeEvents(deadline.Add(-crossingTime)) // the last ones need this time to be stored
		s.closePorts()
	}
	if !s.drain(time.Until(deadline)) {
		s.log.Warn("Cancelling the running requests, because stop-timeout has passed. Find unknown outcomes with hapax ops list",
			"operations", s.operations.taken.Load())
		s.abort()
		s.drain(recordTime)
	}
	s.releaseStore()
	return s.http.Close()
}

// HasInbox reports whether a restart must take care to refuse no webhook.
func HasInbox(c *settings.Gateway) bool {
	return slices.ContainsFunc(c.Routes, func(r *settings.Route) bool { return r.Inbox.On })
}

// takeEvents keeps the ports open while deliveries and operations delay the stop. Some senders, such as GitHub, never
// send a refused event again. The next gateway delivers these events.
func (s *server) takeEvents(deadline time.Time) {
	ctx, cancel := context.WithDeadline(context.Background(), deadline)
	defer cancel()
	admitting, cancel := context.WithTimeout(ctx, admitTime)
	defer cancel()
	if await(admitting, func() bool { return s.deliveries.Running()+s.earlyAttempts.Load() == 0 }) || ctx.Err() != nil {
		return
	}
	s.onlyEvents.Store(true)
	s.log.Info("Still storing webhooks, until the running deliveries and operations have ended. Other requests get 503, except GET and HEAD")
	await(ctx, func() bool { return s.deliveries.Running()+s.earlyAttempts.Load()+s.lateAttempts.Load() == 0 })
}

// runCounted lets a stop know of the attempt.
func (x *exchange) runCounted() attempt.Outcome {
	counter := &x.g.earlyAttempts
	if x.g.stopping.Err() != nil {
		counter = &x.g.lateAttempts
	}
	counter.Add(1)
	defer counter.Add(-1)
	return x.attempt.Run(x.body)
}

// drain reports whether all requests, operations and deliveries have ended in time.
func (s *server) drain(limit time.Duration) bool {
	ctx, cancel := context.WithTimeout(context.Background(), limit)
	defer cancel()
	await(ctx, func() bool { return s.connections.taken.Load() == 0 || time.Since(s.closed) >= crossingTime })
	s.http.SetKeepAlivesEnabled(false)
	if !s.awaitOperations(ctx) {
		return false
	}
	s.releaseStore()
	// Shutdown would drop the first request of a connection without an answer, even if it has arrived.
	arrived := await(ctx, func() bool {
		s.http.SetKeepAlivesEnabled(false) // also closes connections that have been silent for 5 s
		return s.freshConnections.Load() == 0
	})
	return arrived && s.awaitResponses(ctx) && s.awaitOperations(ctx)
}

// awaitOperations waits until nothing needs the store. A response that is not stored would become an unknown outcome.
func (s *server) awaitOperations(ctx context.Context) bool {
	idle := func() bool {
		return await(ctx, func() bool { return s.storeUsers.taken.Load()+s.deliveries.Running() == 0 }) && s.runner.Drain(ctx) == nil
	}
	if s.host.StopStore == nil || !idle() {
		return idle()
	}
	s.storeUsers.max.Store(0) // an operation that began now would lose its store halfway
	return idle()
}

// awaitResponses gives up downloads if they keep the next gateway out: systemd starts it only after this process has ended.
func (s *server) awaitResponses(ctx context.Context) bool {
	ended := make(chan error, 1)
	go func() { ended <- s.http.Shutdown(ctx) }()
	for served := time.Now(); time.Since(served) < queueTime || s.requests.taken.Load() > s.downloads.Load(); {
		select {
		case err := <-ended:
			return err == nil
		case <-time.After(20 * time.Millisecond):
		}
		if s.host.Queued == nil || !s.host.Queued() {
			served = time.Now()
		}
	}
	s.log.Warn("Ending GET requests, because new connections wait for the next gateway", "requests", s.downloads.Load())
	return true
}

// releaseStore lets the next gateway have the own store, and the admin port that it needs too.
func (s *server) releaseStore() {
	if s.host.StopStore != nil {
		s.closeAdmin()
		s.host.StopStore()
	}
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
