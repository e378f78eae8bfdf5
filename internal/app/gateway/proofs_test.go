package gateway

import (
	"crypto"
	"crypto/hmac"
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"io"
	"net/http"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"

	"github.com/hapaxkv/hapax/internal/app/inbox"
	"github.com/hapaxkv/hapax/internal/app/webhook"
	"github.com/hapaxkv/hapax/internal/testkit/testsender"
)

// proof is one way in which a sender shows that a request is its own.
type proof struct {
	settings string
	sign     func(r testsender.Request) testsender.Request
}

func hmacOf(secret, text string) string {
	mac := hmac.New(sha256.New, []byte(secret))
	mac.Write([]byte(text))
	return hex.EncodeToString(mac.Sum(nil))
}

// customProofs has each kind twice. Some share a header or a secret, so that one can be mistaken for another.
func customProofs(t *testing.T) map[string]proof {
	type request = testsender.Request
	const other = "another-secret-0123456789"
	shared, own := "secret-file: "+testsender.File(t, testsender.Token), "secret-file: "+testsender.File(t, other)
	withKey := func(key crypto.Signer, header string) proof {
		return proof{
			"accept-if: digest=*, signature-header: " + header + ", public-key-file: " + testsender.File(t, testsender.PublicPEM(key)),
			func(r request) request {
				return r.With(header, hex.EncodeToString(testsender.Sign(key, crypto.SHA256, r.Body)))
			},
		}
	}
	jwt := "jwks: '" + testsender.ServeJWKS(t) + "', issuer: 'https://accounts.google.com', accept-if: 'claim:email=" + testsender.PushAccount + "', audience: "
	token := func(audience string) string {
		return testsender.PubSub("m", "test", testsender.Fields{"aud": audience}).Header.Get("Authorization")
	}
	return map[string]proof{
		"hmac": {"signature-header: S, " + shared, func(r request) request { return r.With("S", hmacOf(testsender.Token, r.Body)) }},
		"hmac-with-time": {"signature-header: H, timestamp: header:Time, signed: '{timestamp}.{body}', tolerance: 1h, " + own, func(r request) request {
			now := fmt.Sprint(time.Now().Unix())
			return r.With("Time", now).With("H", hmacOf(other, now+"."+r.Body))
		}},
		"token": {"token: header:T, " + own, func(r request) request { return r.With("T", other) }},
		"token-basic": {"token: basic, " + shared, func(r request) request {
			return r.With("Authorization", "Basic "+testsender.Base64([]byte(testsender.Token)))
		}},
		"key":       withKey(testsender.Ed25519(), "S"),
		"key-ecdsa": withKey(testsender.ECDSA(), "K"),
		"jwt":       {jwt + "a", func(r request) request { return r.With("Authorization", token("a")) }},
		"jwt-in-body": {jwt + "b, signature: body:jwt", func(r request) request {
			return r.Replace("{", `{"jwt":"`+strings.TrimPrefix(token("b"), "Bearer ")+`",`)
		}},
	}
}

// changeRoutes lets a gateway store one event on each path, and replaces it with one that has the second settings of
// each path. It returns that gateway, and the requests that the service has got so far, by their path.
func changeRoutes(t *testing.T, changes map[string][2]proof) (*running, func(path string) (*http.Request, []byte)) {
	var got sync.Map
	type received struct {
		request *http.Request
		body    []byte
	}
	s, store := newService(t, func(_ http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		if _, twice := got.Swap(r.URL.Path, received{r.Clone(r.Context()), body}); twice {
			t.Error("a second delivery to", r.URL.Path)
		}
	}), newStore(t)
	var routes [2][]string
	for path, change := range changes {
		for i, p := range change {
			routes[i] = append(routes[i], "inbox: true, service: s, path: "+path+", "+p.settings)
		}
	}
	g := startOn(t, store, s.URL, fileOf(routes[0]...))
	for path, change := range changes {
		require.NoError(t, g.inboxes.SetPaused(t.Context(), path, true))
		r := change[0].sign(testsender.Request{Path: path, Header: http.Header{}, Body: `{"id":1}`})
		until(t, func() bool { return g.receive(r).status != http.StatusServiceUnavailable }) // a fetch of the JWKS can time out
	}
	g.stop()

	g = startConfirming(t, store, s.URL, fileOf(routes[1]...))
	for path := range changes {
		require.NoError(t, g.inboxes.SetPaused(t.Context(), path, false))
	}
	return g, func(path string) (*http.Request, []byte) {
		value, _ := got.Load(path)
		r, _ := value.(received)
		return r.request, r.body
	}
}

// firstOutcome waits for the first turn of the one event of a route.
func (g *running) firstOutcome(route string) string {
	g.t.Helper()
	return g.logged(`msg=delivery route=` + route + ` .*outcome=(.*)`)
}

func TestWaitingEventsOutliveEachChangeOfProof(t *testing.T) {
	t.Parallel()
	proofs, changes := customProofs(t), map[string][2]proof{}
	for from, before := range proofs {
		for to, after := range proofs {
			const custom = "webhook: custom, id: body:id, "
			changes["/"+from+"/"+to] = [2]proof{{custom + before.settings, before.sign}, {settings: custom + after.settings}}
		}
	}
	g, received := changeRoutes(t, changes)
	for _, route := range g.config.Routes {
		require.Regexp(t, "^accepted", g.firstOutcome(route.Path), route.Path)
		r, body := received(route.Path)
		require.Contains(t, string(body), `"id":1}`)
		if !route.Webhook.Kind().IsPublic() {
			_, err := route.Webhook.Verify(r, body, time.Now())
			require.NoError(t, err, "the service gets the new proof at %s", route.Path)
		}
	}
}

func TestWaitingEventsOfAnotherWebhookStayBlocked(t *testing.T) {
	t.Parallel()
	proofs, changes := customProofs(t), map[string][2]proof{}
	gitHub := proof{"webhook: github, secret-file: " + testsender.File(t, "another-secret-0123456789"), func(r testsender.Request) testsender.Request {
		return r.With("X-GitHub-Delivery", "1").With("X-Hub-Signature-256", "sha256="+hmacOf("another-secret-0123456789", r.Body))
	}}
	custom := func(name string) proof {
		return proof{"webhook: custom, id: body:id, " + proofs[name].settings, proofs[name].sign}
	}
	for _, name := range []string{"hmac", "hmac-with-time", "key", "jwt-in-body"} { // the second has GitHub's secret
		changes["/github/"+name] = [2]proof{gitHub, custom(name)}
		changes["/"+name+"/stripe"] = [2]proof{custom(name), {settings: "webhook: stripe, secret-file: " + testsender.File(t, "whsec_a")}}
	}
	g, _ := changeRoutes(t, changes)
	for path := range changes {
		require.Regexp(t, "^blocked .*does not fit the route's sender", g.firstOutcome(path), path)
	}
}

func TestAForgedEventStaysBlockedAfterAChangeOfProof(t *testing.T) {
	t.Parallel()
	const route = "webhook: custom, id: body:id, inbox: true, service: s, retry-delay: 10ms, "
	proofs := customProofs(t)
	withPublicKey := oneRoute(route + "signature-header: F, secret-encoding: base64, secret-file: [" + testsender.File(t, "AAAA") + ", " + testsender.File(t, testsender.WHPK()) + "]")
	for name, files := range map[string][]string{
		"to the same key":              {oneRoute(route + proofs["key"].settings)},
		"to a token, after it is seen": {withPublicKey, oneRoute(route + proofs["token"].settings)},
	} {
		s, store := newService(t, nil), newStore(t)
		g := newGateway(t, &redis.Options{Addr: store.Addr, ReadTimeout: patience, DialTimeout: patience}, s.URL, withPublicKey)
		v06 := g.firstRoute().Webhook
		key, err := v06.Secret(testsender.WHPK())
		require.NoError(t, err)
		v06.Secrets, v06.Listed, v06.Keys = [][]byte{key}, nil, nil
		g.runPatiently()
		g.setPaused(true)
		r, _, err := v06.NewRequest(t.Context(), g.url, webhook.Sample{}, time.Now())
		require.NoError(t, err)
		answerOf(g.client.Do(r)).is(t, http.StatusOK, "")

		for _, file := range files {
			g.stop()
			g = startConfirming(t, store, s.URL, file)
			g.setPaused(false)
			require.Regexp(t, "^blocked .*probably forged", g.firstOutcome("/"), name)
		}
		entry, _ := g.entry()
		require.Equal(t, inbox.Waiting, entry.State)
		require.Zero(t, s.runs.Load())
	}
}
