package settings

import (
	"crypto/hmac"
	"crypto/sha256"
	"crypto/sha512"
	"encoding/base64"
	"encoding/hex"
	"fmt"
	"hash"
	"net/http"
	"net/http/httptest"
	"os"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/hapaxkv/hapax/internal/app/webhook"
)

// sample is a delivery at the Unix time 1700000000. In its texts, HEX, B64 and URL64 stand for the signature.
type sample struct {
	target, headers, body string
	signed                string // BODY stands for the body
	key                   string // DIGEST stands for that of the body
}

func (s sample) check(t *testing.T, v *webhook.Verifier, h func() hash.Hash, secret string) webhook.Event {
	t.Helper()
	sign := func(secret string) (*http.Request, []byte) {
		mac := hmac.New(h, []byte(secret))
		mac.Write([]byte(strings.Replace(s.signed, "BODY", s.body, 1)))
		sum := mac.Sum(nil)
		fill := strings.NewReplacer("HEX", hex.EncodeToString(sum), "B64", base64.StdEncoding.EncodeToString(sum), "URL64", base64.RawURLEncoding.EncodeToString(sum)).Replace
		r := httptest.NewRequest(http.MethodPost, "http://a.example"+fill(s.target), nil)
		for line := range strings.SplitSeq(fill(s.headers), "\n") {
			name, value, _ := strings.Cut(line, ": ")
			r.Header.Add(name, value)
		}
		return r, []byte(fill(s.body))
	}
	sent := time.Unix(1700000000, 0)
	verify := func(secret string, age time.Duration) (webhook.Event, error) {
		r, body := sign(secret)
		return v.Verify(r, body, sent.Add(age))
	}
	event, err := verify(secret, time.Minute)
	require.NoError(t, err, "%v", s)
	require.Equal(t, strings.Replace(s.key, "DIGEST", fmt.Sprintf("%x", sha256.Sum256([]byte(s.body))), 1), event.Key, "%v", s)
	_, err = verify("forged", 0)
	require.ErrorIs(t, err, webhook.ErrSignature, "%v", s)
	_, err = verify(secret, v.Tolerance+time.Hour)
	require.Equal(t, v.Schemes[0].Timestamp != nil, err != nil, "%v", s)

	r, body, err := v.NewRequest(t.Context(), "http://a.example/in", webhook.Sample{}, sent)
	require.NoError(t, err, "%v", s)
	_, err = v.Verify(r, body, sent)
	require.NoError(t, err, "the test event %s", body)

	rotated := *v
	rotated.Secrets, rotated.Listed = [][]byte{[]byte("successor")}, nil
	for _, v := range []*webhook.Verifier{v, &rotated} {
		if r, body := sign(secret); event.Key != "" {
			body, err := v.SignAgain(r, body, event.Signer, sent.Add(time.Hour))
			require.NoError(t, err, "%v", s)
			again, err := v.Verify(r, body, sent.Add(time.Hour))
			require.NoError(t, err, "%v", s)
			require.Equal(t, []string{event.Key, event.Target}, []string{again.Key, again.Target}, "%v", s)
		}
	}
	return event
}

func TestTheCustomHMACsOfTheExample(t *testing.T) {
	file, err := os.ReadFile(exampleFile)
	require.NoError(t, err)
	routes := regexp.MustCompile("(?s)# ---- Other senders with an HMAC(.*?)# ---- Senders").FindString(string(file))
	g, err := read(t, "routes:\n"+regexp.MustCompile(`secret-env: \w+`).ReplaceAllString(routes, "secret-env: SET"))
	require.NoError(t, err)
	const zoom = "x-zm-signature: v0=HEX\nx-zm-request-timestamp: 1700000000"
	tried := map[*Route]bool{}
	for _, s := range []sample{
		{"/paddle", "Paddle-Signature: ts=1700000000;h1=00;h1=HEX", `{"event_id":"e"}`, "1700000000:BODY", "e"},
		{"/zoom", zoom, `{"event":"meeting.started"}`, "v0:1700000000:BODY", "DIGEST"},
		{"/zoom", zoom, `{"event":"endpoint.url_validation"}`, "v0:1700000000:BODY", ""},
		{"/linear", "Linear-Signature: HEX", `{"type":"Issue","action":"create","data":{"id":"i"},"createdAt":"c","webhookTimestamp":1700000000123}`, "BODY", "Issue create i c"},
		{"/square", "x-square-hmacsha256-signature: B64", `{"event_id":"e"}`, "https://a.example/squareBODY", "e"},
		{
			"/hubspot?to=a%40b", "X-HubSpot-Signature-v3: B64\nX-HubSpot-Request-Timestamp: 1700000000123",
			`[{"portalId":1,"subscriptionId":2,"eventId":3,"occurredAt":4},{"portalId":1,"subscriptionId":2,"eventId":5,"occurredAt":6}]`,
			"POSThttps://a.example/hubspot?to=a@bBODY1700000000123", `"1 1" "2 2" "3 5" "4 6"`,
		},
		{"/mailgun", "", `{"signature":{"timestamp":"1700000000","token":"t","signature":"HEX"},"event-data":{"id":"e","timestamp":1.5}}`, "1700000000t", "e 1.5"},
		{"/mux", "mux-signature: t=1700000000,v1=HEX", `{"id":"e"}`, "1700000000.BODY", "e"},
		{"/mux", "mux-signature: t=1700000000123, v1=HEX", `{"id":"e"}`, "1700000000123.BODY", "e"}, // as WorkOS writes it
		{"/mollie", "X-Mollie-Signature: sha256=00\nX-Mollie-Signature: sha256=HEX", `{"id":"e","entityId":"p"}`, "BODY", "e p p"},
		{"/razorpay", "X-Razorpay-Signature: HEX\nx-razorpay-event-id: e", "{}", "BODY", "e DIGEST"},
		{"/recurly", "Recurly-Signature: 1700000000123,00,HEX\nRecurly-Notification-Id: e", "{}", "1700000000123.BODY", "e DIGEST"},
		{"/lemonsqueezy", "X-Signature: HEX", "{}", "BODY", "DIGEST"},
		{"/meta", "X-Hub-Signature-256: sha256=HEX", "{}", "BODY", "DIGEST"},
		{"/dropbox", "X-Dropbox-Signature: HEX", "{}", "BODY", ""},
		{
			"/dropbox-sign", "Content-Type: multipart/form-data; boundary=b",
			"--b\r\nContent-Disposition: form-data; name=json\r\n\r\n" +
				`{"event":{"event_time":"1","event_type":"sent","event_hash":"HEX"},"signature_request":{"signature_request_id":"r"}}` + "\r\n--b--\r\n",
			"1sent", "1 sent r sent",
		},
	} {
		path, _, _ := strings.Cut(s.target, "?")
		r, err := g.Find("", path, http.MethodPost)
		require.NoError(t, err)
		s.check(t, r.Webhook, sha256.New, "hidden!")
		tried[r] = true
	}
	require.Len(t, tried, len(g.Routes))
}

func custom(t *testing.T, secret, flags string) *webhook.Verifier {
	t.Helper()
	in := Input{Getenv: func(string) string { return secret }, Flags: map[string][]string{"upstream": {"http://a"}, "service": {"shop"}, "webhook": {"custom"}, "secret-env": {"S"}}}
	for flag := range strings.SplitSeq(flags, " --") {
		name, value, _ := strings.Cut(strings.TrimPrefix(flag, "--"), " ")
		in.Flags[name] = []string{value}
	}
	g, err := Read(in)
	require.NoError(t, err, flags)
	return g.Routes[0].Webhook
}

func TestWhatCustomCanDescribe(t *testing.T) {
	const (
		inS       = "--signature-header S "
		form      = "Content-Type: application/x-www-form-urlencoded"
		multipart = "--b\r\nContent-Disposition: form-data; name=\"id\"\r\n\r\ne\r\n--b\r\nContent-Disposition: form-data; name=\"s\"\r\n\r\nHEX\r\n--b--"
	)
	for flags, s := range map[string]sample{
		inS + "--id header:I --timestamp header:T --signed {body}|{timestamp}|{id}": {"/", "S: HEX\nI: e\nT: 2023-11-14T22:13:20.5Z", "b", "b|2023-11-14T22:13:20.5Z|e", "e"},
		inS + "--id body:id --signed {id}.{body} --signature-encoding base64url":    {"/", "S: URL64", `{"id":7}`, "7.BODY", "7"},
		inS + "--id header:N --timestamp header:Date --signed {method} {host}{path}?{query}\n{header:date}\n{header:N}\n{body sha256 base64}": {
			"/a%2Fb?c=1", "S: HEX\nN: n\nDate: Tue, 14 Nov 2023 22:13:20 GMT", "",
			"POST a.example/a%2Fb?c=1\nTue, 14 Nov 2023 22:13:20 GMT\nn\n47DEQpj8HBSa+/TImW+5JCeuQeRkm5NMpJWZG3hSuFU=", "n",
		},
		inS + "--id query:data.id --signed id:{query:data.id lower};":                  {"/?data.id=E", "S: HEX", "{}", "id:e;", "E"},
		inS + "--id form:payload.id":                                                   {"/", "S: HEX\n" + form, "payload=%7B%22id%22%3A7%7D", "BODY", "7"},
		inS + "--id digest --signed {header:Host}{body}":                               {"/", "S: HEX", "b", "a.exampleb", "DIGEST"},
		inS + "--id body:events[0].id":                                                 {"/", "S: HEX", `{"events":[{"id":"e"}]}`, "BODY", "e"},
		inS + "--id body:id|digest --signed {{{body}}}":                                {"/", "S: HEX", "ping", "{ping}", "DIGEST"},
		inS + "--id digest --timestamp signature:#1 --signed {timestamp}.{body}":       {"/", "S: 1700000000123,HEX", "b", "1700000000123.b", "DIGEST"},
		inS + "--id digest --signature-prefix s= --signature-separators &":             {"/", `S: k=1&s="HEX"`, "b", "b", "DIGEST"},
		inS + "--id digest --signature-prefix HMAC  --signature-encoding base64":       {"/", "S: HMAC B64", "b", "b", "DIGEST"},
		"--signature form:s --id form:id --signed {form:id}":                           {"/", "Content-Type: multipart/form-data; boundary=b", multipart, "e", "e"},
		"--signature body:s --id body:id --signed {body:id}{body:ok} --items events.*": {"/", "", `{"events":[{"id":1,"ok":true,"s":"HEX"}]}`, "1true", "1"},
	} {
		s.check(t, custom(t, "secret", flags), sha256.New, "secret")
	}
	plain := sample{"/", "S: HEX", "b", "b", "DIGEST"}
	plain.check(t, custom(t, "00FF", inS+"--id digest --secret-encoding hex --signature-hash sha384"), sha512.New384, "\x00\xff")
	plain.check(t, custom(t, "AP8=", inS+"--id digest --secret-encoding base64"), sha256.New, "\x00\xff")
}

func TestASignatureInTheQueryIsNoPartOfTheEndpoint(t *testing.T) {
	v := custom(t, "secret", "--signature query:s --timestamp query:t --id digest --signed {timestamp}{body}")
	event := sample{"/in?s=HEX&shop=1&t=1700000000", "", "b", "1700000000b", "DIGEST"}.check(t, v, sha256.New, "secret")
	require.Equal(t, "/in?shop=1", event.Target)
}
