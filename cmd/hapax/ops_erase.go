package main

import (
	"context"
	"fmt"
	"io"
	"slices"
	"text/tabwriter"

	"github.com/spf13/cobra"

	"github.com/hapaxkv/hapax/internal/app/ops"
	"github.com/hapaxkv/hapax/internal/app/store/open"
)

const eraseHelp = `Remove the stored response and the label of operations that have ended, for example because they have
personal data. An operation that is done stays done: a retry does not run, and gets not-replayable.

It cannot erase open operations, nor records of IDEM, which strict mode uses. It names each of them.
It shows what it will do, and asks. For a webhook that an inbox has stored, use 'hapax inbox erase'.
In lease mode, an attempt that lost its lease may have stored a copy of its response, which stays until it expires.

With several groups, your user also needs +cluster|groups. If a record has moved, the command waits up to 30 s for
the old group to delete its copy. If a group may still have a copy, or does not answer, the exit code is 6.

` + selectorHelp + `

With --caller and no --idempotency-key, it erases all operations of that caller.
` + callerLimits + `
` + callerLength + `
It names the other prefixes under which your user can see that caller, and counts the responses without a label, such as
those that were created after a restore. --json has them as other_prefixes and unlabelled. The exit code ignores both.`

const callerLimits = `The search finds a caller by the default label, under one --prefix. It does not find operations with a label of your
own, those of Run, or those that were stored without a label. Erase these by their keys.
It also omits those whose result was lost in a rescue. They have nothing left to erase, but older backups may have it.
If the gateway has --scope authorization, give the whole value of that header: --caller 'Bearer abc'.
` + ops.SeveralClaims

const callerLength = `A label has room for a caller of 503 bytes, or 86 in strict mode, or for the digest of any. The search can miss the
operations of a longer caller. Name each of them by its id, or by the caller and its key.`

var erasing = action{"Erasing", "Erased", "run the command again"}

func opsErase(where *storeFlags) *cobra.Command {
	cmd := &cobra.Command{
		Use: "erase (RECORD | ID | --caller CALLER)", Short: "Remove stored responses and labels, without letting anything run again",
		Long: eraseHelp, Args: cobra.MaximumNArgs(1),
		Example: "  hapax ops erase hapax:order-7\n  hapax ops erase --caller acct_17 --idempotency-key 8e03978e\n  hapax ops erase --caller acct_17 --dry-run",

		ValidArgsFunction: cobra.NoFileCompletions,
	}
	which, f := addSelector(cmd), addBatchFlags(cmd)
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		plan, err := which.erasePlanner(cmd, args)
		if err != nil {
			return err
		}
		return withOperations(cmd, where, func(ctx context.Context, c ops.Store, target *open.Target) error {
			b, err := plan(ctx, c)
			if err != nil {
				return fmt.Errorf("%w\nNothing was changed", err)
			}
			if erasesCaller(cmd, args) {
				f.report.Unlabelled, f.report.OtherPrefixes = &b.Unlabelled, b.OtherPrefixes
				defer printLeftBehind(cmd, b) // below the result, which would otherwise look complete
			}
			showErasure(cmd.OutOrStdout(), b)
			return erasing.run(cmd, f, c, target, b)
		})
	}
	return f.withJSON(cmd)
}

// erasesCaller reports whether the command line selects all operations of a caller. An empty --idempotency-key, as from
// an unset variable of a script, must not do that.
func erasesCaller(cmd *cobra.Command, args []string) bool {
	return len(args) == 0 && !cmd.Flags().Changed("idempotency-key")
}

// erasePlanner checks the command line.
func (s *selector) erasePlanner(cmd *cobra.Command, args []string) (func(context.Context, ops.Store) (*ops.Batch, error), error) {
	if !erasesCaller(cmd, args) {
		key, err := s.key(cmd, args)
		return func(ctx context.Context, c ops.Store) (*ops.Batch, error) {
			o, err := s.look(ctx, c, key)
			if damaged, ok := ops.Unreadable(key, err); ok && !ops.IsID(key) {
				o, err = damaged, nil
			}
			return ops.PlanErase(o), err
		}, err
	}
	if s.Caller == "" {
		return nil, usageError("name what to erase: give a RECORD or ID, or --caller, perhaps with --idempotency-key")
	}
	if flag := firstChanged(cmd, "method", "stripe-context", "stripe-account", "path"); flag != "" {
		return nil, usageError("--%s needs --idempotency-key. --caller alone erases all operations of the caller", flag)
	}
	return func(ctx context.Context, c ops.Store) (*ops.Batch, error) {
		cmd.PrintErrf("Searching under the prefix %s\n%s\n\n", ops.QuoteKey(s.Prefix), callerLimits)
		progress := newProgress(cmd.ErrOrStderr())
		defer progress.clear()
		return ops.PlanEraseCaller(ctx, c, s.Request, progress.searching, progress.counting("Checking"))
	}, nil
}

// printLeftBehind says where a caller may have responses that the batch does not erase.
func printLeftBehind(cmd *cobra.Command, b *ops.Batch) {
	for _, prefix := range b.OtherPrefixes {
		cmd.PrintErrf("Warning: this caller also has operations under another prefix. To erase them, run the command again with --prefix %s\n", ops.QuoteKey(prefix))
	}
	if b.CallerNote != "" {
		cmd.PrintErrln("Warning: responses of this caller may remain.", b.CallerNote)
	}
	if note := ops.UnlabelledNote(b.Unlabelled, showByID); note != "" {
		cmd.PrintErrln("Warning: responses of this caller may remain.", note)
	}
}

func showErasure(out io.Writer, b *ops.Batch) {
	if len(b.Ready) > 0 {
		table := tabwriter.NewWriter(out, 0, 0, 2, ' ', 0)
		fmt.Fprintln(table, "STATE\t"+operationColumns)
		for _, it := range b.Ready {
			fmt.Fprintf(table, "%v\t%s\n", it.State, operationCells(it.Operation))
		}
		_ = table.Flush() // like the other prints here
		fmt.Fprintf(out, "\nThis erases the result and the label of %s, FOR GOOD. A retry of one that is done gets not-replayable, and does not run.\n"+
			"Keys and fingerprints stay until they expire. Backups, logs and the audit file keep what they have.\n\n", operations(len(b.Ready)))
		if slices.ContainsFunc(b.Ready, func(it ops.Item) bool { return it.Subject().IsEvent }) {
			fmt.Fprint(out, "If an inbox has stored a webhook, its request STAYS there. Erase it with 'hapax inbox erase'.\n\n")
		}
	}
	erasing.printFailures(out, b.Refused)
}
