package main

import (
	"bufio"
	"errors"
	"fmt"
	"strings"

	"github.com/spf13/cobra"
)

// batchFlags say how a change is confirmed and reported.
type batchFlags struct {
	yes, dryRun bool
	report      changeReport // the command fills it in
}

// changeReport is what --json prints of a change. Scripts read it, so its names never change.
type changeReport struct {
	Changed  bool            `json:"changed"`
	Selected int             `json:"selected"` // operations, events, slots or groups
	Applied  int             `json:"applied"`  // those of them whose change the store has confirmed
	Failed   []changeFailure `json:"failed,omitempty"`
	Error    string          `json:"error,omitempty"`

	// Only erase --caller has these.
	Unlabelled    *int64   `json:"unlabelled,omitempty"`
	OtherPrefixes []string `json:"other_prefixes,omitempty"`
}

type changeFailure struct {
	Name  string `json:"name"`
	Error string `json:"error"`
}

func addBatchFlags(cmd *cobra.Command) *batchFlags {
	f := &batchFlags{}
	cmd.Flags().BoolVar(&f.dryRun, "dry-run", false, "only show what would happen")
	cmd.Flags().BoolVarP(&f.yes, "yes", "y", false, "do not ask")
	return f
}

// confirm returns false without an error for a dry run.
func (f *batchFlags) confirm(cmd *cobra.Command) (agreed bool, err error) {
	if f.dryRun {
		fmt.Fprintln(cmd.OutOrStdout(), "This was a dry run. Nothing was changed.")
		return false, nil
	}
	if !f.yes {
		err = ask(cmd)
	}
	return err == nil, err
}

// withJSON adds --json to a command that has its RunE. The report is printed after an error too, because a part of the
// change may be done.
func (f *batchFlags) withJSON(cmd *cobra.Command) *cobra.Command {
	run, asJSON := cmd.RunE, cmd.Flags().Bool("json", false, "print a JSON object. All other text goes to the standard error")
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		if !*asJSON {
			return run(cmd, args)
		}
		stdout := cmd.OutOrStdout()
		cmd.SetOut(cmd.ErrOrStderr())
		err := run(cmd, args)
		if err != nil {
			f.report.Error = withoutCredentials(err)
		}
		f.report.Changed = f.report.Applied > 0
		return errors.Join(err, printJSON(stdout, f.report))
	}
	return cmd
}

func ask(cmd *cobra.Command) error {
	if !isTerminal(cmd.InOrStdin()) {
		return usageError("nothing was changed: there is no terminal to ask. In a script, say --yes")
	}
	cmd.PrintErr("Type yes to go on: ")
	answer := make(chan string, 1)
	go func() { // a read cannot be interrupted
		line, _ := bufio.NewReader(cmd.InOrStdin()).ReadString('\n')
		answer <- line
	}()
	select {
	case line := <-answer:
		if !strings.EqualFold(strings.TrimSpace(line), "yes") {
			return errDeclined
		}
		return nil
	case <-cmd.Context().Done():
		cmd.PrintErrln()
		return errors.New("interrupted: nothing was changed")
	}
}
