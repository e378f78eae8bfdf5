package main

import (
	"errors"

	"github.com/spf13/cobra"
)

// errEmpty is for a flag that selects something, because an unset variable of a script must not select more.
var errEmpty = errors.New("it must not be empty")

// listFlag adds a flag that collects a value each time it is given.
func listFlag(cmd *cobra.Command, to *[]string, name, help string) {
	cmd.Flags().Func(name, help+"; may be repeated", func(text string) error {
		if text == "" {
			return errEmpty
		}
		*to = append(*to, text)
		return nil
	})
}

// singleFlag adds a flag that selects by one value. A person who repeats it may expect both values to count, so that
// gets a warning. It is no error, because scripts override a flag in this way.
func singleFlag(cmd *cobra.Command, name, help string, set func(string) error) {
	cmd.Flags().Var(&singleValue{cmd: cmd, name: name, set: set}, name, help)
}

type singleValue struct {
	cmd        *cobra.Command
	name, text string
	set        func(string) error
}

func (v *singleValue) String() string { return v.text }

func (*singleValue) Type() string { return "string" }

func (v *singleValue) Set(text string) error {
	if v.text != "" && v.text != text {
		v.cmd.PrintErrf("warning: --%s takes one value, so %q replaces %q. For both, run the command twice.\n", v.name, text, v.text)
	}
	v.text = text
	return v.set(text)
}
