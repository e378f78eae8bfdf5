package gateway

import (
	"context"
	"crypto/tls"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"net/url"
	"sync/atomic"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"

	"github.com/hapaxkv/hapax/internal/app/gateway/caller"
	"github.com/hapaxkv/hapax/internal/app/inbox"
	"github.com/hapaxkv/hapax/internal/app/webhook"
	"github.com/hapaxkv/hapax/internal/testkit/testsender"
	"github.com/hapaxkv/hapax/internal/testkit/testsize"
)

func (g *running) receive(r testsender.Request) answer { return answerOf(g.client.Do(r.To(g.url))) }

func withToken(t *testing.T, place, token string) string {
	return "webhook: custom, id: body:id, token: " + place + ", secret-file: " + testsender.File(t, token)
}

func TestARunningDuplicateWithoutAnHMACGets503(t *testing.T) {
	t.Parallel()
	s, arrived, release := held(t)
	g := start(t, s, oneRoute(withToken(t, "basic", testsender.Token)))
	require.Equal(t, `Basic realm="webhook"`, g.do("POST /", `{"id":1}`).is(t, 401, "invalid-signature").header.Get("WWW-Authenticate"))
	send := func() answer {
		return g.do("POST /", `{"id":1}`, "Authorization: Basic "+testsender.Base64([]byte(testsender.Token)))
	}
	first := g.inBackground(send)
	<-arrived
	require.NotEmpty(t, send().is(t, 503, "in-progress").header.Get("Retry-After"))
	release()
	(<-first).is(t, 200, "late")
	send().is(t, 200, "")
	require.EqualValues(t, 1, s.runs.Load())
}

func TestTheInboxStoresNoToken(t *testing.T) {
	t.Parallel()
	const old, rotated = "user:hidden+old/0123456789", "user:hidden+new/0123456789"
	s := newService(t, func(w http.ResponseWriter, r *http.Request) { // it quotes the request, as a login does
		w.Header().Set("Location", "/login?next="+url.QueryEscape(r.RequestURI))
		w.WriteHeader(http.StatusFound)
		fmt.Fprint(w, r.URL.RawQuery, r.Header["T"], r.Header["Authorization"])
	})
	store := newStore(t)
	for i, place := range []string{"query:t", "header:T", "basic"} {
		with := func(token string) testsender.Request {
			r := testsender.Request{Path: "/?a=1", Header: http.Header{}, Body: `{"id":1}`}
			switch place {
			case "header:T":
				return r.With("T", token)
			case "basic":
				return r.With("Authorization", "Basic "+testsender.Base64([]byte(token)))
			}
			r.Path += "&t=" + url.QueryEscape(token)
			return r.With("X-Original-Uri", r.Path)
		}
		route := fmt.Sprintf("inbox: true, service: s%d, retry-delay: 1h, prefix: p%[1]d, ", i)
		g := startOn(t, store, s.URL, oneRoute(route+withToken(t, place, old)))
		name := g.firstRoute().InboxName()
		require.NoError(t, g.inboxes.SetPaused(t.Context(), name, true))
		g.receive(with(old)).is(t, 200, "")
		g.stop()

		g = startOn(t, store, s.URL, oneRoute(route+withToken(t, place, rotated)))
		require.Equal(t, "true", g.receive(with(rotated)).is(t, 200, "").header.Get("Idempotency-Replayed"), "a rotation changes no id")
		require.NoError(t, g.inboxes.SetPaused(t.Context(), name, false))
		var entry inbox.Entry
		var event *inbox.Event
		until(t, func() bool {
			page, _, err := g.inboxes.List(t.Context(), name, inbox.Filter{}, "", 1)
			require.NoError(t, err)
			entry, event, err = g.inboxes.Get(t.Context(), name, page[0].ID)
			require.NoError(t, err)
			return len(entry.Attempts) > 0
		})
		_, err := g.firstRoute().Webhook.Verify(s.last.Load(), []byte(`{"id":1}`), time.Now())
		require.NoError(t, err, "the service gets the new token")
		require.Contains(t, entry.Attempts[0].Answer, "[hidden]")
		require.NotRegexp(t, "0123456789|"+testsender.Base64([]byte("user:hidden+")), string(event.Encode())+entry.Attempts[0].Answer+g.out.String(), place)
		g.stop()
	}
}

func TestSNSWaitsForItsCertificate(t *testing.T) {
	testsize.Slow(t)
	t.Parallel()
	certificate := testsender.Certify("sns.amazonaws.com", testsender.RSA(), nil, false).PEM()
	var up atomic.Bool
	site := httptest.NewTLSServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if !up.Load() || "https://"+r.Host+r.URL.Path != testsender.SNSCertificate {
			w.WriteHeader(http.StatusNotFound)
		}
		io.WriteString(w, certificate)
	}))
	t.Cleanup(site.Close)
	toSite := &http.Transport{ // whatever the host is
		TLSClientConfig: &tls.Config{RootCAs: site.Client().Transport.(*http.Transport).TLSClientConfig.RootCAs, ServerName: "example.com"},
		DialContext: func(ctx context.Context, network, _ string) (net.Conn, error) {
			return new(net.Dialer).DialContext(ctx, network, site.Listener.Addr().String())
		},
	}
	s := newService(t, nil)
	g := newGateway(t, &redis.Options{Addr: newStore(t).Addr, ReadTimeout: patience, DialTimeout: patience}, s.URL,
		oneRoute("webhook: sns, inbox: true, service: s, audience: '"+testsender.Topic+"'"))
	g.firstRoute().service.Timeout = patience
	g.firstRoute().Webhook.Certificates = caller.NewServicesOn(toSite).Certificates
	g.run(new(net.Dialer).DialContext, func(ctx context.Context) error { return g.Run(ctx, Host{}) })

	confirmation := testsender.SNS(testsender.SNSMessage(testsender.Fields{"Type": "SubscriptionConfirmation", "Token": "t", "SubscribeURL": s.URL + "/confirm"}))
	require.NotEmpty(t, g.receive(confirmation).is(t, 503, "auth-unavailable").header.Get("Retry-After"))
	g.receive(testsender.SNS(testsender.SNSMessage(testsender.Fields{"TopicArn": testsender.Topic + "2"}))).is(t, 403, "other-account")
	g.logged(`status=403 .*body:TopicArn is not in the setting audience`)
	g.settled(0, 0, 0)

	up.Store(true)
	until(t, func() bool { return g.receive(confirmation).status == http.StatusOK })
	g.settled(0, 1, 0)
	require.EqualValues(t, 1, s.runs.Load(), "the gateway does not visit SubscribeURL")
	require.Equal(t, "/sns", s.last.Load().URL.Path)
}

func TestTheInboxStoresNoBearerJWT(t *testing.T) {
	t.Parallel()
	s, status := answering(t, http.StatusUnauthorized)
	g := start(t, s, oneRoute("webhook: custom, id: body:message.messageId, inbox: true, service: s, retry-delay: 10ms, order-by: claim:email, "+
		"upstream-secret-env: S, jwks: '"+testsender.ServeJWKS(t)+"', issuer: 'https://accounts.google.com', audience: '"+testsender.PushURL+"', "+
		"accept-if: 'claim:email="+testsender.PushAccount+"'"))
	until(t, func() bool { return g.receive(testsender.PubSub("m", "test", nil)).status == http.StatusOK }) // a fetch can time out
	g.logged(`cannot renew this sender's signature or JWT, so a service`)
	status.Store(http.StatusOK)
	g.settled(0, 1, 0)
	_, event := g.entry()
	require.NotContains(t, string(event.Encode()), "eyJ")
	require.Equal(t, inbox.OrderOf(testsender.PushAccount), event.Order)
	require.Equal(t, secret, s.last.Load().Header.Get("Authorization"))
}

func TestAWaitingEventOutlivesItsAudience(t *testing.T) {
	t.Parallel()
	s, store := newService(t, nil), newStore(t)
	route := "webhook: paypal, inbox: true, service: s, public-key-file: " + testsender.File(t, testsender.PublicPEM(testsender.RSA())) + ", audience: "
	g := startOn(t, store, s.URL, oneRoute(route+"old"))
	g.setPaused(true)
	sent := testsender.PayPal("old", `{"id":"e"}`, time.Now())
	g.receive(sent.With("Authorization", "Basic "+testsender.Base64([]byte("user:password")))).is(t, 200, "")
	g.stop()

	g = startOn(t, store, s.URL, oneRoute(route+"new"))
	g.setPaused(false)
	g.settled(0, 1, 0)
	g.logged(`They are delivered unchanged`)
	got := s.last.Load().Header
	require.Equal(t, []string{sent.Header.Get("Paypal-Transmission-Sig"), ""}, []string{got.Get("Paypal-Transmission-Sig"), got.Get("Authorization")})
}

func TestAnEventThatWasForgedUnderV06IsNeverDelivered(t *testing.T) {
	t.Parallel()
	s, store := newService(t, nil), newStore(t)
	file := oneRoute("webhook: standard, inbox: true, secret-file: [" + testsender.File(t, "whsec_AAAA") + ", " + testsender.File(t, testsender.WHPK()) + "]")
	g := newGateway(t, &redis.Options{Addr: store.Addr, ReadTimeout: patience, DialTimeout: patience}, s.URL, file)
	g.firstRoute().service.Timeout = patience
	v06 := g.firstRoute().Webhook
	key, err := v06.Secret(testsender.WHPK())
	require.NoError(t, err)
	v06.Secrets, v06.Listed, v06.Keys = [][]byte{key, v06.Secrets[0]}, nil, nil
	g.run(new(net.Dialer).DialContext, func(ctx context.Context) error { return g.Run(ctx, Host{}) })
	g.setPaused(true)
	forge := func(g *running) answer {
		r, _, err := v06.NewRequest(t.Context(), g.url, webhook.Sample{}, time.Now())
		require.NoError(t, err)
		return answerOf(g.client.Do(r))
	}
	forge(g).is(t, 200, "")
	g.stop()

	g = startOn(t, store, s.URL, file)
	forge(g).is(t, 401, "invalid-signature")
	g.setPaused(false)
	g.logged(`outcome=blocked.*probably forged`)
	g.receive(testsender.Standard("e", "{}", testsender.V1a)).is(t, 200, "")
	g.settled(1, 1, 0)
	require.EqualValues(t, 1, s.runs.Load())
}
