package main

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"github.com/hapaxkv/hapax/internal/app/inbox"
	"github.com/hapaxkv/hapax/internal/app/inboxops"
	"github.com/hapaxkv/hapax/internal/app/routing"
	"github.com/hapaxkv/hapax/internal/app/routing/registry"
	"github.com/hapaxkv/hapax/internal/app/store"
	"github.com/hapaxkv/hapax/internal/app/termtext"
)

const moveHelp = `Send waiting events and dead letters to another route or URL. A running gateway must have an inbox there.
They arrive as new events, with the ids that the destination gives to them. The old route still
recognises a duplicate.

With only --to-route, an event keeps its URL if the route takes it. Otherwise the new route's path
replaces that of the old one. With --to-url, the host and the parameters that you leave out stay.

If the command is killed, one event can remain as a dead letter that cannot be retried. Run the same
command again. An event that is being delivered stays, so pause its route first.`

func inboxMove(where *storeFlags) *cobra.Command {
	cmd := &cobra.Command{
		Use: "move (ID... | FILTER...) (--to-route ROUTE | --to-url URL)", Short: "Send undelivered events to another route or URL", Long: moveHelp + "\n\n" + idHelp,
		Example: "  hapax inbox move --route /stripe --to-route /billing/stripe\n  hapax inbox move evt_1 --to-url /hooks/acme",
	}
	selection, f := addSelection(cmd), addBatchFlags(cmd)
	var to inboxops.Destination
	textFlag(cmd, &to.Route, "to-route", "the `ROUTE` that gets the events, as 'hapax inbox status' prints it")
	cmd.Flags().Func("to-url", "the `URL` or the path to which the events are delivered", func(text string) (err error) {
		to.URL, err = inboxops.ParseURL(text)
		return err
	})
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		which, err := selection(args)
		switch {
		case err != nil:
			return err
		case len(args) == 0 && firstChanged(cmd, eventFlags...) == "":
			return usageError("select the events by their IDs, or with --%s", strings.Join(eventFlags, ", --"))
		case to == inboxops.Destination{}:
			return usageError("say where the events go, with --to-route or --to-url")
		case which.State != "" && which.State != inbox.Waiting && which.State != inbox.Dead:
			return usageError("only waiting and dead events can be moved")
		}
		return withInboxStore(cmd, where, func(ctx context.Context, s store.Store) error {
			m := &inboxops.Mover{Store: s.Inbox(), Operations: s.Operations(), To: to}
			if m.Layouts, err = registry.Layouts(ctx, s.Values()); err != nil {
				return fmt.Errorf("cannot read the routes of the gateways: %w", err)
			}
			b, err := planMove(ctx, cmd, m, which)
			if err != nil {
				return err
			}
			return applyEventBatch(cmd, f, m, b)
		})
	}
	return f.withJSON(cmd)
}

// layoutsIn returns the routes of the running gateways, for warnings. An operator may lack the permission to read them.
func layoutsIn(ctx context.Context, s store.Store) []routing.Layout {
	layouts, _ := registry.Layouts(ctx, s.Values())
	return layouts
}

// planMove shows what the move will do.
func planMove(ctx context.Context, cmd *cobra.Command, m *inboxops.Mover, which inboxops.Selection) (*inboxops.Batch, error) {
	progress := newProgress(cmd.ErrOrStderr())
	b, err := m.Plan(ctx, which, progress.finding)
	progress.clear()
	switch {
	case err != nil:
	case len(b.Missing) > 0:
		err = fmt.Errorf("%w: %s", inbox.ErrNotFound, termtext.Line(strings.Join(b.Missing, ", ")))
	case b.Total == 0:
		explainNone(ctx, cmd, m.Store, which)
		return nil, exitError{exitNotFound, errors.New("no waiting or dead event is selected. Nothing was changed")}
	default:
		showEventBatch(cmd.OutOrStdout(), b)
		return b, nil
	}
	err = fmt.Errorf("%w\nNothing was changed", err)
	if errors.Is(err, inboxops.ErrDestination) {
		return nil, exitError{exitNotFound, err}
	}
	return nil, err
}
