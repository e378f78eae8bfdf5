package delivery

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/hapaxkv/hapax/internal/app/inbox"
	"github.com/hapaxkv/hapax/internal/app/routing"
	"github.com/hapaxkv/hapax/internal/app/routing/registry"
	"github.com/hapaxkv/hapax/internal/app/webhook"
)

var errForeignSecret = errors.New("its secret may be another service's")

// secretVerdict says whether the service of a route has had a secret, and when the store was asked.
type secretVerdict struct {
	ours bool
	at   time.Time
}

// checkSecret returns errForeignSecret if the route must not sign an event of this inbox (E3). Any other error is the store's.
// It logs once for each secret that the route lacks.
func (in *Inbox) checkSecret(inboxName string, e *inbox.Event) error {
	name := webhook.SecretNameOf(e.Secret)
	if slices.Contains(in.place.Secrets, name) {
		return nil
	}
	ours, isNews, err := in.judgeSecret(inboxName, name)
	if err != nil {
		return err
	}
	log, code := in.host.Log.With("route", inboxName, "event", e.ID, "secret", name), routing.SecretCode(name)
	if ours {
		// Each rotation with a backlog gets here, so this is no warning (E9).
		if successor := in.route.Webhook.SignerNameOf(e.Secret); isNews && successor == "" {
			log.Info("Stored events were accepted under a key, an audience or an accept-if that the route does not have. They are delivered unchanged. " +
				"If they are not yours, pause the route and drop them")
		} else if isNews {
			log.Info("Stored events were verified with a secret that the route does not have. Another one will sign them. "+
				"If the old secret was stolen, or was another sender's, pause the route and drop them", "signed_with", successor)
		}
		return nil
	}
	if isNews {
		log.Warn("Stored events were verified with a secret that this service is not known to have had. They may be another service's, so this gateway does not deliver them. " +
			"If another service has this route in the store, give this one its own prefix. If the events are yours, list that secret again, or set confirm-change: " + code)
	}
	return fmt.Errorf("%w. If the event is yours, list that secret again, or start the gateway with confirm-change: %s", errForeignSecret, code)
}

// judgeSecret reports whether the service has had a secret, and whether that answer is new. It caches the answer, so
// that a long backlog does not ask the store for each event.
func (in *Inbox) judgeSecret(inboxName, name string) (ours, isNews bool, err error) {
	key := [2]string{inboxName, name}
	cached, _ := in.goneSecrets.Load(key)
	last, _ := cached.(secretVerdict)
	if last.ours || time.Since(last.at) < registry.RenewEvery {
		return last.ours, false, nil
	}
	ours, err = in.hasHadSecret(inboxName, name)
	if err != nil {
		return false, false, err
	}
	cached, judged := in.goneSecrets.Swap(key, secretVerdict{ours, time.Now()})
	return ours, !judged || ours != cached.(secretVerdict).ours, nil
}

// hasHadSecret reports whether the service of the route has listed the secret with this name. The route knows only what the
// registry had when the route was made, but in a rolling deploy a later gateway stores events with a new secret.
func (in *Inbox) hasHadSecret(inboxName, name string) (bool, error) {
	if in.place.MaySign(name) {
		return true, nil
	}
	ctx, cancel := context.WithTimeout(in.host.Aborted, in.route.Operations.Timeout)
	defer cancel()
	lists, err := registry.SecretLists(ctx, in.host.Values, inboxName)
	return slices.Contains(in.place.SecretList().Known(lists), name), err
}

// warnOfGoneSecrets does not wait for a delivery, so that the operator can act while a route is paused or its service is
// down. It reads only the oldest events, which have the oldest secrets.
func (in *Inbox) warnOfGoneSecrets(ctx context.Context) {
	const events = 50
	for _, state := range []inbox.State{inbox.Waiting, inbox.Dead} {
		page, _, _ := in.host.Store.List(ctx, in.name, inbox.Filter{State: state}, "", events) // each delivery checks again
		for _, entry := range page {
			if _, e, _ := in.host.Store.Get(ctx, in.name, entry.ID); e != nil {
				_ = cmp.Or(in.heirOf(e), in).checkSecret(in.name, e)
			}
		}
	}
}

// startOfAnswer keeps the credentials out of the store, if the service quotes them in an error. It also hides the token after a word such as Bearer.
// It cuts the answer last, because it would not recognise half of a secret.
func (in *Inbox) startOfAnswer(answer []byte) string {
	secret := in.route.UpstreamSecret
	if token := secret[strings.LastIndexByte(secret, ' ')+1:]; token != "" {
		answer = bytes.ReplaceAll(answer, []byte(secret), []byte("[hidden]"))
		answer = bytes.ReplaceAll(answer, []byte(token), []byte("[hidden]"))
	}
	return string(answer[:min(len(answer), inbox.MaxAnswerBytes)])
}
