package gateway

import (
	"cmp"
	"context"
	"errors"
	"net/http"
	"slices"
	"strings"

	"github.com/hapaxkv/hapax/internal/app/gateway/settings"
	"github.com/hapaxkv/hapax/internal/app/gateway/webhook"
	"github.com/hapaxkv/hapax/internal/app/inbox"
)

// checkSecret returns an error if rt must not sign an event of this inbox (E3). It warns once for each secret that rt lacks.
func (rt *route) checkSecret(inboxName string, e *inbox.Event) error {
	name := webhook.SecretNameOf(e.Secret)
	if slices.Contains(rt.place.Secrets, name) {
		return nil
	}
	_, warned := rt.goneSecrets.LoadOrStore(name, true)
	log, code := rt.g.log.With("route", inboxName, "event", e.ID, "secret", name), settings.SecretCode(name)
	if rt.place.MaySign(name) {
		if !warned {
			log.Warn("Stored events were verified with a secret that the route does not have. Another one will sign them. "+
				"If the old secret was stolen, or was another sender's, pause the route and drop them", "signed_with", rt.Webhook.SignerNameOf(e.Secret))
		}
		return nil
	}
	if !warned {
		log.Warn("Stored events were verified with a secret that this service is not known to have had. They may be another service's, so this gateway does not deliver them. " +
			"If another service has this route in the store, give this one its own prefix. If the events are yours, list that secret again, or set confirm-change: " + code)
	}
	return errors.New("its secret may be another service's. If the event is yours, list that secret again, or start the gateway with confirm-change: " + code)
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
