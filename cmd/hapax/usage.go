package main

import (
	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
)

// withPlainSwitches makes usage list a switch by its name alone. pflag would add "[=true|false]", which suggests that
// --happened=false is a decision.
func withPlainSwitches(usage func(*cobra.Command) error) func(*cobra.Command) error {
	return func(cmd *cobra.Command) error {
		cmd.Flags().VisitAll(func(f *pflag.Flag) {
			if f.Value.Type() == "bool" {
				f.Value = plainSwitch{f.Value}
			}
		})
		return usage(cmd)
	}
}

// plainSwitch hides the method IsBoolFlag, by which pflag chooses that suffix.
type plainSwitch struct{ pflag.Value }
