package server

import (
	"time"

	"github.com/hapaxkv/hapax/internal/base/clock"
	"github.com/hapaxkv/hapax/internal/base/loglevel"
	"github.com/hapaxkv/hapax/internal/groups"
)

// connectGroups gives a node of a cluster its part in several groups.
func (s *Server) connectGroups() {
	if s.opts.Network == nil {
		return
	}
	at := func(level loglevel.Level) func(string, ...any) {
		return func(format string, args ...any) { s.logf(level, format, args...) }
	}
	s.groups = groups.New(groups.Options{
		Engine: s.eng, Cluster: s.opts.Cluster, Network: s.opts.Network, Host: s.instance,
		Logf: at(loglevel.Notice), Warnf: at(loglevel.Warning), Tiny: s.opts.TinyMoves,
	})
	s.instance.Groups = s.groups
}

// ReceiveFromGroup takes a message that a node has posted through Options.Network. It never waits.
func (s *Server) ReceiveFromGroup(message []byte) {
	if s.groups != nil {
		s.groups.Receive(message)
	}
}

// StepGroups does the work with other groups that is due, and returns the time until the next call. Without Serve,
// nothing else runs it. Whoever pauses the commands also pauses this.
func (s *Server) StepGroups() (pause time.Duration) {
	defer s.instance.ReportPanic("groups")
	pause, commit := time.Second, false
	s.pausing.Lock()
	if !s.instance.Sealed() && s.instance.Err() == nil {
		pause, commit = s.groups.Step()
	}
	s.pausing.Unlock()
	if commit {
		s.eng.Group().Journal.Kick()
	}
	return pause
}

// serveGroups calls StepGroups until stop is called.
func (s *Server) serveGroups() (stop func()) {
	if s.groups == nil {
		return func() {}
	}
	end, ended := make(chan struct{}), make(chan struct{})
	go func() {
		defer close(ended)
		for {
			ticks, stopTicks := clock.NewTicker(max(s.StepGroups(), time.Microsecond))
			select {
			case <-end:
				stopTicks()
				return
			case <-ticks:
			case <-s.groups.Woken():
			}
			stopTicks()
		}
	}()
	return func() {
		close(end)
		<-ended
		s.pausing.Lock()
		defer s.pausing.Unlock()
		s.groups.Stop()
	}
}
