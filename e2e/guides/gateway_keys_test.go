package guides

import (
	"bytes"
	"crypto/ed25519"
	"encoding/asn1"
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os/exec"
	"strings"
	"testing"
	"time"

	"github.com/hapaxkv/hapax/e2e/harness"
	"github.com/hapaxkv/hapax/internal/testkit/testsender"
	"github.com/hapaxkv/hapax/internal/testkit/testserver"
)

// agreement says what a sender's library and the gateway make of a request.
type agreement struct{ library, gateway bool }

var (
	bothAccept  = agreement{true, true}
	bothRefuse  = agreement{false, false}
	onlyLibrary = agreement{true, false}
)

type trial struct {
	what    string
	request testsender.Request
	want    agreement
}

// judge compares the verdicts that cmd prints with those of a gateway that has the routes of examples/senders.yaml.
func judge(t *testing.T, trials []trial, cmd *exec.Cmd) {
	t.Helper()
	var reasons bytes.Buffer
	cmd.Stderr = &reasons
	out, err := cmd.Output()
	var accepted []bool
	if err != nil || json.Unmarshal(out, &accepted) != nil || len(accepted) != len(trials) {
		t.Fatalf("%v\n%s%s", err, out, &reasons)
	}
	service := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}))
	t.Cleanup(service.Close)
	g := harness.StartGateway(t, "--config", testsender.Routes(t, "../examples/senders.yaml", func(string) []string { return []string{"upstream: " + service.URL} }))
	for i, c := range trials {
		var answer harness.WebAnswer
		harness.WaitFor(t, func() bool { // as a sender does
			answer = harness.Exchange(http.MethodPost, g.URL()+c.request.Path, c.request.Body, c.request.Header)
			return answer.Status != http.StatusServiceUnavailable
		}, "the gateway stays unavailable")
		if got := (agreement{accepted[i], answer.Status == http.StatusOK}); got != c.want {
			t.Errorf("%s, %s: got %+v, %+v\n%s", c.request.Path, c.what, got, answer, &reasons)
		}
	}
}

func hoursAgo(hours int) time.Time { return time.Now().Add(-time.Duration(hours) * time.Hour) }

func snsTrials() []trial {
	type fields = testsender.Fields
	with := func(changes fields) testsender.Request { return testsender.SNS(testsender.SNSMessage(changes)) }
	return []trial{
		{"a notification", with(nil), bothAccept},
		{"SHA-1 and a subject", with(fields{"SignatureVersion": "1", "Subject": "Größe"}), bothAccept},
		{"empty texts", with(fields{"Message": "", "Subject": ""}), bothAccept},
		{"a null subject", with(nil).Replace("{", `{"Subject":null,`), bothAccept},
		{"attributes", with(fields{"MessageAttributes": fields{"a": fields{"Type": "String", "Value": "b"}}}), bothAccept},
		{"a confirmation", with(fields{"Type": "SubscriptionConfirmation", "Token": "t", "SubscribeURL": "u"}), bothAccept},
		{"an unsubscription", with(fields{"Type": "UnsubscribeConfirmation", "Token": "t", "SubscribeURL": "u"}), bothAccept},
		{"another message", with(nil).Replace("paid", "lost"), bothRefuse},
		{"another topic", with(fields{"TopicArn": testsender.Topic + "2"}), bothRefuse},
		{"a repeated name", with(nil).Replace("{", `{"Message":"forged",`), onlyLibrary},
	}
}

func appleTrials() []trial {
	type fields = testsender.Fields
	apple, unmarked, app := testsender.Apple(), asn1.ObjectIdentifier{1, 2, 3}, testsender.AppleApp(testsender.BundleID, "Production")
	external := func(id string) testsender.Request {
		return apple.AppStore(fields{"data": nil, "externalPurchaseToken": fields{"bundleId": testsender.BundleID, "appAppleId": 1, "externalPurchaseId": id}})
	}
	return []trial{
		{"a notification", apple.AppStore(nil), bothAccept},
		{"its last retry", apple.AppStore(fields{"signedDate": hoursAgo(158).UnixMilli()}), bothAccept},
		{"a time with a fraction", apple.AppStore(fields{"signedDate": float64(hoursAgo(1).UnixMilli()) + 0.25}), bothAccept},
		{"a summary", apple.AppStore(fields{"data": nil, "summary": app}), bothAccept},
		{"the data of an app", apple.AppStore(fields{"data": nil, "appData": app}), bothAccept},
		{"an external purchase", external("a"), bothAccept},
		{"one in the sandbox", external("SANDBOX_a"), bothRefuse},
		{"the sandbox", apple.AppStore(fields{"data": testsender.AppleApp(testsender.BundleID, "Sandbox")}), bothRefuse},
		{"another app", apple.AppStore(fields{"data": testsender.AppleApp("com.example.other", "Production")}), bothRefuse},
		{"another root", testsender.NewChain(testsender.NewRoot(), testsender.AppleSignerMark, testsender.AppleIssuerMark).AppStore(nil), bothRefuse},
		{"a developer", testsender.NewChain(apple[2], unmarked, testsender.AppleIssuerMark).AppStore(nil), bothRefuse},
		{"another issuer", testsender.NewChain(apple[2], testsender.AppleSignerMark, unmarked).AppStore(nil), bothRefuse},
		{"an old copy", apple.AppStore(fields{"signedDate": hoursAgo(200).UnixMilli()}), onlyLibrary},
	}
}

func TestTheLibrariesOfSendersWithAKeyAgree(t *testing.T) {
	t.Parallel()
	testserver.Need(t, "npm")
	dir, err := sendersDir()
	if err != nil {
		t.Fatalf("npm install: %v", err)
	}
	push := func(claim string, value any) testsender.Request {
		return testsender.PubSub("m", "test", testsender.Fields{claim: value})
	}
	const batch, event = "[{\"sg_event_id\":\"Zoë\"}]\r\n", `{"type":2,"id":"Zoë","data":{"id":"Zoë"}}`
	trials := append(append(snsTrials(), appleTrials()...), []trial{
		{"a token", push("sub", "1"), bothAccept},
		{"the other issuer", push("iss", "accounts.google.com"), bothAccept},
		{"another audience", push("aud", "a"), bothRefuse},
		{"another account", push("email", "a@example.com"), bothRefuse},
		{"an expired token", push("exp", hoursAgo(1).Unix()), bothRefuse},
		{"a late batch", testsender.SendGrid(batch, hoursAgo(24)), bothAccept},
		{"a late event", testsender.Telnyx(event, hoursAgo(1)), bothRefuse},
	}...)
	for _, r := range []testsender.Request{
		testsender.SendGrid(batch, time.Now()), testsender.Telnyx(event, time.Now()),
		testsender.Discord("interactions", event, time.Now()), testsender.Discord("events", event, time.Now()),
	} {
		trials = append(trials, trial{"an event", r, bothAccept}, trial{"another body", r.Replace("Zoë", "Ann"), bothRefuse})
	}
	var requests []testsender.Request
	for _, c := range trials {
		requests = append(requests, c.request)
	}
	cmd := exec.Command("node", "gateway_keys.js")
	cmd.Dir, cmd.Stdin = dir, strings.NewReader(testsender.JSON(testsender.Fields{
		"keys": testsender.Fields{
			"certificate": testsender.Certify("sender", testsender.RSA(), nil, false).PEM(), "appleRoot": testsender.Apple()[2].Raw,
			"ecdsa": testsender.PublicDER(testsender.ECDSA()), "ed25519": testsender.Ed25519().Public().(ed25519.PublicKey),
		},
		"accounts": testsender.Fields{"topic": testsender.Topic, "bundleID": testsender.BundleID, "pushURL": testsender.PushURL, "pushAccount": testsender.PushAccount},
		"requests": requests,
	}))
	judge(t, trials, cmd)
}

func TestPayPalsLibraryAgrees(t *testing.T) {
	t.Parallel()
	testserver.Need(t, "mvn")
	classPath, err := harness.JavaClassPath()
	if err != nil {
		t.Fatal(err)
	}
	trials := []trial{
		{"another webhook", testsender.PayPal("OTHER", `{"id":"a"}`, time.Now()), bothRefuse},
		{"another body", testsender.PayPal(testsender.WebhookID, `{"id":"a"}`, time.Now()).Replace("a", "b"), bothRefuse},
		{"an old copy", testsender.PayPal(testsender.WebhookID, `{"id":"a"}`, hoursAgo(97)), onlyLibrary},
	}
	for i := range 8 { // some of these checksums would be negative as signed numbers
		trials = append(trials, trial{"an event", testsender.PayPal(testsender.WebhookID, fmt.Sprintf(`{"id":"Zoë%d"}`, 17*i), hoursAgo(10*i)), bothAccept})
	}
	var input strings.Builder
	for _, c := range trials {
		h := c.request.Header
		fmt.Fprintf(&input, "%s\t%s\t%s\t%s\n", h.Get("Paypal-Transmission-Id"), h.Get("Paypal-Transmission-Time"), h.Get("Paypal-Transmission-Sig"), c.request.Body)
	}
	certificate := testsender.File(t, testsender.Certify("messageverificationcerts.paypal.com", testsender.RSA(), nil, false).PEM())
	cmd := exec.Command(testserver.Need(t, "java"), harness.QuickJVM, "-cp", classPath, "java/PayPalJudge.java", certificate, testsender.WebhookID)
	cmd.Stdin = strings.NewReader(input.String())
	judge(t, trials, cmd)
}
