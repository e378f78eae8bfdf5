package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"strings"
	"text/tabwriter"

	"github.com/spf13/cobra"

	"github.com/hapaxkv/hapax/internal/app/clusterops"
	"github.com/hapaxkv/hapax/internal/app/store"
	"github.com/hapaxkv/hapax/internal/app/termtext"
	"github.com/hapaxkv/hapax/internal/slotmap"
)

func init() { commands = append(commands, clusterCommand) }

const clusterHelp = `Show the groups of a cluster, and move slots between them while clients work.

A GROUP is the address of any of its nodes, or its id. Use a redis+cluster:// URL, so that a command
goes on when a node fails. After an interruption, run the same command again.

` + storeHelp + `

Exit codes:
  0    done
  1    the store cannot be reached, a change has stopped half way, or check has found a problem
  2    the command line is wrong
  3    there is no such group
  4    nothing was changed: the groups are not ready for it, or you said no
  130  interrupted`

func clusterCommand() *cobra.Command {
	cmd := group("cluster", "Show groups of nodes, and move slots between them")
	cmd.Long = clusterHelp
	where := addStoreFlags(cmd)
	cmd.AddCommand(clusterStatus(where), clusterCheck(where), clusterRebalance(where), clusterMove(where), clusterDrain(where), clusterForget(where))
	for _, sub := range cmd.Commands() {
		sub.ValidArgsFunction = cobra.NoFileCompletions
	}
	return cmd
}

// clusterRun is one run of a command of hapax cluster.
type clusterRun struct {
	*clusterops.Tool
	cmd      *cobra.Command
	progress *progress
}

// withCluster calls do, and gives its error a hint and an exit code. It sends no PING first, because a cluster client
// cannot route one while slots have no owner.
func withCluster(cmd *cobra.Command, where *storeFlags, do func(context.Context, *clusterRun) error) error {
	target, err := where.target(cmd)
	if err != nil {
		return err
	}
	s := target.Open()
	defer s.Close()
	cluster, ok := store.As[store.Cluster](s)
	if !ok {
		return usageError("PostgreSQL has no groups. Name a Hapax cluster with redis+cluster://")
	}
	r := &clusterRun{Tool: &clusterops.Tool{Nodes: cluster.Nodes()}, cmd: cmd, progress: newProgress(cmd.ErrOrStderr())}
	r.Progress = r.showProgress
	if _, err := r.Survey(cmd.Context()); err != nil {
		return fmt.Errorf("cannot ask the store at %s for its groups: %w", target, target.Explain(err))
	}
	defer r.progress.clear()
	switch err := target.Explain(do(cmd.Context(), r)); {
	case errors.Is(err, clusterops.ErrNoGroup):
		return exitError{exitNotFound, err}
	case errors.As(err, &clusterops.Refused{}), errors.Is(err, errDeclined):
		return exitError{exitRefused, fmt.Errorf("%w\nNothing was changed", err)}
	default:
		return err
	}
}

func (r *clusterRun) showProgress(line string) {
	if line = termtext.Line(line); isTerminal(r.progress.out) {
		line = fmt.Sprintf("%.79s\x1b[K", line) // a line that wraps cannot be replaced
	}
	r.progress.show("%s", line)
}

// out returns the standard output, below no line of progress.
func (r *clusterRun) out() io.Writer {
	r.progress.clear()
	return r.cmd.OutOrStdout()
}

// say prints a line that may have texts of a server.
func (r *clusterRun) say(format string, args ...any) {
	fmt.Fprintln(r.out(), termtext.Line(fmt.Sprintf(format, args...)))
}

// groupsNamed is Find on a new survey.
func (r *clusterRun) groupsNamed(ctx context.Context, names ...string) ([]slotmap.ID, error) {
	c, err := r.Survey(ctx)
	if err != nil {
		return nil, err
	}
	return r.Find(ctx, c, names...)
}

func clusterStatus(where *storeFlags) *cobra.Command {
	var asJSON bool
	cmd := &cobra.Command{
		Use: "status [GROUP...]", Short: "Show the groups, their slots and keys, and running moves",
		Long:    "Show the groups, their slots and keys, and running moves.\n\nIf a new group is missing, name one of its nodes. The command then fails, and says why it has not joined.",
		Example: "  hapax cluster status --store redis+cluster://a:6379\n  hapax cluster status --store redis+cluster://a:6379 d:6379",
	}
	cmd.Flags().BoolVar(&asJSON, "json", false, "print a JSON object")
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		return withCluster(cmd, where, func(ctx context.Context, r *clusterRun) error {
			c, err := r.Survey(ctx)
			if err != nil {
				return err
			}
			ids, err := r.Find(ctx, c, args...)
			if err = errors.Join(err, stillThere(c, ids)); asJSON {
				return errors.Join(printJSON(r.out(), clusterForJSON(c)), err)
			}
			r.printGroups(c)
			for _, move := range c.Moves() {
				r.say("Moving: %v", move)
			}
			r.printProblems(c.Problems())
			return err
		})
	}
	return cmd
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

func clusterForJSON(c *clusterops.Cluster) any {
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
	return map[string]any{"groups": groups, "moves": moves, "problems": append([]string{}, c.Problems()...)}
}

const checkHelp = `Check that all groups answer and reach each other, that each slot has one owner, and that the groups
have the same users, functions and settings. A finding counts only if it is still there after 3 seconds.

To check a set of backups, use 'hapax server check' with the backup directories of all groups.`

func clusterCheck(where *storeFlags) *cobra.Command {
	var asJSON bool
	cmd := &cobra.Command{Use: "check", Short: "Check that each slot is served, and that the groups are alike", Long: checkHelp, Args: cobra.NoArgs}
	cmd.Flags().BoolVar(&asJSON, "json", false, "print a JSON object")
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		return withCluster(cmd, where, func(ctx context.Context, r *clusterRun) error {
			c, f, err := r.Check(ctx)
			switch {
			case c == nil:
			case asJSON:
				err = errors.Join(err, printJSON(r.out(), map[string]any{"problems": append([]string{}, f.Problems...), "lost": append([]slotmap.Range{}, f.Lost...)}))
			case len(f.Problems) > 0:
				r.printProblems(f.Problems)
			case err == nil:
				r.say("good: %s, and each of the %d slots has one owner", counted(len(c.Groups), "group"), slotmap.Slots)
			}
			switch {
			case err != nil:
				return err
			case len(f.Lost) > 0:
				return fmt.Errorf("no group serves %s. Restore a backup that has them, or give up their keys with 'hapax cluster forget --lose-slots'", counted(slotmap.Count(f.Lost), "slot"))
			case len(f.Problems) > 0:
				return fmt.Errorf("found %s", counted(len(f.Problems), "problem"))
			}
			return nil
		})
	}
	return cmd
}

func counted(n int, noun string) string {
	if n != 1 {
		noun += "s"
	}
	return fmt.Sprintf("%d %s", n, noun)
}

func joinIDs(ids []slotmap.ID) string { return strings.Trim(fmt.Sprint(ids), "[]") }
