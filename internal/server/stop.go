package server

import (
	"errors"
	"fmt"
	"sync"

	"github.com/hapaxkv/hapax/internal/base/loglevel"
	"github.com/hapaxkv/hapax/internal/command"
	"github.com/hapaxkv/hapax/internal/engine/cause"
	"github.com/hapaxkv/hapax/internal/engine/snapshotter"
)

// stopRequest is a request to stop the server, from SHUTDOWN or a signal. Later ones join it while it waits for a script.
type stopRequest struct {
	mode     command.ShutdownMode // of the first
	noSave   bool                 // one of them gives up the final snapshot
	discards bool                 // a client has sent SHUTDOWN NOSAVE, which gives up even the only copy of the data
	refused  chan struct{}        // closed if the server continues instead
}

// stopPlan is what a stop does.
type stopPlan struct {
	writes, rescues bool // a final snapshot, and whether that is a rescue file
	exits           bool // even if that fails
}

// plan decides a stop. While the store is loading, everything is already on disk. A rescue keeps the only copy, and keeps
// the next start from serving an empty store. But a stop that has not asked for a file is never refused.
func (r stopRequest) plan(loading, hasSaveRules, needsRescue bool) stopPlan {
	asked := !r.mode.NoSave && (r.mode.Save || hasSaveRules)
	switch {
	case loading, r.discards:
		return stopPlan{}
	case needsRescue:
		return stopPlan{writes: true, rescues: true, exits: r.mode.Force || !asked}
	}
	return stopPlan{writes: asked && !r.noSave, exits: r.mode.Force}
}

// stops holds the present stop request, if any.
type stops struct {
	mu  sync.Mutex
	now *stopRequest
}

// request returns a copy of the present request, because a second Stop writes to it.
func (s *stops) request() stopRequest {
	s.mu.Lock()
	defer s.mu.Unlock()
	return *s.now
}

// Stop asks for an orderly stop and returns at once. If the server continues because
// its final snapshot failed, refused is closed. Stop is safe from any goroutine.
//
// Stop is for signals. Their mode was configured when the log had every write, so NoSave does not skip a rescue.
func (s *Server) Stop(m command.ShutdownMode) (refused <-chan struct{}) {
	return s.requestStop(m, false)
}

func (s *Server) requestStop(m command.ShutdownMode, discards bool) (refused <-chan struct{}) {
	s.stops.mu.Lock()
	defer s.stops.mu.Unlock()
	r := s.stops.now
	if r == nil {
		r = &stopRequest{mode: m, refused: make(chan struct{})}
		s.stops.now = r
		s.stop <- struct{}{} // never blocks: there is only one request at a time
	}
	r.noSave, r.discards = r.noSave || m.NoSave, r.discards || discards
	return r.refused
}

// tryStop writes the final snapshot or the rescue file, if there must be one. It returns true if the server may stop.
//
//  1. It waits for the end of a script, until SHUTDOWN NOSAVE says not to.
//  2. It pauses all connections.
//  3. It cancels a running snapshot, which would lack the latest changes.
//  4. It takes the final snapshot, with everything that was acknowledged. The directory can vanish meanwhile, so it asks again.
//  5. If that fails, the server continues as before, unless the request says FORCE. If only a save rule asks for the
//     snapshot, a failed conversion does not keep the server running either.
func (s *Server) tryStop() bool {
	s.logf(loglevel.Notice, "User requested shutdown...")
	if s.opts.Cluster != nil {
		s.opts.Cluster.Leave()
	}
	loading, hasSaveRules := s.eng.Loading(), len(s.instance.Tunables().Checkpoint.Save) > 0
	ask := func() stopPlan { return s.stops.request().plan(loading, hasSaveRules, s.eng.NeedsRescue()) }
	if !ask().writes {
		return true
	}
	s.pausing.Lock()
	defer s.pausing.Unlock()
	plan, resume := s.pauseBetweenScripts(ask)
	if !plan.writes {
		resume()
		return true
	}
	s.logf(loglevel.Notice, "Saving the final snapshot before exiting.%s", s.quickerStop())
	err := s.lastSnapshot(plan)
	for next := ask(); next != plan && next.writes; next = ask() {
		plan, err = next, s.lastSnapshot(next)
	}
	switch r := s.stops.request(); {
	case err == nil:
		s.instance.Seal() // requests sent during the snapshot do not run
	case !r.mode.Save && s.eng.Snapshots.OnlyBackupFails(err) && !s.eng.DirGone():
		s.logf(loglevel.Warning, "Exiting without a final snapshot. The log has every write. (%v)", err)
		s.instance.Seal()
	case plan.exits:
		s.logf(loglevel.Warning, "Error trying to save the DB. Exit anyway. (%v)", err)
	default:
		s.logf(loglevel.Warning, "Error trying to save the DB, can't exit: %v", err)
		s.stops.mu.Lock()
		s.stops.now = nil
		s.stops.mu.Unlock()
		resume()
		close(r.refused)
		s.Signal()
		return false
	}
	resume()
	return true
}

// quickerStop is advice for an operator whose supervisor kills the server during a long final snapshot, as docker stop does
// after 10 s. Without the log, that snapshot is the only copy of the latest writes.
func (s *Server) quickerStop() string {
	if !s.eng.KeepsLog() || s.eng.DirGone() {
		return ""
	}
	return " It rewrites all data, which can take long. The log has every write, so you can skip it: set shutdown-on-sigterm nosave"
}

// pauseBetweenScripts pauses all connections when no script is suspended, or when the stop needs no file any more.
func (s *Server) pauseBetweenScripts(ask func() stopPlan) (plan stopPlan, resume func()) {
	for {
		s.instance.EndScript(func() bool { return !ask().writes })
		resume = (*s.transport.Load()).Pause()
		if plan := ask(); !plan.writes || !s.eng.Store.Suspended() {
			return plan, resume
		}
		resume() // another one was suspended meanwhile
	}
}

// lastSnapshot writes what the plan says. No connection runs commands meanwhile.
func (s *Server) lastSnapshot(plan stopPlan) error {
	start := func() (int64, error) { return s.eng.Snapshots.Start(cause.Shutdown) }
	if plan.rescues {
		start = func() (int64, error) { return s.eng.Snapshots.StartRescue(plan.exits) }
	}
	s.eng.Snapshots.Unschedule(cause.Save, cause.BgSave, cause.Rewrite)
	number, err := start()
	for errors.Is(err, snapshotter.ErrRunning) {
		s.snaps.Cancel()
		if err = s.awaitAnyEnd(); err == nil {
			number, err = start()
		}
	}
	for ; err == nil; err = s.awaitAnyEnd() {
		if over, failure := s.snaps.Over(number); over {
			return failure
		}
	}
	return err
}

// awaitAnyEnd returns when some snapshot has ended since the last call.
func (s *Server) awaitAnyEnd() error {
	select {
	case <-s.snaps.ended:
		return nil
	case <-s.instance.Failed():
		return fmt.Errorf("the server failed during the final snapshot: %w", s.instance.Err())
	}
}
