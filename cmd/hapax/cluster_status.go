package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strconv"
	"text/tabwriter"
	"time"

	"github.com/spf13/cobra"

	"github.com/hapaxkv/hapax/internal/app/clusterops"
	"github.com/hapaxkv/hapax/internal/app/termtext"
	"github.com/hapaxkv/hapax/internal/slotmap"
)

const statusHelp = `Show the role, version, lag and disk of each node, and whether one more node may stop. With groups, also
show their slots and keys, and running moves. It works for a standalone server too.

LAG counts the records that a node has not synced yet. SYNC is the average time of a sync on its disk.

If a new group is missing, name one of its nodes. The command then fails, and says why it has not joined.`

func clusterStatus(where *storeFlags) *cobra.Command {
	cmd := &cobra.Command{
		Use: "status [GROUP...]", Short: "Show the nodes and groups, and whether a node may stop", Long: statusHelp,
		Example: "  hapax cluster status --store redis://a:6379\n  hapax cluster status --wait 10m && systemctl restart hapax",
	}
	asJSON := cmd.Flags().Bool("json", false, "print a JSON object")
	var wait time.Duration
	spanFlag(cmd, &wait, "wait", 0, "wait until one more node may stop, in the named groups or in all, and fail after this `TIME`")
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		if wait < 0 {
			return usageError("--wait must not be negative")
		}
		return withNodes(cmd, where, func(ctx context.Context, r *clusterRun) (err error) {
			var status *clusterops.Status
			if cmd.Flags().Changed("wait") {
				r.Patience = wait
				status, err = r.AwaitMayStop(ctx, args)
			} else {
				status, err = r.Status(ctx)
			}
			if status == nil {
				return fmt.Errorf("cannot ask the store at %s: %w", r.target, err)
			}
			ids, namesErr := r.Named(ctx, status, args)
			err = cmp.Or(namesErr, stillThere(status.Cluster, ids), err)
			if status.Denied != nil {
				cmd.PrintErrln(termtext.Line("Note: " + status.Denied.Error()))
			}
			r.printWarnings(status.Cluster)
			if *asJSON {
				return errors.Join(printJSON(r.out(), clusterForJSON(status)), err)
			}
			r.printStatus(status)
			return err
		})
	}
	return cmd
}

func (r *clusterRun) printStatus(s *clusterops.Status) {
	if len(s.Groups) > 0 {
		r.printGroups(s.Cluster)
	}
	for _, move := range s.Moves() {
		r.say("Moving: %v", move)
	}
	r.printProblems(s.Problems())
	for _, set := range s.Sets {
		if set.Group != 0 {
			fmt.Fprintf(r.out(), "\nGroup %v\n", set.Group)
		}
		r.printNodes(set)
	}
}

func (r *clusterRun) printNodes(set *clusterops.ReplicaSet) {
	count := func(n int64) string { return strconv.FormatInt(n, 10) }
	duration := func(micro int64) string { return fmt.Sprintf("%.1f ms", float64(micro)/1000) }
	table := tabwriter.NewWriter(r.out(), 0, 0, 2, ' ', 0)
	fmt.Fprintln(table, "NODE\tROLE\tVERSION\tLAG\tSYNC\tDISK FREE")
	for _, n := range set.Nodes {
		fmt.Fprintf(table, "%s\t%s\t%s\t%s\t%s\t%s\n", termtext.Line(n.Address), n.Role, termtext.Line(cmp.Or(n.Version, "-")),
			ifKnown(n.LagRecords, count), ifKnown(n.SyncMicro, duration), ifKnown(n.DiskFreeBytes, clusterops.Size))
	}
	_ = table.Flush() // like the other prints here
	for _, n := range set.Nodes {
		for _, problem := range n.Problems {
			r.say("PROBLEM: node %s: %s", n.Address, problem)
		}
	}
	r.say("%s.", set.Verdict())
}

func ifKnown(n *int64, format func(int64) string) string {
	if n == nil {
		return "-"
	}
	return format(*n)
}

func stillThere(c *clusterops.Cluster, ids []slotmap.ID) error {
	for _, id := range ids {
		if c.Group(id) == nil {
			return fmt.Errorf("%w: group %v was forgotten. To use its nodes again, start them with empty directories", clusterops.ErrNoGroup, id)
		}
	}
	return nil
}

func (r *clusterRun) printGroups(c *clusterops.Cluster) {
	table := tabwriter.NewWriter(r.out(), 0, 0, 2, ' ', 0)
	fmt.Fprintln(table, "GROUP\tLEADER\tNODES UP\tKEYS\tSIZE\tSLOTS\tRANGES")
	for _, g := range c.Groups {
		facts := "?\t?\t?"
		if g.Report != nil {
			up := 0
			for _, n := range g.Nodes {
				if n.Up {
					up++
				}
			}
			facts = fmt.Sprintf("%d of %d\t%d\t%s", up, len(g.Nodes), g.Report.Keys, clusterops.Size(g.Report.SizeBytes))
		}
		ranges := clusterops.FormatSlots(g.Slots)
		if shown := 6; len(g.Slots) > shown {
			ranges = fmt.Sprintf("%s and %d more", clusterops.FormatSlots(g.Slots[:shown]), len(g.Slots)-shown)
		}
		fmt.Fprintf(table, "%v\t%s\t%s\t%d\t%s\n", g.ID, termtext.Line(g.Address), facts, slotmap.Count(g.Slots), cmp.Or(ranges, "-"))
	}
	_ = table.Flush() // like the other prints here
}

func (r *clusterRun) printProblems(problems []string) {
	for _, p := range problems {
		r.say("PROBLEM: %s", p)
	}
}

// printWarnings prints the cluster's warnings to standard error, so that they do not disturb the output of --json.
func (r *clusterRun) printWarnings(c *clusterops.Cluster) {
	for _, warning := range c.Warnings() {
		r.cmd.PrintErrln(termtext.Line("Warning: " + warning))
	}
}

func clusterForJSON(c *clusterops.Status) any {
	type groupJSON struct {
		ID        slotmap.ID      `json:"id"`
		Leader    string          `json:"leader"`
		Nodes     []slotmap.Node  `json:"nodes"`
		Answers   bool            `json:"answers"`
		Slots     int             `json:"slots"`
		Ranges    []slotmap.Range `json:"ranges"`
		Keys      *int64          `json:"keys,omitempty"`
		SizeBytes *int64          `json:"size_bytes,omitempty"`
		Leftovers *int64          `json:"leftovers,omitempty"`
	}
	groups, moves := []groupJSON{}, []string{}
	for _, g := range c.Groups {
		j := groupJSON{ID: g.ID, Leader: g.Address, Nodes: g.Nodes, Slots: slotmap.Count(g.Slots), Ranges: append([]slotmap.Range{}, g.Slots...)}
		if r := g.Report; r != nil {
			j.Answers, j.Keys, j.SizeBytes, j.Leftovers = true, &r.Keys, &r.SizeBytes, &r.Leftovers
		}
		groups = append(groups, j)
	}
	for _, move := range c.Moves() {
		moves = append(moves, move.Error())
	}
	return map[string]any{"groups": groups, "replica_sets": c.Sets, "moves": moves, "problems": append([]string{}, c.Problems()...)}
}
