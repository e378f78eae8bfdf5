package inboxops

import (
	"context"
	"fmt"
	"slices"

	"github.com/hapaxkv/hapax/internal/app/gateway/settings"
	"github.com/hapaxkv/hapax/internal/app/gateway/webhook"
	"github.com/hapaxkv/hapax/internal/app/inbox"
)

// SecretOf returns the name of the secret that has verified an event. The gateway logs these names at its start.
func SecretOf(e *inbox.Event) string { return webhook.SecretNameOf(e.Secret) }

// SecretIsGone reports whether the running gateways of this route would sign the event with another secret.
func SecretIsGone(layouts []settings.Layout, route string, e *inbox.Event) bool {
	return lackSecret(placesOf(layouts, route), e)
}

func lackSecret(places []settings.Place, e *inbox.Event) bool {
	return len(places) > 0 && !slices.ContainsFunc(places, func(p settings.Place) bool { return slices.Contains(p.Secrets, SecretOf(e)) })
}

// goneSecrets has the pairs of a route and a secret that it lacks.
type goneSecrets map[[2]string]bool

func (g goneSecrets) note(places []settings.Place, route string, e *inbox.Event) {
	if lackSecret(places, e) {
		g[[2]string{route, SecretOf(e)}] = true
	}
}

func (g goneSecrets) warnings() (lines []string) {
	for pair := range g {
		lines = append(lines, fmt.Sprintf("The route %q lacks the secret %q, which has verified selected events. ANOTHER SECRET WILL SIGN THEM.", pair[0], pair[1]))
	}
	slices.Sort(lines)
	return lines
}

// CheckSecrets adds to the Consequences of a retry if another secret will sign its events. It reads only the oldest
// events of each route and state, which have the oldest secrets.
func (b *Batch) CheckSecrets(ctx context.Context, store inbox.Store, layouts []settings.Layout) {
	if b.Action != inbox.Retry {
		return
	}
	gone := goneSecrets{}
	for _, g := range b.groups {
		for _, id := range g.ids[:min(len(g.ids), applyEvents)] {
			if _, e, _ := store.Get(ctx, g.route, id); e != nil { // the gateway warns too
				gone.note(placesOf(layouts, g.route), g.route, e)
			}
		}
	}
	b.held = append(b.held, gone.warnings()...)
}
