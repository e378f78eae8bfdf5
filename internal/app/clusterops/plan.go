package clusterops

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/hapaxkv/hapax/internal/slotmap"
)

// Refused is an error before anything has changed.
type Refused struct{ error }

func refused(causes ...string) error { return Refused{errors.New(strings.Join(causes, "\n"))} }

// Plan is steps for which the groups are ready.
type Plan struct {
	Steps Steps
	// Functions has the groups that have no functions, each with the group from which it gets them.
	Functions map[slotmap.ID]slotmap.ID

	before slotmap.Runs
}

// Load is an estimate of what some slots of a group have. It assumes that all its slots have the same.
type Load struct{ Keys, SizeBytes, MemoryBytes int64 }

// Load returns what a step moves. The cluster must be from Settle.
func (c *Cluster) Load(s Step) Load {
	from := c.Group(s.From)
	share := func(whole int64) int64 { return whole * int64(s.Slots.Count()) / int64(slotmap.Count(from.Slots)) }
	return Load{share(from.Report.Keys), share(from.Report.SizeBytes), share(from.Report.MemoryBytes)}
}

// Plan refuses steps that the servers would refuse half way. The cluster must be from Settle.
func (t *Tool) Plan(ctx context.Context, c *Cluster, steps Steps) (*Plan, error) {
	p, functions := &Plan{steps, map[slotmap.ID]slotmap.ID{}, c.Map.Runs}, map[slotmap.ID]libraries{}
	causes := lackOfSpace(c, steps)
	for _, s := range steps {
		from, to := c.Group(s.From), c.Group(s.To)
		if to == nil {
			return nil, refused(fmt.Sprintf("group %v was forgotten, and cannot get slots", s.To))
		}
		for _, g := range []*Group{from, to} {
			if functions[g.ID] != nil {
				continue
			}
			var err error
			if functions[g.ID], err = t.libraries(ctx, g); err != nil {
				return nil, err
			}
		}
		if len(functions[to.ID]) == 0 && len(functions[from.ID]) > 0 {
			p.Functions[to.ID], functions[to.ID] = from.ID, functions[from.ID]
		}
		for _, cause := range otherFunctions(from, to, functions[from.ID], functions[to.ID]) {
			if !slices.Contains(causes, cause) {
				causes = append(causes, cause)
			}
		}
	}
	if len(causes) > 0 {
		return nil, refused(causes...)
	}
	return p, nil
}

func lackOfSpace(c *Cluster, steps Steps) (causes []string) {
	for _, g := range c.Groups {
		var memoryBytes, diskBytes int64
		for _, s := range steps {
			if s.To == g.ID {
				memoryBytes, diskBytes = memoryBytes+c.Load(s).MemoryBytes, diskBytes+c.Load(s).SizeBytes
			}
		}
		lacks := func(what string, neededBytes, freeBytes int64) {
			if freeBytes >= 0 && neededBytes > freeBytes {
				causes = append(causes, fmt.Sprintf("%v needs about %s of %s for its new slots, but has only %s free", g, Size(neededBytes), what, Size(freeBytes)))
			}
		}
		lacks("memory", memoryBytes, g.Report.FreeMemoryBytes)
		lacks("disk space", diskBytes, g.Report.FreeDiskBytes)
	}
	return causes
}
