package webhook

import (
	"crypto/hmac"
	"crypto/sha256"
	"encoding/base64"
	"encoding/hex"
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/url"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

var (
	secret = []byte("secret")
	now    = time.Unix(1000, 0)
)

func mac(text string) []byte {
	m := hmac.New(sha256.New, secret)
	m.Write([]byte(text))
	return m.Sum(nil)
}

func inHex(text string) string { return hex.EncodeToString(mac(text)) }

func inBase64(text string) string { return base64.StdEncoding.EncodeToString(mac(text)) }

func request(target, lines string) *http.Request {
	r := httptest.NewRequest(http.MethodPost, target, nil)
	for line := range strings.SplitSeq(lines, "\n") {
		name, value, _ := strings.Cut(line, ": ")
		r.Header.Add(name, value)
	}
	return r
}

func verifier(sender string) *Verifier {
	return &Verifier{Sender: Senders[sender](), Secrets: [][]byte{[]byte("earlier"), secret}, Tolerance: 5 * time.Minute, Root: "/"}
}

func verify(sender, body, lines string, at time.Time) (Event, error) {
	return verifier(sender).Verify(request("/", lines), []byte(body), at)
}

const (
	body   = `{"ID":"no","data":{"id":"no"},"id":"e1","event_id":"e2","account":"acct_1","api_app_id":"A1","team_id":"T1"}`
	asForm = "\nContent-Type: application/x-www-form-urlencoded"
)

var sum = digestOf([]byte(body))

var deliveries = []struct {
	sender, headers, olderKey, qualifiers string
	timed                                 bool
}{
	{"stripe", "Stripe-Signature: t=1000,v1=00,v1=" + inHex("1000."+body) + ",v0=00", "e1", " account=acct_1", true},
	{"github", "X-GitHub-Delivery: d\nX-GitHub-Hook-ID: 7\nX-Hub-Signature-256: sha256=" + inHex(body), "d " + sum, " X-GitHub-Hook-ID=7", false},
	{"standard", "webhook-id: m\nwebhook-timestamp: 1000\nwebhook-signature: v1a,AA== v1,AA== v1," + inBase64("m.1000."+body), "m", "", true},
	{"standard", "svix-id: m\nsvix-timestamp: 1000\nsvix-signature: v1," + inBase64("m.1000."+body), "m", "", true},
	{"shopify", "X-Shopify-Event-Id: e\nX-Shopify-Topic: orders/paid\nX-Shopify-Hmac-SHA256: " + inBase64(body), "e orders/paid " + sum, "", false},
	{"shopify", "X-Shopify-Webhook-Id: w\nX-Shopify-Topic: a b\nX-Shopify-Hmac-SHA256: " + inBase64(body), `w "a b" ` + sum, " X-Shopify-Webhook-Id=w", false},
	{"shopify", "shopify-event-id: e\nshopify-topic: Product\nshopify-handle: h\nshopify-hmac-sha256: " + inBase64(body), "e Product " + sum, " X-Shopify-Name=h", false},
	{"slack", "X-Slack-Request-Timestamp: 1000\nX-Slack-Signature: v0=" + inHex("v0:1000:"+body), "e2", " api_app_id=A1 team_id=T1", true},
}

// The tests of e2e use the senders' own packages. Keys are stored, so they must never change.
func TestSenders(t *testing.T) {
	for _, d := range deliveries {
		got, err := verify(d.sender, body, d.headers, now.Add(5*time.Minute))
		require.NoError(t, err, d.sender)
		require.Equal(t, Event{Key: d.olderKey + d.qualifiers, OlderKey: d.olderKey, Target: "/"}, Event{Key: got.Key, OlderKey: got.OlderKey, Target: got.Target, Replay: got.Replay, Ack: got.Ack, Synchronous: got.Synchronous})

		refused := func(body, headers string, at time.Time) {
			t.Helper()
			_, err := verify(d.sender, body, headers, at)
			require.ErrorIs(t, err, ErrSignature, "%s", headers)
		}
		refused(body+" ", d.headers, now)
		refused(body, "", now)
		if d.timed {
			refused(body, d.headers+"\n"+d.headers, now)
			refused(body, d.headers, now.Add(301*time.Second))
			refused(body, d.headers, now.Add(-301*time.Second))
			refused(body, strings.Replace(d.headers, "1000", "1001", 1), now)
		}
	}
}

func TestWhatIsNotSignedIsRefused(t *testing.T) {
	for _, c := range [][2]string{
		{"standard", strings.Replace(deliveries[2].headers, "id: m", "id: n", 1)},
		{"stripe", "Stripe-Signature: t=1000,v0=" + inHex("1000."+body)},
		{"stripe", "Stripe-Signature: t=1000,t=1,v1=" + inHex("1."+body)},
		{"stripe", "Stripe-Signature: v1=" + inHex("."+body)},
		{"github", "X-GitHub-Delivery: d\nX-Hub-Signature-256: sha256=" + inHex(body)[:2]},
	} {
		_, err := verify(c[0], body, c[1], now)
		require.ErrorIs(t, err, ErrSignature, c[1])
	}
}

func TestSlackWithoutAnEvent(t *testing.T) {
	payload := func(json string) string { return "payload=" + url.QueryEscape(json) }
	for body, passes := range map[string]bool{
		`{"type":"url_verification"}`: true, "ssl_check=1&token=t": true,
		payload(`{"type":"block_suggestion","value":"a"}`): true, payload(`{"type":"dialog_suggestion"}`): true,
		payload(`{"type":"interactive_message","name":"menu"}`): true,

		"command=/pay&text=ssl_check%3D1&trigger_id=1": false, payload(`{"type":"view_submission","trigger_id":"1"}`): false,
		payload(`{"type":"interactive_message","actions":[{"name":"pay"}]}`): false,
	} {
		got, err := verify("slack", body, "X-Slack-Request-Timestamp: 1000\nX-Slack-Signature: v0="+inHex("v0:1000:"+body), now)
		require.NoError(t, err)
		want := Event{Key: digestOf([]byte(body)), OlderKey: digestOf([]byte(body)), Target: "/", Synchronous: true, Signer: got.Signer}
		if passes {
			want = Event{}
		}
		require.Equal(t, want, got, body)
	}
}

func TestTwilioSignsThePublicURL(t *testing.T) {
	for _, c := range []struct {
		publicURL, root, target, signed string
		valid                           bool
	}{
		{"", "/", "http://a.example/sms?x=1", "https://a.example/sms?x=1", true},
		{"", "/", "http://a.example/sms", "https://a.example:443/sms", true},
		{"", "/", "http://a.example:8443/sms", "https://a.example/sms", true},
		{"", "/", "http://a.example/", "https://a.example", true},
		{"https://a.example", "/sms", "http://inner/sms/in", "https://a.example/sms/in", true},
		{"https://a.example/sms", "/", "http://inner/sms", "https://a.example/sms", true},
		{"https://a.example/edge/", "/sms", "http://inner/sms/in", "https://a.example/edge/in", true},
		{"", "/", "http://a.example/sms?x=2", "https://a.example/sms?x=1", false},
		{"", "/", "http://a.example/voice", "https://a.example/sms", false},
		{"https://a.example", "/", "http://b.example/sms", "https://b.example/sms", false},
	} {
		v := verifier("twilio")
		if v.Root = c.root; c.publicURL != "" {
			v.PublicURL = must(url.Parse(c.publicURL))
		}
		_, err := v.Verify(request(c.target, "X-Twilio-Signature: "+inBase64(c.signed+"A1B+ 2")+asForm), []byte("B=%2B+2&A=1"), now)
		require.Equal(t, c.valid, err == nil, "%v: %v", c, err)
	}
}

func TestTwiliosSignatureCoversEveryBody(t *testing.T) {
	check := func(target, body, more string) error {
		_, err := verifier("twilio").Verify(request(target, "X-Twilio-Signature: "+inBase64(target)+more), []byte(body), now)
		return err
	}
	const plain = "https://a.example/in"
	require.NoError(t, check(plain, "", ""))
	require.NoError(t, check(plain+"?bodySHA256="+sum, body, ""))
	for _, more := range []string{"", asForm} {
		for _, forged := range []string{"{}", "a=1;b=2", "%zz"} {
			require.ErrorIs(t, check(plain, forged, more), ErrSignature)
		}
		require.ErrorIs(t, check(plain+"?bodySHA256="+sum, "", more), ErrSignature)
	}
}

func TestAdyenSignsEachItem(t *testing.T) {
	signature := inBase64("p::m:r:5:EUR:CAPTURE:true")
	item := func(more string) string {
		return fmt.Sprintf(`{"NotificationRequestItem":{%s"pspReference":"p","merchantAccountCode":"m","merchantReference":"r",
			"amount":{"value":5,"currency":"EUR"},"eventCode":"CAPTURE","success":"true","additionalData":{"hmacSignature":%q}}}`, more, signature)
	}
	batch := func(items ...string) string { return `{"notificationItems":[` + strings.Join(items, ",") + `]}` }
	form := "pspReference=p&merchantAccountCode=m&merchantReference=r&value=5&currency=EUR&eventCode=CAPTURE&success=true&additionalData.hmacSignature=" + url.QueryEscape(signature)
	for body, headers := range map[string]string{batch(item("")): "", batch(item(`"eventDate":"later",`)): "", form: asForm} {
		got, err := verify("adyen", body, headers, now)
		require.NoError(t, err)
		require.Equal(t, "CAPTURE pspReference=p success=true merchantAccountCode=m merchantReference=r value=5 currency=EUR", strings.ReplaceAll(got.Key, "amount.", ""))
		require.Empty(t, got.OlderKey)
	}
	forged := strings.Replace(item(""), ":5", ":6", 1)
	for _, body := range []string{
		batch(), batch(forged), batch(item(""), forged), batch(item(""), "{}"),
		batch(item(`"success":"false",`)), batch(item(`"OriginalReference":"x",`)), batch(item(`"originalReference":["x"],`)),
		`{"notificationItems":[` + forged + `],` + batch(item(""))[1:],
		`{"x":"&` + form + `&",` + batch(forged)[1:], form + "&value=6",
	} {
		_, err := verify("adyen", body, asForm, now)
		require.ErrorIs(t, err, ErrSignature, body)
	}
}

func TestTimes(t *testing.T) {
	for _, text := range []string{
		"1700000000", "1700000000.25", "1700000000123", "1700000000123456", "1700000000123456789", "2023-11-14T22:13:20Z",
		"2023-11-14T23:13:20.123+01:00", "2023-11-14T23:13:20+0100", "2023-11-14 22:13:20", "Tue, 14 Nov 2023 22:13:20 GMT",
	} {
		got, ok := parseTime(text)
		require.True(t, ok, text)
		require.EqualValues(t, 1700000000, got.Unix(), text)
	}
	for _, text := range []string{"", "01700000000", "-1", "1e9", "99999999999999999999"} {
		_, ok := parseTime(text)
		require.False(t, ok, text)
	}
}

// The fuzzer cannot make a signature. So only the body of the seeds may ever be accepted.
func FuzzSignature(f *testing.F) {
	for _, d := range deliveries {
		f.Add(d.headers, body)
	}
	f.Fuzz(func(t *testing.T, headers, sent string) {
		for sender := range Senders {
			if _, err := verify(sender, sent, headers, now); err == nil && !strings.HasSuffix(sent, body) {
				t.Fatalf("%s accepts a body that was not signed", sender)
			}
		}
	})
}

// Each signed body has a key or an error, and two events never have the same key.
func FuzzKey(f *testing.F) {
	f.Add(body, "a b", "c", "a", "b c")
	f.Fuzz(func(t *testing.T, sent, id1, topic1, id2, topic2 string) {
		got, err := verify("stripe", sent, "Stripe-Signature: t=1000,v1="+inHex("1000."+sent), now)
		require.Equal(t, err == nil, got.Key != "")
		require.NotErrorIs(t, err, ErrSignature)

		keyOf := func(id, topic string) string {
			r := request("/", "X-Shopify-Hmac-Sha256: "+inBase64(sent))
			r.Header.Set("X-Shopify-Event-Id", id)
			r.Header.Set("X-Shopify-Topic", topic)
			got, _ := verifier("shopify").Verify(r, []byte(sent), now)
			return got.Key
		}
		if first := keyOf(id1, topic1); first != "" {
			require.Equal(t, id1 == id2 && topic1 == topic2, first == keyOf(id2, topic2))
		}
	})
}
