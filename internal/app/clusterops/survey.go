// Package clusterops shows and changes the nodes of a cluster, and moves slots between its groups, for hapax cluster.
//
// What it promises: It keeps no state. So after any interruption, a new plan goes on from where the slots are. It moves
// no slot that the plan has not shown.
//
// What it assumes: The servers decide. Whatever it has seen may be out of date, and then they refuse its request.
package clusterops

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/hapaxkv/hapax/internal/app/store"
	"github.com/hapaxkv/hapax/internal/slotmap"
)

// Tool works on one cluster.
type Tool struct {
	Nodes store.Nodes
	// Seeds are the addresses in the URL of the store. Without groups, the other nodes are found through them.
	Seeds []string
	// Patience is how long it tries again while nothing advances.
	Patience time.Duration
	// Progress gets a line about what it does or waits for, many times a second.
	Progress func(line string)
}

// Cluster is what the groups have said at about one time.
type Cluster struct {
	Map    *slotmap.State // all that they know together
	Groups []*Group       // without those that were forgotten, in the order of their first slots
}

// Group is a group of a Cluster.
type Group struct {
	slotmap.Group
	Slots   []slotmap.Range
	Address string          // of its leader, or of the last one known
	Report  *slotmap.Report // of its leader
	Err     error           // why Report is nil
}

func (g *Group) String() string { return fmt.Sprintf("group %v at %s", g.ID, g.Address) }

// Group returns nil if there is no such group, or if it was forgotten.
func (c *Cluster) Group(id slotmap.ID) *Group {
	if i := slices.IndexFunc(c.Groups, func(g *Group) bool { return g.ID == id }); i >= 0 {
		return c.Groups[i]
	}
	return nil
}

// IDs returns the ids of the groups, but for some.
func (c *Cluster) IDs(except ...slotmap.ID) (ids []slotmap.ID) {
	for _, g := range c.Groups {
		if !slices.Contains(except, g.ID) {
			ids = append(ids, g.ID)
		}
	}
	return ids
}

// Survey asks the leader of each group. A group that does not answer is no error.
func (t *Tool) Survey(ctx context.Context) (*Cluster, error) {
	found, err := t.Nodes.Groups(ctx)
	if err = cmp.Or(ctx.Err(), err); err != nil {
		return nil, err
	}
	c := &Cluster{}
	for _, g := range found {
		switch r := g.Report; {
		case r.State == nil:
		case r.Joining:
			return nil, notJoined(t.Nodes.Address(g.Contact()), r)
		case c.Map == nil:
			c.Map = r.State.Clone()
		case c.Map.Cluster != r.State.Cluster:
			return nil, fmt.Errorf("%v belongs to another cluster than group %v", &g.Group, c.Map.Self)
		default:
			c.Map.Merge(r.State)
		}
	}
	if c.Map == nil {
		return nil, errors.New("no group answers")
	}
	for _, known := range c.Map.Groups {
		if !known.Gone {
			c.Groups = append(c.Groups, t.group(known, c.Map.Runs, found))
		}
	}
	slices.SortStableFunc(c.Groups, func(a, b *Group) int { return a.firstSlot() - b.firstSlot() })
	return c, nil
}

func (t *Tool) group(known slotmap.Group, runs slotmap.Runs, found []store.Group) *Group {
	g := &Group{Group: known, Slots: runs.Of(known.ID), Address: t.Nodes.Address(known.Contact())}
	switch i := slices.IndexFunc(found, func(f store.Group) bool { return f.ID == known.ID }); {
	case i < 0:
		g.Err = fmt.Errorf("%v is not known to the groups that answer", g)
	case found[i].Err != nil:
		g.Err = fmt.Errorf("%v does not answer: %w", g, found[i].Err)
	default:
		g.Group, g.Report, g.Address = found[i].Group, &found[i].Report, t.Nodes.Address(found[i].Contact())
	}
	return g
}

func (g *Group) firstSlot() int {
	if len(g.Slots) == 0 {
		return slotmap.Slots
	}
	return g.Slots[0].First
}

func notJoined(address string, r slotmap.Report) error {
	return errors.New(strings.Join(append([]string{"the group of " + address + " has not joined its cluster yet"}, r.Problems...), ". "))
}

// answerTimeout is for the commands that a node answers at once.
const answerTimeout = 10 * time.Second

func (t *Tool) ask(ctx context.Context, address string, args ...any) (any, error) {
	ctx, cancel := context.WithTimeout(ctx, answerTimeout)
	defer cancel()
	return t.Nodes.Do(ctx, address, args...)
}
