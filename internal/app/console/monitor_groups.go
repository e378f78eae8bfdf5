package console

import (
	"errors"
	"slices"
	"time"

	"github.com/hapaxkv/hapax/internal/app/store"
	"github.com/hapaxkv/hapax/internal/slotmap"
)

// groupSample is what the leader of one group has said.
type groupSample struct {
	sample
	group  slotmap.Group
	report slotmap.Report // after an error, its State may be nil
}

// newSample keeps err only if no group has answered. Otherwise the page shows the error with its group.
func newSample(at time.Time, status store.Status, err error) sample {
	s := sample{Status: status, at: at, err: err}
	for _, g := range status.Groups {
		own := sample{Status: g.Status, at: at, err: g.Err, members: []string{g.Contact().Address()}}
		for _, n := range g.Nodes {
			if n.ID != g.Contact().ID {
				own.members = append(own.members, n.Address())
			}
		}
		s.groups = append(s.groups, groupSample{own, g.Group.Group, g.Report})
		if g.Err == nil {
			s.err = nil
		}
	}
	return s
}

// lacksGroup reports whether a group has not answered.
func (s sample) lacksGroup() bool {
	return slices.ContainsFunc(s.groups, func(g groupSample) bool { return g.err != nil })
}

// samplesOf returns the history of one group.
func samplesOf(samples []sample, id slotmap.ID) (own []sample) {
	for _, s := range samples {
		if i := slices.IndexFunc(s.groups, func(g groupSample) bool { return g.group.ID == id }); i >= 0 {
			own = append(own, s.groups[i].sample)
		}
	}
	return own
}

// outage returns why the store, or one of its groups, cannot serve at the moment. Otherwise it returns nil.
func (s sample) outage() error {
	if s.Loading {
		return errLoading
	} else if s.err != nil && away(s.err) {
		return s.err
	}
	for _, g := range s.groups {
		if g.err != nil && away(g.err) {
			return g.err
		}
	}
	return nil
}

var errLoading = errors.New("LOADING the store is not ready")
