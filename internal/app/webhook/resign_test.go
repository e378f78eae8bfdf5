package webhook

import (
	"net/url"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

var later = now.Add(time.Hour)

func signatureOf(secret, text string) string {
	s := signs("header:S", "", "hex", "{body}")
	return encodeLike("", "hex", s.sign([]byte(secret), [][]byte{[]byte(text)}))
}

func withSecrets(sender, secrets string) *Verifier {
	v := verifier(sender)
	v.Secrets = nil
	for word := range strings.FieldsSeq(secrets) {
		v.Secrets = append(v.Secrets, []byte(word))
	}
	return v
}

// signAgain returns the headers and the body of a request that before has accepted, and after has signed.
func signAgain(t *testing.T, before, after *Verifier, headers, body string) (func(string) string, string) {
	t.Helper()
	r, sent := request("/", headers), []byte(body)
	event, err := before.Verify(r, sent, now)
	require.NoError(t, err)
	r.Header.Del("Authorization")
	signed, err := after.SignAgain(r, sent, event.Signer, later)
	require.NoError(t, err)
	require.Equal(t, body, string(sent), "the stored body has changed")
	return r.Header.Get, string(signed)
}

func TestWhichSecretSignsAgain(t *testing.T) {
	for _, c := range []struct{ before, sentWith, after, want string }{
		{"a b", "b", "b a", "b"},
		{"old", "old", "new old", "old"},
		{"old", "old", "new", "new"},
		{"new old", "old", "new", "new"},
		{"a b c", "b", "a b2 c", "b2"},
		{"old new", "old new", "old new", "old new"},
	} {
		header := func(secrets, at string) string {
			text := "t=" + at
			for secret := range strings.FieldsSeq(secrets) {
				text += ",v1=" + signatureOf(secret, at+"."+body)
			}
			return text + ",v0=00"
		}
		get, _ := signAgain(t, withSecrets("stripe", c.before), withSecrets("stripe", c.after), "Stripe-Signature: "+header(c.sentWith, "1000"), body)
		require.Equal(t, header(c.want, "4600"), get("Stripe-Signature"), "%v", c)
	}
}

func TestASuccessorIsNeverALineWithItsQuotes(t *testing.T) {
	before, after := withSecrets("github", `"a" a b`), withSecrets("github", `a "new" new c`)
	before.Listed, after.Listed = before.Secrets[1:], withSecrets("github", "a new c").Secrets
	get, _ := signAgain(t, before, after, "X-GitHub-Delivery: d\nX-Hub-Signature-256: sha256="+signatureOf("b", body), body)
	require.Equal(t, "sha256="+signatureOf("new", body), get("X-Hub-Signature-256"))
}

func custom(signature, timestamp, id, signed string) *Verifier {
	s := signs(signature, "", "hex", signed)
	s.Timestamp, s.ID = source(timestamp), sources(id)
	return &Verifier{Sender: NewSender(s), Secrets: [][]byte{secret}, Tolerance: time.Minute}
}

func TestOnlyTheTimeAndTheSignatureChange(t *testing.T) {
	v := custom("body:s", "body:at.t", "body:id", "{timestamp}{body:id}")
	text := func(at string) string {
		return "{ \"t\":1000, \"id\" : \"\\u0065\",\n\"at\":{\"t\": " + at + "},\"s\":\"" + strings.ToUpper(inHex(at+"e")) + `"}`
	}
	_, got := signAgain(t, v, v, "", text("1000"))
	require.Equal(t, text("4600"), got)

	v = custom("form:p.s", "form:t", "form:id", "{timestamp}{form:id}")
	form := func(at string) string { return "id=%65&t=" + at + "&p=" + url.QueryEscape(`{"s":"`+inHex(at+"e")+`"}`) }
	_, got = signAgain(t, v, v, asForm, form("1000"))
	require.Equal(t, form("4600"), got)
}

func TestATimeThatIsPartOfTheKeyStays(t *testing.T) {
	const sent = `{"t":1000}`
	for _, id := range []string{"digest", "body:t"} {
		v := custom("header:S", "body:t", id, "{body}")
		get, got := signAgain(t, v, v, "S: "+inHex(sent), sent)
		require.Equal(t, []string{inHex(sent), sent}, []string{get("S"), got})
	}
}

func TestASignatureInAuthorizationIsWrittenAnew(t *testing.T) {
	v := custom("header:Authorization", "signature:t=", "body:id", "{timestamp}{body}")
	v.Schemes[0].Prefix, v.Secrets = "s=", [][]byte{[]byte("other"), secret}
	get, _ := signAgain(t, v, v, "Authorization: t=1000,s="+inHex("1000"+body), body)
	require.Equal(t, "t=4600,s="+inHex("4600"+body), get("Authorization"))
}

func TestAnEventOfAnotherSenderIsNotSigned(t *testing.T) {
	for _, signer := range []string{"", "7.0.0.00", "0.-1.0.00", "0.0.0.00"} {
		for sender := range Senders {
			_, err := verifier(sender).SignAgain(request("/", ""), []byte(body), signer, later)
			require.ErrorIs(t, err, errOtherSender, "%s %s", sender, signer)
		}
	}
}

func TestATimeKeepsItsFormat(t *testing.T) {
	for old, want := range map[string]string{
		"1700000000": "1700003600", "1700000000.25": "1700003600.25", "1700000000123": "1700003600123",
		"2023-11-14T23:13:20.120+01:00": "2023-11-15T00:13:20.120+01:00", "2023-11-14T22:13:20+00:00": "2023-11-14T23:13:20+00:00",
		"2023-11-14 22:13:20": "2023-11-14 23:13:20", "Tue, 14 Nov 2023 22:13:20 GMT": "Tue, 14 Nov 2023 23:13:20 GMT",
	} {
		require.Equal(t, want, formatLike(old, time.Unix(1700003600, 0)))
	}
}

func TestWhatAnEventTellsTheInbox(t *testing.T) {
	const slackEvent, twilioURL = `{"event_id":"Ev1","type":"event_callback","event":{"type":"message"}}`, "https://example.com/"
	for _, c := range []struct {
		sender, headers, body, id, kind string
		synchronous                     bool
	}{
		{"github", "X-GitHub-Delivery: d\nX-GitHub-Event: push\nX-Hub-Signature-256: sha256=" + inHex(body), body, "d", "push", false},
		{"shopify", deliveries[4].headers, body, "e", "orders/paid", false},
		{"slack", "X-Slack-Request-Timestamp: 1000\nX-Slack-Signature: v0=" + inHex("v0:1000:"+slackEvent), slackEvent, "Ev1", "message", false},
		{"twilio", "X-Twilio-Signature: " + inBase64(twilioURL+"MessageSidSM1MessageStatussent") + asForm, "MessageSid=SM1&MessageStatus=sent", "SM1", "sent", false},
		{"twilio", "X-Twilio-Signature: " + inBase64(twilioURL+"CallSidCA1CallStatusringing") + asForm, "CallSid=CA1&CallStatus=ringing", "CA1", "ringing", true},
	} {
		got, err := verify(c.sender, c.body, c.headers, now)
		require.NoError(t, err)
		require.Equal(t, []any{c.id, c.kind, c.synchronous}, []any{got.ID, got.Type, got.Synchronous})
	}
}
