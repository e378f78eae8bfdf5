package main

import (
	"context"
	"errors"
	"fmt"

	"github.com/spf13/cobra"

	"github.com/hapaxkv/hapax/internal/app/store"
	"github.com/hapaxkv/hapax/internal/app/store/open"
)

const purgeHelp = `Make erased, deleted and expired data leave the files of the store now, and not only within purge-within.
This also removes the file of an earlier SAVE.

It sends PURGE to the leader of every group, after that group has dropped its copies of slots that have moved.
It waits for the leaders. The other nodes follow by themselves.`

func opsPurge(where *storeFlags) *cobra.Command {
	return &cobra.Command{
		Use: "purge", Short: "Remove erased data from the files of a Hapax server, or of all groups", Long: purgeHelp, Args: cobra.NoArgs,

		ValidArgsFunction: cobra.NoFileCompletions,
		RunE: func(cmd *cobra.Command, _ []string) error {
			return withStore(cmd, where, func(ctx context.Context, s store.Store, _ *open.Target) error {
				purger, ok := store.As[store.Purger](s)
				if !ok {
					return errors.New("only a Hapax server can purge. PostgreSQL reuses the space of erased data after VACUUM")
				}
				purged := make(chan error, 1)
				go func() { purged <- purger.Purge(ctx) }() // go-redis does not stop reading at an interrupt
				select {
				case <-ctx.Done():
					return fmt.Errorf("%w\nA purge that has begun goes on", ctx.Err())
				case err := <-purged:
					if err != nil {
						return fmt.Errorf("%w\nThe store may still have erased data. Run the command again when that is fixed", err)
					}
				}
				fmt.Fprintln(cmd.OutOrStdout(), "Purged.")
				return nil
			})
		},
	}
}
