package server

import (
	"context"
	"errors"

	"github.com/hapaxkv/hapax/internal/base/loglevel"
	"github.com/hapaxkv/hapax/internal/engine"
	"github.com/hapaxkv/hapax/internal/transport"
)

// Serve runs the server until ctx ends, Stop is called, or a fatal error happens. An
// orderly stop accepts no new connections, finishes the round, syncs and closes. A
// poisoned log is an error (I8). If the store is not recovered yet, Serve recovers it,
// and during a long load, commands return LOADING. Call Listen before Serve, and close the
// engine after it.
func (s *Server) Serve(ctx context.Context) error {
	if len(s.listeners) == 0 {
		return errors.New("not listening")
	}
	t, err := transport.New(s.instance, transport.Options{Kind: s.opts.Backend, Loops: s.opts.IOLoops, NoURing: s.opts.NoURing, Lender: s.opts.Lender})
	if err != nil {
		return err
	}
	s.transport.Store(&t)
	var recovered chan error
	if s.eng.Loading() {
		recovered = s.beginRecovery(ctx)
	} else {
		s.connectLog()
	}
	if err := t.Start(s.listeners); err != nil {
		if recovered != nil { // the engine cannot be closed during recovery
			s.eng.StopRecovery()
			<-recovered
		}
		return err
	}
	stopLeaderPort := transport.ServeLeaderPort(s.instance, s.relay(), t, s.forLeader)
	stopGroups := s.serveGroups()
	err = s.await(ctx, recovered)
	stopGroups()
	if err != nil {
		s.instance.Fail(err)
	}
	for _, l := range s.listeners {
		l.Close()
	}
	stopLeaderPort()
	t.Halt()
	s.halted.Store(true)
	// The last commit may have failed.
	if err := s.instance.Err(); err != nil {
		return err
	}
	return s.eng.Err()
}

// await returns when the server must stop, with nil for an orderly stop. recovered is nil if no
// recovery runs.
func (s *Server) await(ctx context.Context, recovered chan error) error {
	stop := false
	for {
		// The engine cannot be closed during recovery, so wait for its end. If a node of a cluster loads
		// its store again later, Close waits for that.
		if stop && recovered == nil {
			return nil
		}
		if stop {
			s.eng.StopRecovery()
		}
		done := ctx.Done()
		if stop {
			done = nil
		}
		select {
		case err := <-recovered:
			recovered = nil
			if stop && errors.Is(err, engine.ErrStopped) {
				s.logf(loglevel.Notice, "Stopped while the log was being loaded; nothing was changed")
				return nil
			}
			if err != nil {
				return err
			}
			s.logf(loglevel.Notice, "Ready to accept connections")
			if s.opts.Ready != nil {
				s.opts.Ready()
			}
		case <-done:
			stop = true
		case <-s.stop:
			stop = s.tryStop()
		case <-s.instance.Failed():
			return s.instance.Err()
		}
	}
}

// beginRecovery returns when the store is loaded, or has proved to be large. The first clients wait in the listeners'
// queues meanwhile, because many programs fail on LOADING, which Redis never answers with little data. A node of a cluster
// must answer at once, because its recovery can depend on other nodes.
func (s *Server) beginRecovery(ctx context.Context) (recovered chan error) {
	recovered, ended := make(chan error, 1), make(chan struct{})
	go func() {
		defer close(ended)
		recovered <- s.recover()
	}()
	if s.opts.Cluster == nil {
		select {
		case <-ended:
		case <-s.eng.LoadsLong():
		case <-ctx.Done():
		}
	}
	return recovered
}

func (s *Server) recover() error {
	defer s.instance.ReportPanic("recovery")
	if err := s.eng.Recover(); err != nil {
		return err
	}
	s.snaps.loaded.Store(s.eng.Snapshots.Status().LastKeys)
	s.connectLog()
	s.logAdvanced()
	return nil
}

// connectLog makes the log report its progress to the connections that wait for it. The
// log exists only after recovery has opened it.
func (s *Server) connectLog() {
	if s.eng.Journal() == nil {
		return
	}
	s.eng.Journal().OnDurable(s.logAdvanced)
	s.retuning.Lock() // otherwise this could overwrite a policy that is set at the same time
	defer s.retuning.Unlock()
	s.eng.Log().SetPolicy(s.instance.Tunables().Fsync)
}
