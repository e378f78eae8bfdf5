package server

import (
	"cmp"
	"errors"

	"github.com/hapaxkv/hapax/internal/base/alarm"
	"github.com/hapaxkv/hapax/internal/command"
)

// Report returns what INFO reports, without waiting until it is durable.
func (s *Server) Report() *command.Stats {
	return around{s, &s.snaps}.Stats(s.eng.Clock.NowMilli())
}

// Unserving returns why the server cannot even answer reads now, or nil if it can.
func (s *Server) Unserving() error {
	if s.eng.Loading() {
		return errors.New("the store is being loaded")
	}
	if err := cmp.Or(s.instance.Err(), s.eng.Err()); err != nil {
		return err
	}
	if c := s.opts.Cluster; c != nil {
		if r := c.Role(); !r.Serving && !r.Fresh {
			return errors.New("no node of the cluster leads, or this one does not hear it or has not caught up")
		}
	}
	if s.groups != nil && s.groups.Outside() {
		return errors.New("this group has not joined its cluster. The log of its leader says why")
	}
	if s.instance.Sealed() {
		return errors.New("the server stops")
	}
	return nil
}

// Unready returns why the server cannot accept writes now, or nil if it can.
func (s *Server) Unready() error {
	if err := s.Unserving(); err != nil {
		return err
	}
	if o := s.eng.Store.Ownership(); o != nil && o.Doubted && s.groups != nil {
		return errors.New("this group was restored and waits for the others, or is no part of the cluster any more")
	}
	if s.instance.IsBusy(s.eng.Clock.NowMilli()) {
		return s.instance.Busy()
	}
	if raised := s.Alarms(); raised.Stops(alarm.Grow) {
		return errors.New(raised.Reasons())
	}
	return nil
}

// Alarms returns the reasons for which the server refuses writes now.
func (s *Server) Alarms() alarm.Set { return s.instance.Alarms() }
