package gateway

import (
	"context"
	"errors"
	"net/http"
	"slices"
	"strings"

	"github.com/hapaxkv/hapax/internal/app/gateway/webhook"
	"github.com/hapaxkv/hapax/internal/app/inbox"
)

// checkSecret refuses to sign another service's event (E3). Any other unknown secret has been rotated away.
func (rt *route) checkSecret(e *inbox.Event) error {
	name := webhook.SecretNameOf(e.Secret)
	if slices.Contains(rt.g.member.view.Load().ForeignSecrets, name) && name != rt.Webhook.SignerNameOf(e.Secret) {
		return errors.New("the event was verified with the secret of another service")
	}
	return nil
}

// warnOfSecret warns once for each secret that has gone, if heir would sign an event of rt's inbox with another one.
func (rt *route) warnOfSecret(heir *route, e *inbox.Event) {
	name, signer := webhook.SecretNameOf(e.Secret), heir.Webhook.SignerNameOf(e.Secret)
	if name == signer || heir.checkSecret(e) != nil {
		return
	}
	if _, warned := rt.goneSecrets.LoadOrStore(name, true); !warned {
		rt.g.log.Warn("Stored events were verified with a secret that the route does not have. Another one will sign them. "+
			"If the old secret was stolen, or was another sender's, pause the route and drop them", "route", rt.InboxName(), "secret", name, "signed_with", signer, "event", e.ID)
	}
}

// warnOfGoneSecrets does not wait for a delivery, so that the operator can act while a route is paused or its service is
// down. It reads only the oldest events, which have the oldest secrets.
func (rt *route) warnOfGoneSecrets(ctx context.Context) {
	const events = 50
	for _, state := range []inbox.State{inbox.Waiting, inbox.Dead} {
		page, _, _ := rt.g.inboxes.List(ctx, rt.InboxName(), inbox.Filter{State: state}, "", events) // each delivery checks again
		for _, entry := range page {
			if _, e, _ := rt.g.inboxes.Get(ctx, rt.InboxName(), entry.ID); e != nil && rt.heirOf(e) != nil {
				rt.warnOfSecret(rt.heirOf(e), e)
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
