package clusterops

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"

	"github.com/hapaxkv/hapax/internal/app/store"
	"github.com/hapaxkv/hapax/internal/clientkit/leader"
	"github.com/hapaxkv/hapax/internal/slotmap"
)

// Status describes any Hapax server, with all nodes that belong to it.
type Status struct {
	*Cluster // without groups, it is empty
	Sets     []*ReplicaSet
	// Denied is set if the user may ask about groups, but not about nodes. Sets is incomplete then.
	Denied error
}

// Status asks all nodes. A node that does not answer is no error, as long as another one does.
func (t *Tool) Status(ctx context.Context) (*Status, error) {
	c, err := t.Survey(ctx)
	if err == nil {
		return t.statusOfGroups(ctx, c), ctx.Err()
	}
	set, inspectErr := t.inspect(ctx, t.Seeds)
	switch {
	case inspectErr != nil:
		return nil, inspectErr
	case set.mayBeGroup && !errors.Is(err, store.ErrNoGroups):
		return nil, err // showing this group alone would hide the others
	}
	return &Status{Cluster: &Cluster{}, Sets: []*ReplicaSet{set}}, nil
}

func (t *Tool) statusOfGroups(ctx context.Context, c *Cluster) *Status {
	sets, errs := make([]*ReplicaSet, len(c.Groups)), make([]error, len(c.Groups))
	var asking sync.WaitGroup
	for i, g := range c.Groups {
		asking.Go(func() { sets[i], errs[i] = t.inspectGroup(ctx, g) })
	}
	asking.Wait()
	return &Status{Cluster: c, Denied: cmp.Or(errs...), Sets: slices.DeleteFunc(sets, func(s *ReplicaSet) bool { return s == nil })}
}

// inspectGroup fails only if the user lacks a permission. If no node answers, it lists those that the other groups know.
func (t *Tool) inspectGroup(ctx context.Context, g *Group) (*ReplicaSet, error) {
	down := &ReplicaSet{Group: g.ID, Voters: len(g.Nodes), Nodes: []*Node{}}
	if !g.Located() {
		return down, nil
	}
	for _, n := range g.Nodes {
		down.Nodes = append(down.Nodes, &Node{ID: n.ID, Address: t.Nodes.Address(n), Role: Down})
	}
	set, err := t.inspect(ctx, down.addresses())
	if leader.HasCode(err, "NOPERM") {
		return nil, fmt.Errorf("to see the nodes, the user needs +info and +cluster: %w", err)
	}
	// Another group may run on the machines of a lost one.
	if err != nil || set.Leader() != nil && down.find(func(n *Node) bool { return set.node(n.ID.String()) != nil }) == nil {
		return down, nil
	}
	set.Group = g.ID
	return set, nil
}

// AwaitMayStop waits until one more node may stop in each of the named groups, or without names in all. It returns the
// last status also if it gives up. That is nil if no node has answered.
func (t *Tool) AwaitMayStop(ctx context.Context, names []string) (s *Status, err error) {
	err = t.repeat(ctx, &retry{patience: t.Patience}, func() (err error) {
		s, err = t.Status(ctx)
		if err != nil {
			return refusal(err)
		}
		ids, err := t.Named(ctx, s, names)
		if err != nil {
			return err
		}
		for _, set := range s.Sets {
			if !set.MayStop && (len(ids) == 0 || slices.Contains(ids, set.Group)) {
				return errors.New(set.Verdict())
			}
		}
		return refusal(s.Denied)
	})
	return s, err
}

// Named is Find for any server. Without groups, it only checks that the names are those of nodes.
func (t *Tool) Named(ctx context.Context, s *Status, names []string) ([]slotmap.ID, error) {
	if s.Map != nil {
		return t.Find(ctx, s.Cluster, names...)
	}
	for _, name := range names {
		if s.Sets[0].node(name) == nil {
			return nil, noNode(name)
		}
	}
	return nil, nil
}
