package releases

import (
	"crypto/ed25519"
	"crypto/hmac"
	"crypto/sha1"
	"crypto/sha256"
	"crypto/sha512"
	"encoding/base64"
	"fmt"
	"hash"
	"maps"
	"net/http"
	"slices"
	"strings"
	"time"
)

var (
	modes    = []string{"hold", "lease", "strict"}
	profiles = []string{"ietf", "stripe", "acp"}
)

// otherRoutes follow the routes for each mode and profile.
var otherRoutes = []string{
	"path: /header, scope: 'header:X-Api-Key'",
	"path: /authorization, scope: authorization",
	"path: /jwt, scope: 'jwt:sub', jwks: 'SERVICE/jwks', issuer: login, audience: shop",
	"path: /auth-service, scope: 'auth:SERVICE/auth'",
	"path: /site, host: shop.example, scope: shared",
	"path: /settings, scope: shared, prefix: 'shop:', key-header: Request-Id, compare-headers: [Api-Version], max-response: 4, retention: 7d",
	"path: /hooks/stripe, webhook: stripe, secret-env: SECRET",
	"path: /hooks/stripe, host: shop.example, webhook: stripe, secret-file: secret",
	"path: /hooks/held, webhook: stripe, secret-env: SECRET, mode: hold",
	"path: /hooks/github, webhook: github, secret-env: SECRET, inbox: false",
	"path: /hooks/digest, webhook: github, secret-env: SECRET, inbox: false, id: digest",
	"path: /hooks/standard, webhook: standard, secret-env: SECRET",
	"path: /hooks/shopify, webhook: shopify, secret-env: SECRET",
	"path: /hooks/slack, webhook: slack, secret-env: SECRET",
	"path: /hooks/custom, webhook: custom, secret-env: SECRET, id: 'body:event.id', signature-header: Signature, " +
		"signature-prefix: h1=, timestamp: 'signature:ts=', signed: '{timestamp}:{body}'",
	"path: /hooks/parts, webhook: custom, secret-env: SECRET, id: ['header:Event', 'body:kind'], signature-header: Signature, " +
		"signature-encoding: base64, signature-hash: sha512",
	"path: /payments, scope: shared",
	"path: /no-body, scope: shared, store-body: false",
	"path: /hooks/route, webhook: stripe, secret-env: SECRET, id-scope: route",
	"path: /hooks/twilio, webhook: twilio, secret-env: SECRET, public-url: '" + twilioURL + "'",
	"path: /hooks/adyen, webhook: adyen, secret-env: HEX_SECRET",
}

const twilioURL = "https://shop.example/sms"

// gatewayRoutes returns the configuration. SERVICE stands for the URL of the service.
func gatewayRoutes() string {
	var routes []string
	for _, mode := range modes {
		for _, profile := range profiles {
			routes = append(routes, fmt.Sprintf("path: /%s/%s, mode: %[1]s, profile: %[2]s, scope: shared", mode, profile))
		}
	}
	const begin = "\n  - {upstream: 'SERVICE', "
	return "log-format: json\nroutes:" + begin + strings.Join(append(routes, otherRoutes...), "}"+begin) + "}\n"
}

// delivery is a request to the gateway.
type delivery struct {
	name, host, target, body string
	header                   header
	sign                     signer // adds what must be new in each try
}

type (
	header map[string]string
	signer func(h http.Header, body, nowSeconds string)
)

// firstAnswer is a header that tells the service how to answer the first try: with a status, or "none".
const firstAnswer = "First-Answer"

// accounts are the headers by which a client of the profile stripe acts for another account.
var accounts = map[string]header{
	"plain": {}, "context": {"Stripe-Context": "acct_A"}, "account": {"Stripe-Account": "acct_B"},
	"both": {"Stripe-Context": "acct_A", "Stripe-Account": "acct_B"},
}

func deliveries() []delivery { return slices.Concat(payments(), webhooks()) }

func payments() (all []delivery) {
	add := func(name, target string, h header, more ...string) *delivery {
		d := delivery{name: name, target: target, body: `{"b": 1.0, "a": "é"}`, header: header{"Idempotency-Key": name}}
		maps.Copy(d.header, h)
		for pair := range slices.Chunk(more, 2) {
			d.header[pair[0]] = pair[1]
		}
		all = append(all, d)
		return &all[len(all)-1]
	}
	for _, mode := range modes {
		for _, profile := range profiles {
			name, path := mode+"-"+profile+"-", "/"+mode+"/"+profile
			for account, h := range accounts {
				add(name+account, path, h)
			}
			add(name+"query", path+"/zo%C3%AB/a%20b?b=1&a=2", nil)
			for _, first := range []string{"none", "307", "402", "429", "500"} {
				add(name+first, path, accounts["context"], firstAnswer, first)
			}
		}
	}
	for _, profile := range profiles {
		add("quoted-"+profile, "/hold/"+profile, nil, "Idempotency-Key", `"quoted `+profile+` \"key\""`)
	}
	add("form", "/hold/stripe", nil, "Content-Type", "application/x-www-form-urlencoded").body = "amount=5"
	add("empty", "/hold/ietf", nil).body = ""
	add("host-name", "/hold/ietf", nil).host = "api.example:8443"
	add("site", "/site", nil).host = "shop.example"
	add("header", "/header", nil, "X-Api-Key", "key of alice")
	add("header-none", "/header", nil, "X-Api-Key", "key of alice", firstAnswer, "none")
	add("authorization", "/authorization", nil, "Authorization", "Bearer bob")
	add("auth-service", "/auth-service", nil, "Authorization", "Bearer carol")
	add("jwt", "/jwt", nil).sign = signToken
	add("settings", "/settings", nil, "Request-Id", "settings", "Api-Version", "2")
	add("same-key-A", "/hold/stripe", accounts["context"], "Idempotency-Key", "same")
	add("same-key-B", "/hold/stripe", accounts["account"], "Idempotency-Key", "same", firstAnswer, "202")
	add("same-key-path-1", "/hold/acp/1", nil, "Idempotency-Key", "same")
	add("same-key-path-2", "/hold/acp/2", nil, "Idempotency-Key", "same", firstAnswer, "202")
	add("redirected", "/hold/ietf", nil, firstAnswer, "307")
	add("after-redirect", "/payments/stored", nil, "Idempotency-Key", "redirected")
	add("no-body", "/no-body", nil)
	add("trailer", "/hold/ietf?trailer", nil)
	return all
}

func webhooks() []delivery {
	form := header{"Content-Type": "application/x-www-form-urlencoded"}
	const slackEvent = `{"type": "event_callback", "team_id": "T1", "api_app_id": "A1", "event_id": "%s"}`
	return []delivery{
		{"stripe", "", "/hooks/stripe", `{"id": "evt_1"}`, nil, signStripe},
		{"stripe with a query", "", "/hooks/stripe?version=2", `{"id": "evt_2"}`, nil, signStripe},
		{"stripe below the path", "", "/hooks/stripe/connect", `{"id": "evt_3", "account": "acct_A"}`, nil, signStripe},
		{"stripe at a host name", "api.example", "/hooks/stripe", `{"id": "evt_4"}`, nil, signStripe},
		{"stripe at a route's host", "shop.example", "/hooks/stripe", `{"id": "evt_1"}`, nil, signStripe},
		{"stripe that failed", "", "/hooks/stripe", `{"id": "evt_5"}`, header{firstAnswer: "500"}, signStripe},
		{"stripe without an answer", "", "/hooks/stripe", `{"id": "evt_6"}`, header{firstAnswer: "none"}, signStripe},
		{"stripe in hold mode", "", "/hooks/held", `{"id": "evt_1"}`, nil, signStripe},
		{"stripe with an unknown outcome", "", "/hooks/held", `{"id": "evt_2"}`, header{firstAnswer: "none"}, signStripe},
		{"github", "", "/hooks/github", `{"ref": "main"}`, header{"X-GitHub-Delivery": "1", "X-GitHub-Event": "push", "X-GitHub-Hook-ID": "7"}, signGitHub},
		{"github with a query", "", "/hooks/github?token=a", `{}`, header{"X-GitHub-Delivery": "2"}, signGitHub},
		{"github by digest", "", "/hooks/digest", `{}`, nil, signGitHub},
		{"standard", "", "/hooks/standard", `{}`, header{"Webhook-Id": "msg_1"}, signStandard("Webhook")},
		{"svix", "", "/hooks/standard", `{}`, header{"Svix-Id": "msg_2"}, signStandard("Svix")},
		{"shopify", "", "/hooks/shopify", `{}`, header{
			"X-Shopify-Event-Id": "1", "X-Shopify-Webhook-Id": "a", "X-Shopify-Topic": "orders/paid", "X-Shopify-Shop-Domain": "shop.example",
		}, signShopify},
		{"shopify without an event id", "", "/hooks/shopify", `{}`, header{"X-Shopify-Webhook-Id": "b", "X-Shopify-Topic": "orders/paid"}, signShopify},
		{"slack event", "", "/hooks/slack", fmt.Sprintf(slackEvent, "Ev1"), nil, signSlack},
		{"slack event with a query", "", "/hooks/slack?app=1", fmt.Sprintf(slackEvent, "Ev2"), nil, signSlack},
		{"slack command", "", "/hooks/slack", "command=%2Fpay&api_app_id=A1&trigger_id=1.2", form, signSlack},
		{"slack click", "", "/hooks/slack", "payload=%7B%22type%22%3A%22block_actions%22%2C%22api_app_id%22%3A%22A1%22%2C%22trigger_id%22%3A%221.3%22%7D", form, signSlack},
		{"slack check of the URL", "", "/hooks/slack", `{"type": "url_verification", "challenge": "c"}`, nil, signSlack},
		{"custom", "", "/hooks/custom", `{"event": {"id": 12345678901234567890}}`, nil, func(h http.Header, body, now string) {
			h.Set("Signature", fmt.Sprintf("ts=%s;h1=%x", now, mac(sha256.New, signingSecret, now+":"+body)))
		}},
		{"custom with two parts", "", "/hooks/parts", `{"kind": "a \"b\""}`, header{"Event": "1"}, func(h http.Header, body, _ string) {
			h.Set("Signature", base64.StdEncoding.EncodeToString(mac(sha512.New, signingSecret, body)))
		}},
		{"stripe on the whole route", "", "/hooks/route", `{"id": "evt_1"}`, nil, signStripe},
		{"stripe at another endpoint of the route", "", "/hooks/route?other", `{"id": "evt_1"}`, nil, signStripe},
		{"twilio", "", "/hooks/twilio", "Body=hi&MessageSid=SM1", header{"Content-Type": form["Content-Type"], "I-Twilio-Idempotency-Token": "1"}, signTwilio},
		{"twilio without a token", "", "/hooks/twilio", "MessageSid=SM1&MessageStatus=sent", form, signTwilio},
		{"adyen payment", "", "/hooks/adyen", fmt.Sprintf(adyenPayment, signedForAdyen("P1::Shop:order:5:EUR:CAPTURE:true")), nil, nil},
		{"adyen with a header", "", "/hooks/adyen", `{"type": "transfer"}`, nil, func(h http.Header, body, _ string) {
			h.Set("HmacSignature", signedForAdyen(body))
		}},
	}
}

const adyenPayment = `{"notificationItems": [{"NotificationRequestItem": {"pspReference": "P1", "merchantAccountCode": "Shop", "merchantReference": "order",
	"amount": {"value": 5, "currency": "EUR"}, "eventCode": "CAPTURE", "success": "true", "additionalData": {"hmacSignature": %q}}}]}`

func signedForAdyen(text string) string {
	return base64.StdEncoding.EncodeToString(mac(sha256.New, "secret", text))
}

// signTwilio needs a form whose names are sorted.
func signTwilio(h http.Header, body, _ string) {
	signed := twilioURL + strings.NewReplacer("=", "", "&", "").Replace(body)
	h.Set("X-Twilio-Signature", base64.StdEncoding.EncodeToString(mac(sha1.New, signingSecret, signed)))
}

func mac(digest func() hash.Hash, key, text string) []byte {
	m := hmac.New(digest, []byte(key))
	m.Write([]byte(text))
	return m.Sum(nil)
}

func signToken(h http.Header, _, _ string) {
	claims := fmt.Appendf(nil, `{"iss": "login", "aud": "shop", "sub": "dana", "exp": %d}`, time.Now().Add(time.Hour).Unix())
	signed := inURL([]byte(`{"alg": "EdDSA", "kid": "1"}`)) + "." + inURL(claims)
	h.Set("Authorization", "Bearer "+signed+"."+inURL(ed25519.Sign(tokenKey, []byte(signed))))
}

func signStripe(h http.Header, body, now string) {
	h.Set("Stripe-Signature", fmt.Sprintf("t=%s,v1=%x", now, mac(sha256.New, signingSecret, now+"."+body)))
}

func signGitHub(h http.Header, body, _ string) {
	h.Set("X-Hub-Signature-256", fmt.Sprintf("sha256=%x", mac(sha256.New, signingSecret, body)))
}

func signStandard(prefix string) signer {
	return func(h http.Header, body, now string) {
		h.Set(prefix+"-Timestamp", now)
		h.Set(prefix+"-Signature", "v1,"+base64.StdEncoding.EncodeToString(mac(sha256.New, "secret", h.Get(prefix+"-Id")+"."+now+"."+body)))
	}
}

func signShopify(h http.Header, body, _ string) {
	h.Set("X-Shopify-Hmac-Sha256", base64.StdEncoding.EncodeToString(mac(sha256.New, signingSecret, body)))
}

func signSlack(h http.Header, body, now string) {
	h.Set("X-Slack-Request-Timestamp", now)
	h.Set("X-Slack-Signature", fmt.Sprintf("v0=%x", mac(sha256.New, signingSecret, "v0:"+now+":"+body)))
}
