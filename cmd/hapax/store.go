package main

import (
	"cmp"
	"fmt"
	"os"
	"strings"

	"github.com/spf13/cobra"

	"github.com/hapaxkv/hapax/internal/app/store"
	"github.com/hapaxkv/hapax/internal/app/store/open"
)

// storeHelp explains the flags of storeFlags.
const storeHelp = `The store is the one that --store, --dir or ` + store.URLVariable + ` names, in this order.
Otherwise it is ` + store.DefaultDir + `/` + store.SocketName + ` if that exists, or 127.0.0.1:6379. A URL is one of:

` + open.Forms + `

Other users of this machine can read flags. Put the password into ` + store.PasswordVariable + `,
or the whole URL into ` + store.URLVariable + `. With _FILE after its name, each variable names a file instead.`

// storeFlags are the flags that say where the store is.
type storeFlags struct {
	url, dir, old string
	warn          func(text string)
}

// addStoreFlags gives cmd and its subcommands --store, --dir and --old-store.
func addStoreFlags(cmd *cobra.Command) *storeFlags {
	f := &storeFlags{warn: func(text string) { cmd.PrintErrln("warning:", text) }}
	// The variable is not the flag's default, because help would print its password.
	cmd.PersistentFlags().StringVar(&f.url, "store", "", "`URL` of the store, such as redis://host:6379 (default $"+store.URLVariable+")")
	cmd.PersistentFlags().StringVar(&f.dir, "dir", "", "`DIR` in which hapax gateway runs its own store")
	cmd.PersistentFlags().StringVar(&f.old, "old-store", "", "`URL` of the PostgreSQL from which the gateways move to --store (default $"+store.OldURLVariable+")")
	_ = cmd.MarkPersistentFlagDirname("dir") // fails only for a flag that does not exist
	return f
}

// refuseBlanks refuses a flag or variable that is set and has no value. An unset variable in a script or a template
// must not select another store (E2).
func (f *storeFlags) refuseBlanks(cmd *cobra.Command) error {
	blank := func(text string) bool { return strings.TrimSpace(text) == "" }
	if flags := cmd.Flags(); flags.Changed("store") && blank(f.url) || flags.Changed("dir") && blank(f.dir) || flags.Changed("old-store") && blank(f.old) {
		return usageError("--old-store, --store and --dir must not be empty")
	}
	if url, set := os.LookupEnv(store.URLVariable); set && blank(url) && f.url == "" && f.dir == "" {
		return usageError("%s is set but empty. The default store lacks the records of the one that was meant. Set the URL, unset the variable, or give --dir", store.URLVariable)
	}
	switch old, set := os.LookupEnv(store.OldURLVariable); {
	case !set || !blank(old) || f.old != "":
	case old != "":
		return usageError("%s has only white space. Set the URL of the old store, or unset the variable", store.OldURLVariable)
	default:
		// A template often leaves it empty before and after a move. That is right, and has worked in earlier releases.
		f.warn(store.OldURLVariable + " is set but empty, so no old store is used. During a move, retries would run again: set its URL. Otherwise unset the variable")
	}
	return nil
}

// remote returns the store that a URL names, or nil if there is no URL or --dir overrides it.
func (f *storeFlags) remote(cmd *cobra.Command) (*open.Target, error) {
	if flags := cmd.Flags(); flags.Changed("store") && flags.Changed("dir") {
		return nil, usageError("--store and --dir name two stores: give one of them")
	}
	if err := loadSecretFiles(storeSecrets, f.warn); err != nil {
		return nil, err
	}
	if err := f.refuseBlanks(cmd); err != nil {
		return nil, err
	}
	url, old := f.url, cmp.Or(f.old, os.Getenv(store.OldURLVariable))
	if f.url == "" && f.dir == "" {
		url = os.Getenv(store.URLVariable)
	}
	switch {
	case url == "" && old != "":
		return nil, usageError("--old-store and %s need the URL of the new store, in --store or %s", store.OldURLVariable, store.URLVariable)
	case url == "":
		return nil, nil
	}
	target, err := open.Parse(url, os.Getenv(store.PasswordVariable))
	if err == nil && old != "" {
		err = moveFrom(old, target)
	}
	if err != nil {
		return nil, exitError{exitUsage, err}
	}
	return target, nil
}

func moveFrom(url string, to *open.Target) error {
	old, err := open.Parse(url, os.Getenv(store.OldPasswordVariable))
	if err != nil {
		return fmt.Errorf("--old-store: %w", err)
	}
	return to.MoveFrom(old)
}

// target returns the store for a tool. If the user has named none, it says which one it takes.
func (f *storeFlags) target(cmd *cobra.Command) (*open.Target, error) {
	if target, err := f.remote(cmd); err != nil {
		return nil, err
	} else if target != nil {
		target.ForTool = true
		return target, nil
	}
	password := os.Getenv(store.PasswordVariable)
	if f.dir != "" {
		return open.InDir(f.dir, password), nil
	}
	target := open.Default(password)
	cmd.PrintErrf("Using the store at %s. Name another with --store or --dir.\n", target)
	return target, nil
}
