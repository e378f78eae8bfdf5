package main

import (
	"cmp"
	"fmt"
	"os"

	"github.com/spf13/cobra"

	"github.com/hapaxkv/hapax/internal/app/store"
)

// storeHelp explains the flags of storeFlags.
const storeHelp = `The store is the one that --store, --dir or ` + store.URLVariable + ` names, in this order.
Otherwise it is ` + store.DefaultDir + `/` + store.SocketName + ` if that exists, or 127.0.0.1:6379. A URL is one of:

` + store.Forms + `

Other users of this machine can read flags. Put the password into ` + store.PasswordVariable + `,
or the whole URL into ` + store.URLVariable + `.`

// storeFlags are the flags that say where the store is.
type storeFlags struct{ url, dir, old string }

// addStoreFlags gives cmd and its subcommands --store, --dir and --old-store.
func addStoreFlags(cmd *cobra.Command) *storeFlags {
	f := &storeFlags{}
	// The variable is not the flag's default, because help would print its password.
	cmd.PersistentFlags().StringVar(&f.url, "store", "", "`URL` of the store, such as redis://host:6379 (default $"+store.URLVariable+")")
	cmd.PersistentFlags().StringVar(&f.dir, "dir", "", "`DIR` in which hapax gateway runs its own store")
	cmd.PersistentFlags().StringVar(&f.old, "old-store", "", "`URL` of the PostgreSQL from which the gateways move to --store (default $"+store.OldURLVariable+")")
	_ = cmd.MarkPersistentFlagDirname("dir") // fails only for a flag that does not exist
	return f
}

// remote returns the store that a URL names, or nil if there is no URL or --dir overrides it.
func (f *storeFlags) remote(cmd *cobra.Command) (*store.Target, error) {
	url := f.url
	switch flags := cmd.Flags(); {
	case flags.Changed("store") && flags.Changed("dir"):
		return nil, usageError("--store and --dir name two stores: give one of them")
	case flags.Changed("store") && f.url == "", flags.Changed("dir") && f.dir == "", flags.Changed("old-store") && f.old == "":
		// An unset variable in a script must not select another store.
		return nil, usageError("--old-store, --store and --dir must not be empty")
	case f.url == "" && f.dir == "":
		url = os.Getenv(store.URLVariable)
	}
	old := cmp.Or(f.old, os.Getenv(store.OldURLVariable))
	switch {
	case url == "" && old != "":
		return nil, usageError("--old-store and %s need the URL of the new store, in --store or %s", store.OldURLVariable, store.URLVariable)
	case url == "":
		return nil, nil
	}
	target, err := store.Parse(url, os.Getenv(store.PasswordVariable))
	if err == nil && old != "" {
		err = moveFrom(old, target)
	}
	if err != nil {
		return nil, exitError{exitUsage, err}
	}
	return target, nil
}

func moveFrom(url string, to *store.Target) error {
	old, err := store.Parse(url, os.Getenv(store.OldPasswordVariable))
	if err != nil {
		return fmt.Errorf("--old-store: %w", err)
	}
	return to.MoveFrom(old)
}

// target returns the store to connect to. If the user has named none, it says which one it takes.
func (f *storeFlags) target(cmd *cobra.Command) (*store.Target, error) {
	if target, err := f.remote(cmd); target != nil || err != nil {
		return target, err
	}
	password := os.Getenv(store.PasswordVariable)
	if f.dir != "" {
		return store.InDir(f.dir, password), nil
	}
	target := store.Default(password)
	cmd.PrintErrf("Using the store at %s. Name another with --store or --dir.\n", target)
	return target, nil
}
