package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strings"
	"text/tabwriter"

	"github.com/spf13/cobra"

	"github.com/hapaxkv/hapax/internal/app/ops"
	"github.com/hapaxkv/hapax/internal/app/store/open"
	"github.com/hapaxkv/hapax/internal/app/termtext"
)

const findHelp = `Find operations by the key that the client sent: an Idempotency-Key, the id of a webhook, or the key of run.
It also finds finished operations, and needs no caller. Several callers can use the same key, so check the label.

It reads the label of every record, which takes time in a large store. It counts the records that it cannot check.
Finding nothing is no proof that the operation did not run.`

func opsFind(where *storeFlags) *cobra.Command {
	cmd := &cobra.Command{
		Use: "find KEY", Short: "Find operations by the key that the client sent, also finished ones", Long: findHelp, Args: cobra.ExactArgs(1),
		Example: "  hapax ops find 8e03978e\n  hapax ops find order-7 --match 'hapax:*' --json", SuggestFor: []string{"search"},

		ValidArgsFunction: cobra.NoFileCompletions,
	}
	var match string
	textFlag(cmd, &match, "match", "read only records whose keys match this `PATTERN`, such as 'httpidem:*'")
	asJSON := cmd.Flags().Bool("json", false, "print a JSON object")
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		if strings.Trim(args[0], ` "`) == "" {
			return usageError("KEY must not be empty")
		}
		return withOperations(cmd, where, func(ctx context.Context, c ops.Store, _ *open.Target) error {
			progress := newProgress(cmd.ErrOrStderr())
			found, err := ops.FindKey(ctx, c, args[0], match, progress.searching)
			progress.clear()
			if found.Unchecked > 0 {
				defer cmd.PrintErrln(found.Caveat() + "\n'hapax ops show --caller CALLER --idempotency-key KEY' needs no label.")
			}
			if err != nil {
				err = fmt.Errorf("the search is incomplete: %w", err)
			} else if len(found.Operations) == 0 {
				err = exitError{exitNotFound, errors.New("no record shows this key\n" + ops.NoProof + "\nFor a stored webhook, use 'hapax inbox show'")}
			}
			if *asJSON {
				return errors.Join(err, printJSON(cmd.OutOrStdout(), found))
			}
			return errors.Join(err, printFound(cmd.OutOrStdout(), found.Operations))
		})
	}
	return cmd
}

func printFound(out io.Writer, found []ops.Operation) error {
	if len(found) == 0 {
		return nil
	}
	table := tabwriter.NewWriter(out, 0, 0, 2, ' ', 0)
	fmt.Fprintln(table, "AGE\tSTATE\tRESULT\tKEY\tLABEL")
	for _, o := range found {
		fmt.Fprintf(table, "%s\t%s\t%s\t%s\t%s\n", termtext.Span(o.Age), o.State, cell(o.Summary()), ops.QuoteKey(o.Key), termtext.Line(o.Label))
	}
	return table.Flush()
}
