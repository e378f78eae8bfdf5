package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strings"
	"text/tabwriter"
	"time"

	"github.com/spf13/cobra"

	"github.com/hapaxkv/hapax/internal/app/inboxops"
	"github.com/hapaxkv/hapax/internal/app/ops"
	"github.com/hapaxkv/hapax/internal/app/store"
	"github.com/hapaxkv/hapax/internal/app/store/open"
)

const findHelp = `Find operations by the key that the client sent: an Idempotency-Key, the id of a webhook, or the key of run.
It also finds finished operations, and needs no caller. Several callers can use the same key, so check the caller.
A webhook that an inbox has stored is shown with its state there, if your user may read the inbox.

The store reads the label of every record, which takes time in a large store. It counts the records that it cannot check.
With --since, the store skips older records, which is much quicker. On a terminal, a long search shows each match at once.
HTTP requests with a custom or erased label slow the search down, and so does a server of v0.6 or older. In strict mode,
it can miss a long key, if the operation also has a Stripe account, a route with a pattern, or a caller shown as sha256:.
A completed record of IDEM, as in strict mode, stores no time: its age_ms in --json counts from the last use of the key.
--since cannot skip such a record, so it is shown even if it is older. A server of v0.10 or older skips nothing.
Finding nothing is no proof that the operation did not run.`

func opsFind(where *storeFlags) *cobra.Command {
	cmd := &cobra.Command{
		Use: "find KEY", Short: "Find operations by the key that the client sent, also finished ones", Long: findHelp, Args: cobra.ExactArgs(1),
		Example:    "  hapax ops find 8e03978e\n  hapax ops find order-7 --since 1d\n  hapax ops find order-7 --match 'hapax:*' --json",
		SuggestFor: []string{"search"}, ValidArgsFunction: cobra.NoFileCompletions,
	}
	var q inboxops.Query
	singleFlag(cmd, "since", "only operations that began and webhooks that arrived at this `TIME` or later, such as 2027-01-15T08:00Z, 2h or 3d", intoMoment(&q.Since))
	textFlag(cmd, &q.Match, "match", "read only records whose keys match this `PATTERN`, such as 'httpidem:*', and no inbox")
	asJSON := cmd.Flags().Bool("json", false, "print a JSON object")
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		if strings.Trim(args[0], ` "`) == "" {
			return usageError("KEY must not be empty")
		}
		return withStore(cmd, where, func(ctx context.Context, s store.Store, _ *open.Target) error {
			q.Key = args[0]
			progress := newProgress(cmd.ErrOrStderr())
			report := progress.searching
			if !*asJSON && isTerminal(cmd.ErrOrStderr()) {
				report = preview(progress, &q)
			}
			found, err := inboxops.FindKey(ctx, s, q, report)
			progress.clear()
			if note := found.TimelessNote(); note != "" {
				defer cmd.PrintErrln(note)
			}
			if found.Unchecked > 0 {
				defer cmd.PrintErrln(found.Caveat() + "\n'hapax ops show --caller CALLER --idempotency-key KEY' needs no label.")
			} else if found.Denied {
				defer cmd.PrintErrln(found.Caveat())
			}
			if err != nil {
				err = fmt.Errorf("the search is incomplete: %w", err)
			} else if len(found.Operations)+len(found.Events) == 0 {
				err = nothingFound(q.Since)
			}
			if *asJSON {
				return errors.Join(err, printJSON(cmd.OutOrStdout(), foundJSON{found.Found, mapped(found.Events, eventForJSON)}))
			}
			return errors.Join(err, printFound(cmd.OutOrStdout(), found))
		})
	}
	return cmd
}

func nothingFound(since time.Time) error {
	advice := ops.NoProof
	if !since.IsZero() {
		advice = ops.Period(since) + " To search all records, leave out --since.\n" + advice
	}
	return exitError{exitNotFound, fmt.Errorf("no record shows this key\n%s", advice)}
}

// preview makes a search show each match above its line of progress, and returns the function for its reports. A search
// that ends before that line appears shows only its result.
func preview(p *progress, q *inboxops.Query) func(ops.Progress) {
	var waiting []string
	if q.Since.IsZero() {
		waiting = append(waiting, "Searching all records. A period, such as --since 1d, is quicker.")
	}
	show := func(lines ...string) {
		if waiting = append(waiting, lines...); p.shown && len(waiting) > 0 {
			p.printAbove(strings.Join(waiting, "\n"))
			waiting = nil
		}
	}
	q.OnOperation = func(o ops.Operation) { show("Found: " + strings.ReplaceAll(foundCells(o), "\t", "  ")) }
	q.OnEvent = func(e inboxops.Event) {
		show(fmt.Sprintf("Found: stored webhook %s  %s  %s", cell(e.ShortID()), e.Standing(), cell(e.Route)))
	}
	return func(state ops.Progress) {
		p.searching(state)
		show()
	}
}

type foundJSON struct {
	ops.Found
	Events []eventJSON `json:"events"`
}

func printFound(out io.Writer, found inboxops.Found) error {
	if len(found.Events) > 0 {
		fmt.Fprintln(out, "Stored webhooks. 'hapax inbox show ID' says more:")
		if err := printEvents(out, found.Events); err != nil || len(found.Operations) == 0 {
			return err
		}
		fmt.Fprintln(out, "\nOperations:")
	}
	if len(found.Operations) == 0 {
		return nil
	}
	table := tabwriter.NewWriter(out, 0, 0, 2, ' ', 0)
	fmt.Fprintln(table, "AGE\tSTATE\tRESULT\t"+operationColumns)
	for _, o := range found.Operations {
		fmt.Fprintln(table, foundCells(o))
	}
	return table.Flush()
}

func foundCells(o ops.Operation) string {
	return fmt.Sprintf("%s\t%s\t%s\t%s", ageCell(o), o.State, cell(o.Summary()), operationCells(o))
}
