package main

import (
	"fmt"

	"github.com/spf13/cobra"

	"github.com/hapaxkv/hapax/internal/base/release"
)

// version is a variable, so that the linker can replace it, as for make VERSION=….
var version = release.Version

func init() {
	commands = append(commands, func() *cobra.Command {
		return &cobra.Command{
			Use: "version", Short: "Print the version", Args: cobra.NoArgs,
			RunE: func(cmd *cobra.Command, _ []string) error {
				_, err := fmt.Fprintln(cmd.OutOrStdout(), "hapax", version)
				return err
			},
		}
	})
}
