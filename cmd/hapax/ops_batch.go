package main

import (
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/hapaxkv/hapax"
	"github.com/hapaxkv/hapax/internal/app/ops"
	"github.com/hapaxkv/hapax/internal/app/store/open"
	"github.com/hapaxkv/hapax/internal/app/termtext"
)

// action has the words for what a batch does to its operations.
type action struct {
	doing, done string
	afterLoss   string // what to do if replies were lost
}

// run asks, and applies a batch that was shown.
func (a action) run(cmd *cobra.Command, f *batchFlags, c ops.Store, target *open.Target, b *ops.Batch) error {
	out, done := cmd.OutOrStdout(), strings.ToLower(a.done)
	f.report.Selected, f.report.Failed = len(b.Ready)+len(b.Refused), mapped(b.Refused, failureOf)
	switch {
	case f.report.Selected == 0 && b.Met > 0:
		fmt.Fprintln(out, "Nothing needs to be changed.")
		return nil
	case f.report.Selected == 0:
		return exitError{exitNotFound, errors.New("no operation is selected. Nothing was changed")}
	case len(b.Ready) == 0:
		return exitError{exitRefused, fmt.Errorf("no selected operation can be %s. Nothing was changed", done)}
	case !f.dryRun:
		fmt.Fprintf(out, actingAs, target.User())
	}
	if agreed, err := f.confirm(cmd); !agreed {
		return err
	}
	cmd.PrintErrf("%s %s. Ctrl-C leaves the rest alone.\n", a.doing, operations(len(b.Ready)))
	progress := newProgress(cmd.ErrOrStderr())
	failed := b.Apply(cmd.Context(), c, progress.counting(a.doing))
	progress.clear()
	a.printFailures(out, failed)
	all, missed := f.report.Selected, len(failed)+len(b.Refused)
	f.report.Applied, f.report.Failed = all-missed, append(f.report.Failed, mapped(failed, failureOf)...)
	fmt.Fprintf(out, "%s %d of %s.\n", a.done, all-missed, operations(all))
	switch {
	case slices.ContainsFunc(failed, func(it ops.Item) bool { return errors.Is(it.Err, hapax.ErrUncertain) }):
		return exitError{exitUncertain, errors.New("some replies were lost. When the store is back, " + a.afterLoss)}
	case missed > 0:
		return exitError{exitPartly, fmt.Errorf("%s could not be %s. The reasons are above", operations(missed), done)}
	}
	return nil
}

func failureOf(it ops.Item) changeFailure { return changeFailure{it.Name(), it.Err.Error()} }

func (a action) printFailures(out io.Writer, items []ops.Item) {
	for _, it := range items {
		fmt.Fprintf(out, "Not %s: %s: %s\n", strings.ToLower(a.done), it.Name(), termtext.Line(strings.ReplaceAll(it.Err.Error(), "\n", ". ")))
	}
}
