package main

import (
	"cmp"
	"context"
	"slices"

	"github.com/spf13/cobra"

	"github.com/hapaxkv/hapax/internal/app/clusterops"
	"github.com/hapaxkv/hapax/internal/base/quarantine"
	"github.com/hapaxkv/hapax/internal/slotmap"
)

const forgetHelp = `Remove drained groups from the cluster for ever. Stop their nodes afterwards.

--lose-slots is the last resort. It gives up the keys of the named groups, which must be down, and of the
slots that 'hapax cluster check' reports as lost. Another group then serves these slots, without their keys
or with older copies. OPERATIONS IN THESE SLOTS CAN RUN AGAIN, so that group is in quarantine: it begins no
operation until 'hapax ops resume'. Restoring a backup loses less.`

func clusterForget(where *storeFlags) *cobra.Command {
	cmd := &cobra.Command{
		Use: "forget (GROUP... | [GROUP...] --lose-slots)", Short: "Remove drained groups, or give up the keys of lost slots", Long: forgetHelp,
		Example: "  hapax cluster forget d:6379\n  hapax cluster forget d:6379 --lose-slots --dry-run",
	}
	f := addChangeFlags(cmd, where)
	loseSlots := cmd.Flags().Bool("lose-slots", false, "give up the keys of lost groups and lost slots. Their operations can run again")
	to := cmd.Flags().String("to", "", "with --lose-slots: the `GROUP` that gets the slots (default: one that may have older copies of their keys)")
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		switch named := cmd.Flags().Changed("to"); {
		case len(args) == 0 && !*loseSlots:
			return usageError("name the group, by the address of one of its nodes or by its id")
		case named && (!*loseSlots || *to == ""):
			return usageError("--to needs a group, and --lose-slots")
		}
		return f.change(cmd, args, func(ctx context.Context, r *clusterRun, ids []slotmap.ID) error {
			var heir slotmap.ID
			if *to != "" {
				found, err := r.groupsNamed(ctx, *to)
				if err != nil {
					return err
				}
				heir = found[0]
			}
			c, removal, err := r.PlanRemoval(ctx, ids, *loseSlots, heir)
			if err != nil {
				return err
			}
			r.printWarnings(c)
			return r.remove(ctx, f, c, removal)
		})
	}
	return f.withJSON(cmd)
}

func (r *clusterRun) remove(ctx context.Context, f *changeFlags, c *clusterops.Cluster, removal *clusterops.Removal) error {
	if len(removal.Groups)+len(removal.Takes) == 0 {
		r.say("Nothing to give up: no slot is lost.")
		return nil
	}
	r.printRemoval(c, removal)
	f.report.Selected = cmp.Or(len(removal.Groups), removal.Takes.Count())
	if agreed, err := f.confirm(r.cmd); !agreed {
		return err
	}
	if err := r.Remove(ctx, removal); err != nil {
		return unfinished(ctx, err)
	}
	f.report.Applied = f.report.Selected
	if len(removal.Groups) > 0 {
		r.say("Forgotten: %s. Stop these nodes for good, delete their directories, and take their addresses out of cluster-join and out of the URLs of clients.", joinIDs(removal.Groups))
	}
	if len(removal.Takes) > 0 {
		r.say("Each group that has got some of the %s is in quarantine, so it begins no operation. %s", counted(removal.Takes.Count(), "slot"), quarantine.Advice)
	}
	r.say("Back up all groups now. Their earlier backups do not fit together with later ones.")
	return nil
}

func (r *clusterRun) printRemoval(c *clusterops.Cluster, removal *clusterops.Removal) {
	for _, id := range removal.Groups {
		if g := c.Group(id); g == nil {
			r.say("Group %v was forgotten before. This waits until all groups know that.", id)
		} else {
			r.say("This removes %v for ever. It has %s.", g, counted(slotmap.Count(g.Slots), "slot"))
		}
	}
	for _, s := range removal.Takes {
		if to := c.Group(s.To); to.Report.Leftovers > 0 {
			r.say("Slots %v go to %v. It has %d hidden keys from earlier times. Those in these slots come back, and may be out of date.", s.Slots, to, to.Report.Leftovers)
		} else {
			r.say("Slots %v go to %v, without their keys.", s.Slots, to)
		}
	}
	if len(removal.Takes) > 0 {
		r.say("WARNING: THIS LOSES DATA. Operations in these %d of the %d slots CAN RUN AGAIN, and their waiting webhooks are lost.", removal.Takes.Count(), slotmap.Slots)
		r.say("So a group that gets them begins no operation, in any of its slots, until you run 'hapax ops resume'.")
	}
	if slices.ContainsFunc(removal.Takes, func(s clusterops.Step) bool { return slices.Contains(removal.Groups, s.From) }) {
		r.say("Be sure that the lost nodes are off, and stay off. If they only cannot be reached, they go on serving these slots to their own clients. " +
			"If they start empty and without cluster-join, they serve all slots.")
	}
}
