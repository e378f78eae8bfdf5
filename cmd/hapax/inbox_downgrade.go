package main

import (
	"context"
	"errors"
	"fmt"

	"github.com/spf13/cobra"

	"github.com/hapaxkv/hapax/internal/app/inbox"
	"github.com/hapaxkv/hapax/internal/app/inboxops"
)

func inboxDowngrade(where *storeFlags) *cobra.Command {
	cmd := &cobra.Command{
		Use: "downgrade", Short: "Prepare the waiting events for a rollback, if the changelog asks for it", SuggestFor: []string{"rollback"},
		Long: `Prepare the waiting events for a rollback, if the changelog asks for it.

The first release with an inbox does not find the events that a later gateway has stored or tried. If you go back to it,
run this command after the last later gateway has stopped. You can run it again at any time.

The events keep their order and the times of their retries. A later gateway still delivers them, but
their URLs and types no longer take turns.`,
		Args: cobra.NoArgs,
	}
	var route string
	addRouteFlag(cmd, &route)
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		return withInbox(cmd, where, func(ctx context.Context, s inbox.Store) error {
			routes, err := inboxops.Routes(ctx, s, route)
			if err == nil && len(routes) == 0 {
				return exitError{exitNotFound, errors.New("no route has an inbox in this store")}
			}
			for _, status := range routes {
				if err := s.MergeLanes(ctx, status.Route); err != nil {
					return exitError{exitUncertain, fmt.Errorf("%w\nRun the command again", err)}
				}
				fmt.Fprintf(cmd.OutOrStdout(), "%s: v0.4 can deliver its %s.\n", cell(status.Route), inboxops.Events(status.Waiting, "waiting"))
			}
			return err
		})
	}
	return cmd
}
