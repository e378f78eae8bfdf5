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
	p, setups := &Plan{steps, map[slotmap.ID]slotmap.ID{}, c.Map.Runs}, map[slotmap.ID]*setup{}
	causes := lackOfSpace(c, steps)
	for _, s := range steps {
		for _, id := range []slotmap.ID{s.From, s.To} {
			if setups[id] == nil {
				var err error
				if setups[id], err = t.setup(ctx, c.Group(id)); err != nil {
					return nil, err
				}
			}
		}
		from, to := setups[s.From], setups[s.To]
		if len(to.functions) == 0 && len(from.functions) > 0 {
			p.Functions[s.To], to.functions = s.From, from.functions
		}
		for _, cause := range from.differences(to) {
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
				memoryBytes, diskBytes = memoryBytes+c.Load(s).MemoryBytes, diskBytes+2*c.Load(s).SizeBytes // in the log, and in a checkpoint or result files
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
