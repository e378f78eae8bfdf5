package gateway

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/hapaxkv/hapax/internal/app/gateway/registry"
	"github.com/hapaxkv/hapax/internal/app/gateway/settings"
	"github.com/hapaxkv/hapax/internal/app/gateway/webhook"
	"github.com/hapaxkv/hapax/internal/app/inbox"
)

var errForeignSecret = errors.New("its secret may be another service's")

// secretVerdict says whether the service of a route has had a secret, and when the store was asked.
type secretVerdict struct {
	ours bool
	at   time.Time
}

// checkSecret returns errForeignSecret if rt must not sign an event of this inbox (E3). Any other error is the store's.
// It logs once for each secret that rt lacks.
func (rt *route) checkSecret(inboxName string, e *inbox.Event) error {
	name := webhook.SecretNameOf(e.Secret)
	if slices.Contains(rt.place.Secrets, name) {
		return nil
	}
	ours, isNews, err := rt.judgeSecret(inboxName, name)
	if err != nil {
		return err
	}
	log, code := rt.g.log.With("route", inboxName, "event", e.ID, "secret", name), settings.SecretCode(name)
	if ours {
		if isNews { // each rotation with a backlog gets here, so this is no warning (E9)
			log.Info("Stored events were verified with a secret that the route does not have. Another one will sign them. "+
				"If the old secret was stolen, or was another sender's, pause the route and drop them", "signed_with", rt.Webhook.SignerNameOf(e.Secret))
		}
		return nil
	}
	if isNews {
		log.Warn("Stored events were verified with a secret that this service is not known to have had. They may be another service's, so this gateway does not deliver them. " +
			"If another service has this route in the store, give this one its own prefix. If the events are yours, list that secret again, or set confirm-change: " + code)
	}
	return fmt.Errorf("%w. If the event is yours, list that secret again, or start the gateway with confirm-change: %s", errForeignSecret, code)
}

// judgeSecret is hasHadSecret with a cache, so that a long backlog does not ask the store for each event.
func (rt *route) judgeSecret(inboxName, name string) (ours, isNews bool, err error) {
	key := [2]string{inboxName, name}
	cached, _ := rt.goneSecrets.Load(key)
	last, _ := cached.(secretVerdict)
	if last.ours || time.Since(last.at) < registry.RenewEvery {
		return last.ours, false, nil
	}
	ours, err = rt.hasHadSecret(inboxName, name)
	if err != nil {
		return false, false, err
	}
	cached, judged := rt.goneSecrets.Swap(key, secretVerdict{ours, time.Now()})
	return ours, !judged || ours != cached.(secretVerdict).ours, nil
}

// hasHadSecret reports whether the service of rt has listed the secret with this name. The route knows only what the
// registry had when the route was made, but in a rolling deploy a later gateway stores events with a new secret.
func (rt *route) hasHadSecret(inboxName, name string) (bool, error) {
	if rt.place.MaySign(name) {
		return true, nil
	}
	ctx, cancel := context.WithTimeout(rt.g.aborted, rt.service.Timeout)
	defer cancel()
	lists, err := registry.SecretLists(ctx, rt.g.store.Values(), inboxName)
	if store, ok := rt.g.inboxes.(inbox.SecretListStore); ok && err == nil {
		var more []inbox.SecretList
		more, err = store.SecretLists(ctx, inboxName)
		lists = append(lists, more...)
	}
	return slices.Contains(rt.place.SecretList().Known(lists), name), err
}

// rememberSecrets stores the names of the route's secrets with its inbox, if the registry cannot have them.
func (rt *route) rememberSecrets(ctx context.Context) error {
	store, ok := rt.g.inboxes.(inbox.SecretListStore)
	if !ok || !rt.g.member.view.Load().Unfit {
		return nil
	}
	return store.AddSecretList(ctx, rt.InboxName(), rt.place.SecretList())
}

// warnOfGoneSecrets does not wait for a delivery, so that the operator can act while a route is paused or its service is
// down. It reads only the oldest events, which have the oldest secrets.
func (rt *route) warnOfGoneSecrets(ctx context.Context) {
	const events = 50
	for _, state := range []inbox.State{inbox.Waiting, inbox.Dead} {
		page, _, _ := rt.g.inboxes.List(ctx, rt.InboxName(), inbox.Filter{State: state}, "", events) // each delivery checks again
		for _, entry := range page {
			if _, e, _ := rt.g.inboxes.Get(ctx, rt.InboxName(), entry.ID); e != nil {
				_ = cmp.Or(rt.heirOf(e), rt).checkSecret(rt.InboxName(), e)
			}
		}
	}
}

// addCredentials is only for a request that the sender has signed. Anybody can send a challenge.
func (rt *route) addCredentials(h http.Header) {
	if rt.UpstreamSecret != "" {
		h[rt.UpstreamHeader] = []string{rt.UpstreamSecret}
	}
}

// startOfAnswer keeps the credentials out of the store, if the service quotes them in an error. It also hides the token after a word such as Bearer.
func (rt *route) startOfAnswer(answer []byte) string {
	text, token := string(answer[:min(len(answer), inbox.MaxAnswerBytes+len(rt.UpstreamSecret))]), rt.UpstreamSecret[strings.LastIndexByte(rt.UpstreamSecret, ' ')+1:]
	if token != "" {
		text = strings.ReplaceAll(strings.ReplaceAll(text, rt.UpstreamSecret, "[hidden]"), token, "[hidden]")
	}
	return text[:min(len(text), inbox.MaxAnswerBytes)]
}
