package main

import (
	"github.com/spf13/cobra"

	"github.com/hapaxkv/hapax/internal/base/progname"
	"github.com/hapaxkv/hapax/internal/program"
)

func init() { commands = append(commands, serverCommand) }

// serverCommand is for help and completion. Function main starts the server before cobra sees its flags.
func serverCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use: progname.Subcommand, Short: "Run the server, or back up, restore or check a store. The same as hapax-server",
		DisableFlagParsing: true,
		Run:                func(*cobra.Command, []string) {}, // without it, help would not list this as a command
	}
	cmd.SetHelpFunc(func(*cobra.Command, []string) { program.Run(version, []string{"--help"}) })
	return cmd
}
