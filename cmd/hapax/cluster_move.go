package main

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"text/tabwriter"
	"time"

	"github.com/spf13/cobra"

	"github.com/hapaxkv/hapax/internal/app/clusterops"
	"github.com/hapaxkv/hapax/internal/app/termtext"
	"github.com/hapaxkv/hapax/internal/slotmap"
)

// changeFlags are the flags of the commands that change a cluster.
type changeFlags struct {
	*batchFlags
	where   *storeFlags
	timeout time.Duration
}

func addChangeFlags(cmd *cobra.Command, where *storeFlags) *changeFlags {
	f := &changeFlags{batchFlags: addBatchFlags(cmd), where: where}
	spanFlag(cmd, &f.timeout, "timeout", time.Minute, "give up when nothing has advanced for this `TIME`")
	return f
}

// change is withCluster for a command that names these groups.
func (f *changeFlags) change(cmd *cobra.Command, names []string, do func(context.Context, *clusterRun, []slotmap.ID) error) error {
	if f.timeout <= 0 {
		return usageError("--timeout must be more than 0")
	}
	return withCluster(cmd, f.where, func(ctx context.Context, r *clusterRun) error {
		r.Patience = f.timeout
		ids, err := r.groupsNamed(ctx, names...)
		if err != nil {
			return err
		}
		return do(ctx, r, ids)
	})
}

// settled is Settle for a command that needs these groups.
func (r *clusterRun) settled(ctx context.Context, ids []slotmap.ID) (*clusterops.Cluster, error) {
	c, err := r.Settle(ctx)
	if err != nil {
		return nil, err
	}
	return c, stillThere(c, ids)
}

func clusterRebalance(where *storeFlags) *cobra.Command {
	cmd := &cobra.Command{
		Use: "rebalance", Short: "Give all groups the same number of slots", Args: cobra.NoArgs,
		Long:    "Give all groups the same number of slots, and move as few as possible.\n\nA group that was drained gets slots again, unless it was forgotten.",
		Example: "  hapax cluster rebalance --store redis+cluster://a:6379 --dry-run",
	}
	f := addChangeFlags(cmd, where)
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		return f.change(cmd, nil, func(ctx context.Context, r *clusterRun, _ []slotmap.ID) error {
			c, err := r.Settle(ctx)
			if err != nil {
				return err
			}
			if steps := clusterops.Rebalance(c.Map.Runs, c.IDs()); len(steps) > 0 {
				return r.moveSlots(ctx, f, c, steps)
			}
			r.printWarnings(c)
			r.say("Nothing to move: the slots are spread evenly over %s. If a new group is missing, 'hapax cluster status ADDRESS' says why.", counted(len(c.Groups), "group"))
			return nil
		})
	}
	return f.withJSON(cmd)
}

func clusterMove(where *storeFlags) *cobra.Command {
	cmd := &cobra.Command{
		Use: "move SLOTS --to GROUP", Short: "Give some slots to a group", Args: cobra.ExactArgs(1),
		Long:    "Give some slots to a group, whichever groups have them. CLUSTER KEYSLOT returns the slot of a key.",
		Example: "  hapax cluster move 0-999,4000 --to d:6379",
	}
	f, to := addChangeFlags(cmd, where), cmd.Flags().String("to", "", "the `GROUP` that gets the slots")
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		slots, err := clusterops.ParseSlots(args[0])
		if err != nil {
			return exitError{exitUsage, err}
		}
		if *to == "" {
			return usageError("say which group gets the slots, with --to")
		}
		return f.change(cmd, []string{*to}, func(ctx context.Context, r *clusterRun, ids []slotmap.ID) error {
			c, err := r.settled(ctx, ids)
			if err != nil {
				return err
			}
			if steps := clusterops.Move(c.Map.Runs, slots, ids[0]); len(steps) > 0 {
				return r.moveSlots(ctx, f, c, steps)
			}
			r.say("Nothing to move: %v has these slots.", c.Group(ids[0]))
			return nil
		})
	}
	return f.withJSON(cmd)
}

func clusterDrain(where *storeFlags) *cobra.Command {
	cmd := &cobra.Command{
		Use: "drain GROUP...", Short: "Move all slots away from groups, so that they can leave", Args: cobra.MinimumNArgs(1),
		Long:    "Give all slots of these groups to those other groups that have the fewest. The command ends when the\ngroups have dropped their keys. Then run 'hapax cluster forget'.",
		Example: "  hapax cluster drain d:6379 --store redis+cluster://a:6379",
	}
	f := addChangeFlags(cmd, where)
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		return f.change(cmd, args, func(ctx context.Context, r *clusterRun, ids []slotmap.ID) error {
			c, err := r.settled(ctx, ids)
			if err != nil {
				return err
			}
			if len(c.IDs(ids...)) == 0 {
				return exitError{exitRefused, errors.New("no other group is there to take the slots. Nothing was changed")}
			}
			if steps := clusterops.Drain(c.Map.Runs, ids, c.IDs(ids...)); len(steps) > 0 {
				err = r.moveSlots(ctx, f, c, steps)
			} else if f.dryRun {
				r.say("Nothing to move: there are no slots to drain.")
			}
			if err != nil || f.dryRun {
				return err
			}
			if err := r.AwaitEmpty(ctx, ids); err != nil {
				return unfinished(ctx, err)
			}
			r.say("Drained. Keep the nodes running until you have run: hapax cluster forget %s", joinIDs(ids))
			return nil
		})
	}
	return f.withJSON(cmd)
}

// moveSlots shows a plan, asks, and carries it out.
func (r *clusterRun) moveSlots(ctx context.Context, f *changeFlags, c *clusterops.Cluster, steps clusterops.Steps) error {
	plan, err := r.Plan(ctx, c, steps)
	if err != nil {
		return err
	}
	r.printPlan(c, plan)
	r.printWarnings(c)
	f.report.Selected = steps.Count()
	if agreed, err := f.confirm(r.cmd); !agreed {
		return err
	}
	r.cmd.PrintErrf("Moving %s. It is safe to stop this with Ctrl-C.\n", counted(steps.Count(), "slot"))
	moved, err := r.Run(ctx, plan)
	f.report.Applied = moved
	r.say("Moved %d of %s.", moved, counted(steps.Count(), "slot"))
	if moved > 0 || ctx.Err() != nil { // then a move may still end
		r.say("Back up all groups now. Their earlier backups do not fit together with later ones.")
	}
	return unfinished(ctx, err)
}

func unfinished(ctx context.Context, err error) error {
	switch {
	case err == nil:
		return nil
	case ctx.Err() != nil:
		return errors.New("interrupted. The servers finish a move that has begun. To go on, run the same command again")
	}
	return fmt.Errorf("%w\nWhen that is fixed, run the same command again", err)
}

func (r *clusterRun) printPlan(c *clusterops.Cluster, plan *clusterops.Plan) {
	gain := map[slotmap.ID]int{}
	table := tabwriter.NewWriter(r.out(), 0, 0, 2, ' ', 0)
	fmt.Fprintln(table, "SLOTS\tFROM\tTO\tKEYS\tSIZE")
	for _, s := range plan.Steps {
		from, to, load := termtext.Line(c.Group(s.From).Address), termtext.Line(c.Group(s.To).Address), c.Load(s)
		fmt.Fprintf(table, "%v\t%s\t%s\tabout %d\tabout %s\n", s.Slots, from, to, load.Keys, clusterops.Size(load.SizeBytes))
		gain[s.From] -= s.Slots.Count()
		gain[s.To] += s.Slots.Count()
	}
	fmt.Fprintln(table, "\nGROUP\tLEADER\tSLOTS NOW\tSLOTS THEN")
	for _, g := range c.Groups {
		fmt.Fprintf(table, "%v\t%s\t%d\t%d\n", g.ID, termtext.Line(g.Address), slotmap.Count(g.Slots), slotmap.Count(g.Slots)+gain[g.ID])
	}
	fmt.Fprintln(table)
	_ = table.Flush() // like the other prints here
	for _, g := range c.Groups {
		if slotmap.Count(g.Slots) == slotmap.Slots { // so far, any client could work
			r.say("First switch all programs to cluster clients. Other clients fail for the keys that move, and their running operations get stuck.")
			r.say("With ACLs, the gateways' user needs +cluster|slots +cluster|groups.")
		}
		if len(g.Slots) == 0 && slices.ContainsFunc(plan.Steps, func(s clusterops.Step) bool { return s.To == g.ID }) {
			r.say("This fills the empty %v. If you have drained it and want it gone, do not go on, but run: hapax cluster forget %v", g, g.ID)
		}
		if from, lacks := plan.Functions[g.ID]; lacks {
			r.say("The %v has no functions. It gets those of group %v first.", g, from)
		}
	}
}
