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

// stopRequest is a request to stop the server, from SHUTDOWN or a signal.
type stopRequest struct {
	mode     command.ShutdownMode
	discards bool          // a client has sent SHUTDOWN NOSAVE, which gives up even the only copy of the data
	refused  chan struct{} // closed if the server continues instead
}

// stops holds the present stop request, if any.
type stops struct {
	mu  sync.Mutex
	now *stopRequest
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
	r.mode.NoSave = r.mode.NoSave || m.NoSave // the first request may wait for a script
	r.discards = r.discards || discards
	return r.refused
}

// tryStop takes the final snapshot, if there must be one. It returns true if the server
// may stop.
//
//  1. It waits for the end of a script, until SHUTDOWN NOSAVE says not to.
//  2. It pauses all connections.
//  3. It cancels a running snapshot, which would lack the latest changes.
//  4. It takes the final snapshot, with everything that was acknowledged.
//  5. If that fails, the server continues as before, unless the request says FORCE. If only a save rule asks for the
//     snapshot, a failed conversion does not keep the server running either.
func (s *Server) tryStop() bool {
	s.stops.mu.Lock()
	r := s.stops.now
	mode := r.mode // a copy, because a second Stop writes to the request
	s.stops.mu.Unlock()
	s.logf(loglevel.Notice, "User requested shutdown...")
	if s.opts.Cluster != nil {
		s.opts.Cluster.Leave()
	}
	// If the data directory was emptied, a rescue file keeps the only copy, and keeps the next start from serving an empty store.
	if !s.savesAtStop(mode) && s.eng.NeedsRescue() {
		mode = command.ShutdownMode{Save: true, Force: true}
	}
	if !s.savesAtStop(mode) {
		return true
	}
	s.pausing.Lock()
	defer s.pausing.Unlock()
	resume := s.pauseBetweenScripts(func() bool { return s.withoutSave(r) })
	if s.withoutSave(r) {
		resume()
		return true
	}
	s.logf(loglevel.Notice, "Saving the final snapshot before exiting.%s", s.quickerStop())
	rescues := s.eng.NeedsRescue()
	err := s.lastSnapshot(mode)
	if !rescues && s.eng.NeedsRescue() { // the directory has gone meanwhile, and that snapshot with it
		err = s.lastSnapshot(mode)
	}
	switch {
	case err == nil:
		s.instance.Seal() // requests sent during the snapshot do not run
		resume()
		return true
	case !mode.Save && s.eng.Snapshots.OnlyBackupFails(err) && s.eng.CheckDir() == nil:
		s.logf(loglevel.Warning, "Exiting without a final snapshot. The log has every write. (%v)", err)
		s.instance.Seal()
		resume()
		return true
	case mode.Force:
		s.logf(loglevel.Warning, "Error trying to save the DB. Exit anyway. (%v)", err)
		resume()
		return true
	}
	s.logf(loglevel.Warning, "Error trying to save the DB, can't exit: %v", err)
	s.stops.mu.Lock()
	s.stops.now = nil
	s.stops.mu.Unlock()
	resume()
	close(r.refused)
	s.Signal()
	return false
}

// quickerStop is advice for an operator whose supervisor kills the server during a long final snapshot, as docker stop does
// after 10 s. Without the log, that snapshot is the only copy of the latest writes.
func (s *Server) quickerStop() string {
	if !s.eng.KeepsLog() || s.eng.CheckDir() != nil {
		return ""
	}
	return " It rewrites all data, which can take long. The log has every write, so you can skip it: set shutdown-on-sigterm nosave"
}

// withoutSave tells whether the requests so far give up the final snapshot.
func (s *Server) withoutSave(r *stopRequest) bool {
	s.stops.mu.Lock()
	noSave, discards := r.mode.NoSave, r.discards
	s.stops.mu.Unlock()
	return discards || noSave && !s.eng.NeedsRescue()
}

// pauseBetweenScripts pauses all connections when no script is suspended, or when giveUp returns true.
func (s *Server) pauseBetweenScripts(giveUp func() bool) (resume func()) {
	for {
		s.instance.EndScript(giveUp)
		resume = (*s.transport.Load()).Pause()
		if !s.eng.Store.Suspended() || giveUp() {
			return resume
		}
		resume() // another one was suspended meanwhile
	}
}

// savesAtStop returns true if the stop needs a final snapshot. While the store is
// loading, everything is already on disk.
func (s *Server) savesAtStop(m command.ShutdownMode) bool {
	rules := s.instance.Tunables().Checkpoint.Save
	return !s.eng.Loading() && !m.NoSave && (m.Save || len(rules) > 0)
}

// lastSnapshot takes the final snapshot. No connection runs commands meanwhile.
func (s *Server) lastSnapshot(mode command.ShutdownMode) error {
	why := cause.Shutdown
	if mode.Force {
		why = cause.Exit
	}
	s.eng.Snapshots.Unschedule(cause.Save, cause.BgSave, cause.Rewrite)
	number, err := s.eng.Snapshots.Start(why)
	for errors.Is(err, snapshotter.ErrRunning) {
		s.snaps.Cancel()
		if err := s.awaitAnyEnd(); err != nil {
			return err
		}
		number, err = s.eng.Snapshots.Start(why)
	}
	if err != nil {
		return err
	}
	if err := s.awaitSnapshot(number); err != nil {
		return err
	}
	_, err = s.snaps.Over(number)
	return err
}

// awaitSnapshot waits for the end of the snapshot with this number, whether it succeeds
// or not.
func (s *Server) awaitSnapshot(number int64) error {
	for {
		if over, _ := s.snaps.Over(number); over {
			return nil
		}
		if err := s.awaitAnyEnd(); err != nil {
			return err
		}
	}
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
