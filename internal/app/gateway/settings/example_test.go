package settings

import (
	"crypto"
	"fmt"
	"net/http"
	"net/url"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/hapaxkv/hapax/internal/app/webhook"
	"github.com/hapaxkv/hapax/internal/testkit/testsender"
)

const exampleFile = "../../../../examples/senders.yaml"

type judgeFunc = func(testsender.Request) (webhook.Event, error)

// example returns the routes of exampleFile, and a function that lets the route of a request judge it.
func example(t *testing.T) (*Gateway, judgeFunc) {
	return exampleWith(t, func(string) []string { return nil })
}

func exampleWith(t *testing.T, more func(path string) []string) (*Gateway, judgeFunc) {
	g, err := Read(Input{File: testsender.Routes(t, exampleFile, more), OwnStore: true})
	require.NoError(t, err)
	return g, func(r testsender.Request) (webhook.Event, error) {
		route, err := g.Find("", r.To("http://a").URL.Path, http.MethodPost)
		require.NoError(t, err)
		return verdict(route.Webhook, r)
	}
}

// Reading the settings fetches nothing, so this test needs no stand-in for a sender's host.
func TestTheExampleIsComplete(t *testing.T) {
	text, err := os.ReadFile(exampleFile)
	require.NoError(t, err)
	root := testsender.File(t, testsender.Apple()[2].PEM())
	file := regexp.MustCompile(`(public-key-file:) \S+`).ReplaceAllString(string(text), "$1 "+root)
	g, err := Read(Input{File: testsender.File(t, file), OwnStore: true, Getenv: func(name string) string {
		switch {
		case strings.HasSuffix(name, "_LOGIN"):
			return testsender.Token
		case name == "STRIPE_SECRET", name == "STANDARD_SECRET":
			return "whsec_" + testsender.Secret
		}
		return testsender.Secret
	}})
	require.NoError(t, err)
	require.Empty(t, g.Warnings)
	require.Len(t, regexp.MustCompile(`(?m)^# Largest body: .*\n- path:`).FindAllString(file, -1), len(g.Routes))
	for _, name := range senderNames() {
		require.Contains(t, file, "webhook: "+name)
	}

	const megabyte = 1 << 20
	for path, largestBytes := range map[string]int{
		"/postmark-inbound": 35*megabyte*4/3 + 10*megabyte, "/pubsub": 10*megabyte*4/3 + megabyte, "/sns": 6*megabyte + 1<<10,
		"/github": 25 * megabyte, "/gitlab": 25 * megabyte, "/meta": 3 * megabyte,
	} {
		route, err := g.Find("", path, http.MethodPost)
		require.NoError(t, err)
		require.GreaterOrEqual(t, route.MaxBodyBytes, largestBytes, path)
	}
}

func TestTheExampleTellsRetriesFromNewEvents(t *testing.T) {
	g, judge := example(t)
	now, seen := time.Now(), map[[2]string]bool{}
	first, retries, others := testsender.Events("a", 1, now), testsender.Events("a", 2, now), testsender.Events("b", 1, now)
	for i, r := range first {
		var keys []string
		for _, r := range []testsender.Request{r, retries[i], others[i]} {
			event, err := judge(r)
			require.NoError(t, err, "%s %s", r.Path, r.Body)
			require.NotContains(t, event.Target, "token")
			require.True(t, event.Kind == webhook.KindHMAC || event.OlderKey == "", r.Path)
			keys = append(keys, event.Key)
		}
		require.Equal(t, keys[0], keys[1], "%s %s", r.Path, r.Body)
		for _, key := range keys[1:] {
			require.False(t, key == "" || seen[[2]string{r.Path, key}], "%s %s", r.Path, r.Body)
			seen[[2]string{r.Path, key}] = true
		}

		path, _, _ := strings.Cut(r.Path, "?")
		_, err := judge(testsender.Request{Path: path, Header: http.Header{}, Body: `{"id":"a"}`})
		require.ErrorIs(t, err, webhook.ErrUnsigned, r.Path)
	}
	for _, r := range testsender.Calls() {
		event, err := judge(r)
		require.NoError(t, err, r.Path)
		require.Empty(t, event.Key, r.Path)
	}
	for _, route := range g.Routes {
		goesThere := func(r testsender.Request) bool { return r.To("http://a").URL.Path == route.Path }
		require.True(t, slices.ContainsFunc(slices.Concat(first, testsender.Calls()), goesThere), route.Path)
	}
}

// The changelog promises this for the routes whose id has only gained alternatives.
func TestAnAlternativeChangesNoIDOfV07(t *testing.T) {
	ofV07 := map[string]string{
		"/postmark": "header:X-PM-Webhook-Trace-Id", "/xendit": "header:Webhook-Id", "/sendgrid": "body:*.sg_event_id", "/telnyx": "body:data.id",
		"/flutterwave": "[body:event, body:data.id, body:data.status]", "/linear": "[body:type, body:action, body:data.id, body:createdAt]",
	}
	_, judge := example(t)
	_, judgeOfV07 := exampleWith(t, func(path string) []string {
		if ofV07[path] == "" {
			return nil
		}
		return []string{"id: " + ofV07[path]}
	})
	refused := map[string]bool{}
	for _, r := range testsender.Events("a", 1, time.Now()) {
		before, err := judgeOfV07(r)
		if err != nil {
			require.ErrorIs(t, err, webhook.ErrNoID)
			require.ErrorContains(t, err, "|digest")
			require.ErrorContains(t, err, "pass-if")
			refused[r.Path] = true
			continue
		}
		after, err := judge(r)
		require.NoError(t, err)
		require.Equal(t, []string{before.Key, before.OlderKey}, []string{after.Key, after.OlderKey}, r.Path)
	}
	require.Len(t, refused, len(ofV07))
}

func TestEachRouteOfTheExampleHasATestEvent(t *testing.T) {
	g, _ := example(t)
	for _, route := range g.Routes {
		v := route.Webhook
		var keys []string
		for _, id := range []string{"a", "a", "b"} {
			sample := webhook.Sample{ID: id}
			if v.Kind() == webhook.KindKey {
				_, _, err := v.NewRequest(t.Context(), "http://a/", sample, time.Now())
				require.ErrorIs(t, err, webhook.ErrNoPrivateKey)
				sample.PrivateKey = map[string]crypto.Signer{
					"*rsa.PublicKey": testsender.RSA(), "*ecdsa.PublicKey": testsender.ECDSA(), "ed25519.PublicKey": testsender.Ed25519(),
				}[fmt.Sprintf("%T", v.Keys[0].Key)]
			}
			r, body, err := v.NewRequest(t.Context(), "http://a"+route.Path+"?token=old", sample, time.Now())
			if v.Kind() == webhook.KindJWT {
				require.ErrorIs(t, err, webhook.ErrNoTestJWT)
				continue
			}
			require.NoError(t, err, route.Path)
			event, err := v.Verify(r, body, time.Now())
			require.NoError(t, err, "%s %s", route.Path, body)
			keys = append(keys, event.Key)
		}
		if keys != nil && route.Path != "/dropbox" && route.Path != "/dropbox-sign" { // one has no ids, and the other has the time in them
			require.True(t, keys[0] == keys[1] && keys[0] != keys[2], "%s %q", route.Path, keys)
		}
	}
}

func TestTheExampleAcceptsTheLastRetryWithTheFirstTimestamp(t *testing.T) {
	const minute, hour = time.Minute, time.Hour
	retriesFor := map[string]time.Duration{
		"/slack": day + 6*minute, "/paddle": 3 * day, "/zoom": 85 * minute, "/linear": 7*hour + minute, "/hubspot": day, "/mailgun": 8 * hour,
		"/mux": day, "/recurly": 73 * hour, "/paypal": 3 * day, "/sns": hour, "/app-store": 157 * hour, "/sendgrid": day, "/telnyx": minute,
		"/discord-events": 10 * minute,
		"/stripe":         0, "/standard": 0, // each retry has a new timestamp
		"/discord-interactions": 0, // Discord waits 3 s for the answer
	}
	g, _ := example(t)
	began := time.Now()
	for _, r := range testsender.Events("a", 0, began) {
		route, err := g.Find("", r.To("http://a").URL.Path, http.MethodPost)
		require.NoError(t, err)
		if route.Webhook.Schemes[0].Timestamp == nil {
			continue
		}
		require.Contains(t, retriesFor, route.Path, "for how long does this sender retry?")
		verifyAfter := func(age time.Duration) error {
			_, err := route.Webhook.Verify(r.To("http://a"), []byte(r.Body), began.Add(age))
			return err
		}
		require.NoError(t, verifyAfter(retriesFor[route.Path]+minute), route.Path)
		require.ErrorIs(t, verifyAfter(route.Retention), webhook.ErrSignature, "a copy for %s outlasts its record", route.Path)
	}
}

func TestAToleranceThatOutlastsTheRecordCausesAWarning(t *testing.T) {
	for settings, warns := range map[string]bool{
		"webhook: slack, tolerance: 25h, retention: 1d": true, "webhook: slack, tolerance: 30d": true,
		"webhook: slack, tolerance: 25h, retention: 2d": false, "webhook: slack, retention: 1m": false, "webhook: github, tolerance: 30d": false,
	} {
		g, err := read(t, "routes: [{upstream: 'http://a', secret-env: SET, "+settings+"}]")
		require.NoError(t, err, settings)
		require.Equal(t, warns, strings.Contains(strings.Join(g.Warnings, ""), "retention must be longer than tolerance"), settings)
	}
}

func TestOnlyKnownValuesMakeANewEventOfAdyen(t *testing.T) {
	_, judge := example(t)
	_, judgeOfV08 := exampleWith(t, func(path string) []string { return map[string][]string{"/adyen": {"id-version: 1"}}[path] })
	for _, c := range []struct{ eventCode, reason, commentsType, suffix string }{
		{"CAPTURE", "Transaction Recaptured", "", ` reason="Transaction Recaptured"`},
		{"CAPTURE", "Transaction Auto-recaptured", "preArbitration", ` reason="Transaction Auto-recaptured"`},
		{"ISSUER_COMMENTS", "Transaction Recaptured", "preArbitration", " additionalData.issuerComments.type=preArbitration"},
		{"CAPTURE", "Transaction Recaptured 2", "preArbitration", ""},
		{"ISSUER_COMMENTS", "Transaction Recaptured", "chargeback", ""},
		{"ISSUER_COMMENTS", "", "any other", ""},
		{"AUTHORISATION", "Transaction Recaptured", "preArbitration", ""},
	} {
		inJSON := testsender.Adyen("p", c.eventCode, c.reason, c.commentsType, time.Now())
		inForm := inJSON.With("Content-Type", "application/x-www-form-urlencoded")
		inForm.Body = url.Values{
			"pspReference": {"p"}, "merchantAccountCode": {"Shop"}, "merchantReference": {"r"}, "value": {"5"}, "currency": {"EUR"},
			"eventCode": {c.eventCode}, "success": {"true"}, "reason": {c.reason}, "additionalData.issuerComments.type": {c.commentsType},
			"additionalData.hmacSignature": regexp.MustCompile(`"hmacSignature":"(.*?)"`).FindStringSubmatch(inJSON.Body)[1:],
		}.Encode()
		for amount, r := range map[string]testsender.Request{"amount.value=5 amount.": inJSON, "value=5 ": inForm} {
			ofV08 := c.eventCode + " pspReference=p success=true merchantAccountCode=Shop merchantReference=r " + amount + "currency=EUR"
			before, err := judgeOfV08(r)
			require.NoError(t, err)
			after, err := judge(r)
			require.NoError(t, err)
			require.Equal(t, []string{ofV08, ofV08 + c.suffix}, []string{before.Key, after.Key})
		}
	}
}

func TestAnIDVersionNeedsTheIDsOfAdyen(t *testing.T) {
	for settings, reason := range map[string]string{
		"webhook: github, id-version: 2": "is only for adyen", "webhook: adyen, id-version: 2, id: digest": "and id exclude each other",
		"webhook: adyen, id-version: 3": "must be",
	} {
		_, err := read(t, "routes: [{upstream: 'http://a', secret-file: "+testsender.File(t, testsender.Secret)+", "+settings+"}]")
		require.ErrorContains(t, err, "id-version "+reason)
	}
}

func TestAFulfillmentNoticeWithAnIDKeepsIt(t *testing.T) {
	_, judge := example(t)
	calls := testsender.Calls()
	notice := calls[slices.IndexFunc(calls, func(r testsender.Request) bool { return r.Path == "/shopify" })]
	event, err := judge(notice.With("X-Shopify-Webhook-Id", "w").With("X-Shopify-Topic", "t"))
	require.NoError(t, err)
	require.NotEmpty(t, event.Key)
	_, err = judge(notice.With("X-Shopify-Hmac-Sha256", "AAAA"))
	require.ErrorIs(t, err, webhook.ErrSignature)
}
