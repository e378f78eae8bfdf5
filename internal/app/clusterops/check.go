package clusterops

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/hapaxkv/hapax/internal/slotmap"
)

// doubt is how long a finding must last. Slots move between two answers, and an election takes a second or two.
const doubt = 3 * time.Second

// findings compares the States of the leaders that have answered.
func (c *Cluster) findings() (f slotmap.Findings) {
	var states []*slotmap.State
	for _, g := range c.Groups {
		if g.Report != nil {
			states = append(states, g.Report.State)
		}
	}
	if len(states) > 0 {
		f = slotmap.Check(states)
	}
	return f
}

// Problems returns what the groups say is wrong, and which ones do not answer.
func (c *Cluster) Problems() (problems []string) {
	for _, g := range c.Groups {
		if g.Err != nil {
			problems = append(problems, g.Err.Error())
			continue
		}
		for _, p := range g.Report.Problems {
			problems = append(problems, fmt.Sprintf("%v: %s", g, p))
		}
	}
	return problems
}

// Warnings returns what is wrong, but stops no move.
func (c *Cluster) Warnings() (warnings []string) {
	for _, g := range c.Groups {
		if g.Report == nil {
			continue
		}
		if g.Report.LacksJoin {
			warnings = append(warnings, fmt.Sprintf("%v has a node without cluster-join. If that group loses its data, it can serve all slots, "+
				"and operations can run again. Name all groups in cluster-join on every node. See docs/operating/groups.md", g))
		}
		for _, user := range g.Report.DifferentPasswords {
			warnings = append(warnings, fmt.Sprintf("the user %q has no password that all nodes accept, so its clients can fail "+
				"after a move or a failover. See docs/operating/rotation.md", user))
		}
	}
	slices.Sort(warnings)
	return slices.Compact(warnings)
}

// Findings is the result of Check.
type Findings struct {
	Problems []string
	Lost     []slotmap.Range // no group serves them, or will by itself
}

func (c *Cluster) check() Findings {
	f := c.findings()
	for _, g := range f.Missing { // c.Problems says that it does not answer, which sounds less like a loss
		f.Problems = slices.DeleteFunc(f.Problems, func(p string) bool { return strings.HasPrefix(p, g.String()) })
	}
	found := Findings{Problems: slices.Concat(c.Problems(), f.Problems)}
	for _, r := range f.Lost {
		if n := len(found.Lost); n > 0 && found.Lost[n-1].Last+1 == r.First {
			found.Lost[n-1].Last = r.Last
		} else {
			found.Lost = append(found.Lost, r.Range)
		}
	}
	return found
}

// Check returns what is wrong in each of its surveys during some seconds.
func (t *Tool) Check(ctx context.Context) (c *Cluster, f Findings, err error) {
	errFound := errors.New("asking again, to be sure")
	c, err = t.until(ctx, &retry{patience: doubt}, func(c *Cluster) error {
		if f = c.check(); len(f.Problems) > 0 {
			return errFound
		}
		return nil
	})
	if err != nil && err != errFound {
		return nil, f, err
	}
	differences, err := t.differences(ctx, c)
	f.Problems = append(f.Problems, differences...)
	return c, f, err
}

// Settle returns the cluster when no move runs. It refuses a cluster in which Check would find a fault.
func (t *Tool) Settle(ctx context.Context) (*Cluster, error) {
	doubts := &retry{patience: doubt}
	return t.until(ctx, &retry{patience: max(t.Patience, doubt)}, func(c *Cluster) error {
		if f := c.check(); len(f.Problems) > 0 {
			if err := doubts.after(ctx, refused(f.Problems...)); err != nil {
				return final{err}
			}
			return errors.New(f.Problems[0])
		}
		doubts.advanced()
		return errors.Join(c.Moves()...)
	})
}
