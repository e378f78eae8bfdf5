package main

import (
	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
)

// withPlainSwitches removes "[=true|false]" from the help of boolean flags. That suffix suggests that --happened=false
// means --did-not-happen.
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

// plainSwitch hides a value's method IsBoolFlag. pflag adds the suffix only if it finds that method.
type plainSwitch struct{ pflag.Value }
