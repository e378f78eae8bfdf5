// Command hapax is all of Hapax in one program: the server, the gateway, and the tools for operators.
//
// Each command is a file here, with its flags and its output, and a package below internal/app, with
// its logic. The file appends the command to commands in its init function.
package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/signal"
	"regexp"
	"slices"
	"strings"
	"syscall"

	"github.com/redis/go-redis/v9/logging"
	"github.com/spf13/cobra"

	"github.com/hapaxkv/hapax/internal/app/termtext"
	"github.com/hapaxkv/hapax/internal/base/coredump"
	"github.com/hapaxkv/hapax/internal/base/progname"
	"github.com/hapaxkv/hapax/internal/program"
	"github.com/hapaxkv/hapax/internal/tool/subcommand"
)

// commands makes the commands below hapax.
var commands []func() *cobra.Command

// Exit codes that all commands share.
const (
	exitFailed      = 1
	exitUsage       = 2
	exitInterrupted = 130
)

// exitError is an error that ends the program with another code than exitFailed.
type exitError struct {
	code int
	error
}

func (e exitError) Unwrap() error { return e.error }

// usageError returns the error for a mistake in the command line.
func usageError(format string, args ...any) error {
	return exitError{exitUsage, fmt.Errorf(format, args...)}
}

// exit is replaced in the build of tools/profile.sh.
var exit = os.Exit

func main() {
	coredump.EnforceLimit()
	progname.SetInHapax(true)
	if len(os.Args) > 1 && os.Args[1] == progname.Subcommand { // the server has its own flags, signals and exit codes
		os.Exit(program.Run(version, os.Args[2:]))
	}
	logging.Disable() // go-redis would print each failed try; the commands report the final error
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	context.AfterFunc(ctx, stop) // a second signal ends the program at once
	exit(execute(ctx, newRoot()))
}

func newRoot() *cobra.Command {
	root := group("hapax", "Make payments, webhooks and queue messages take effect once")
	root.Version = version
	root.SetVersionTemplate("hapax {{.Version}}\n")
	root.SilenceErrors, root.SilenceUsage = true, true
	root.SetUsageFunc(withPlainSwitches(root.UsageFunc()))
	for _, command := range commands {
		root.AddCommand(command())
	}
	return root
}

// group returns a command that only holds others. By default, cobra answers a misspelled
// subcommand with help and exit code 0.
func group(name, short string) *cobra.Command {
	return &cobra.Command{
		Use: name, Short: short, Args: noArgs, SuggestionsMinimumDistance: 2,
		RunE: func(cmd *cobra.Command, _ []string) error { return cmd.Help() },
	}
}

// noArgs is cobra.NoArgs with advice.
func noArgs(cmd *cobra.Command, args []string) error {
	err := cobra.NoArgs(cmd, args)
	if err == nil {
		return nil
	}
	word := args[0]
	switch near := cmd.SuggestionsFor(word); {
	case !cmd.HasParent() && slices.Contains(subcommand.FileTools(), word): // users of the gateway look for them here
		return fmt.Errorf("%w. Use 'hapax server %s', also for a gateway's own store", err, word)
	case word == "true" || word == "false":
		return fmt.Errorf("%w. A flag that is on or off takes its value after '=', as in --NAME=%s", err, word)
	case len(near) > 0:
		return fmt.Errorf("%w. Did you mean %s?", err, strings.Join(near, " or "))
	}
	return err
}

// credentials matches the user and password of a URL, which cobra quotes if it is a misplaced argument.
var credentials = regexp.MustCompile(`://\S*@`)

func withoutCredentials(err error) string {
	return credentials.ReplaceAllString(err.Error(), "://***@")
}

// execute runs the command line, prints its error, and returns the exit code.
func execute(ctx context.Context, root *cobra.Command) int {
	started := false
	noteStart(root, &started)
	cmd, err := root.ExecuteContextC(ctx)
	if err == nil {
		return 0
	}
	code := exitFailed
	var exit exitError
	switch {
	case !started:
		code = exitUsage
	case errors.As(err, &exit):
		code = exit.code
	case ctx.Err() != nil:
		code = exitInterrupted
	}
	root.PrintErrln("hapax:", termtext.Lines(withoutCredentials(err)))
	if code == exitUsage {
		root.PrintErrf("See '%s --help'.\n", cmd.CommandPath())
	}
	return code
}

// noteStart sets started when cobra has accepted the command line. Its errors have no type.
func noteStart(cmd *cobra.Command, started *bool) {
	if run := cmd.RunE; run != nil {
		cmd.RunE = func(cmd *cobra.Command, args []string) error {
			*started = true
			return run(cmd, args)
		}
	}
	for _, sub := range cmd.Commands() {
		noteStart(sub, started)
	}
}
