package settings

import (
	"crypto"
	"crypto/ed25519"
	"crypto/hmac"
	"crypto/rand"
	"crypto/rsa"
	"crypto/sha256"
	"crypto/x509"
	"encoding/base64"
	"encoding/hex"
	"net/http"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/hapaxkv/hapax/internal/app/webhook"
	"github.com/hapaxkv/hapax/internal/testkit/testsender"
)

// readRoute reads one route in YAML's flow style. The variable KEY has the key of v1a, and TOKEN a token. Any other is its own name.
func readRoute(t *testing.T, settings string) (*Gateway, error) {
	t.Helper()
	return Read(Input{File: testsender.File(t, "routes: [{upstream: 'http://a', "+settings+"}]"), Flags: named, Getenv: func(name string) string {
		if value, ok := map[string]string{"KEY": testsender.WHPK(), "TOKEN": testsender.Token}[name]; ok {
			return value
		}
		return name
	}})
}

func verifierOf(t *testing.T, settings string) *webhook.Verifier {
	t.Helper()
	g, err := readRoute(t, settings)
	require.NoError(t, err)
	return g.Routes[0].Webhook
}

func verdict(v *webhook.Verifier, r testsender.Request) (webhook.Event, error) {
	return v.Verify(r.To("http://a.example"), []byte(r.Body), time.Now())
}

func keyFile(t *testing.T, key crypto.Signer) string {
	return "public-key-file: " + testsender.File(t, testsender.PublicPEM(key))
}

func v1(secret []byte) func(string) string {
	return func(text string) string {
		mac := hmac.New(sha256.New, secret)
		mac.Write([]byte(text))
		return "v1," + testsender.Base64(mac.Sum(nil))
	}
}

// secretOfV06 returns what v0.6 has made of the text of a secret.
func secretOfV06(t *testing.T, text string) []byte {
	secret, err := base64.RawURLEncoding.DecodeString(strings.NewReplacer("+", "-", "/", "_", "=", "").Replace(text))
	require.NoError(t, err)
	return secret
}

func TestAPublicKeyVerifiesOnlyV1a(t *testing.T) {
	forged := testsender.Standard("e", "{}", v1(secretOfV06(t, testsender.WHPK())))
	signed := testsender.Standard("e", "{}", testsender.V1a)
	quoted := "secret-file: " + testsender.File(t, `KEY="`+testsender.WHPK()+`"`)
	for _, keys := range []string{"secret-env: KEY", "secret-env: [AAAA, KEY]", quoted, "public-key-file: " + testsender.File(t, testsender.WHPK())} {
		v := verifierOf(t, "webhook: standard, "+keys)
		for _, wrong := range []testsender.Request{forged, signed.Replace("{}", "[]"), signed.With("Webhook-Id", "f")} {
			_, err := verdict(v, wrong)
			require.ErrorIs(t, err, webhook.ErrSignature, keys)
		}
		event, err := verdict(v, signed)
		require.NoError(t, err, keys)
		require.Equal(t, "e", event.Key)
		require.Contains(t, v.SecretNames(), webhook.SecretNameOf(event.Signer))
		require.Equal(t, []bool{false, true}, []bool{v.HasLostProof(event.Signer, 3*time.Minute), v.HasLostProof(event.Signer, 5*time.Minute)})
		require.Empty(t, v.Seal("Basic abc", event.Signer), "a public key hides nothing")

		late := signed.To("http://a.example")
		_, err = v.SignAgain(late, []byte(signed.Body), event.Signer, time.Now().Add(time.Hour))
		require.NoError(t, err)
		require.Equal(t, signed.Header, late.Header)
	}

	g, err := readRoute(t, "webhook: custom, secret-encoding: base64, id: digest, signature-header: Webhook-Signature, signature-prefix: 'v1,', "+
		"signature-encoding: base64, secret-env: [AAAA, KEY]")
	require.NoError(t, err)
	require.Contains(t, g.Warnings[0], "has a public key")
	_, err = verdict(g.Routes[0].Webhook, forged.With("Webhook-Signature", v1(secretOfV06(t, testsender.WHPK()))("{}")))
	require.ErrorIs(t, err, webhook.ErrSignature)
}

func TestEventsThatV06HasStoredBesideAPublicKey(t *testing.T) {
	key, first, last := secretOfV06(t, testsender.WHPK()), secretOfV06(t, "AAAA"), secretOfV06(t, "BBBB")
	v06 := &webhook.Verifier{Sender: webhook.Senders["standard"](), Secrets: [][]byte{first, key, last}, Tolerance: time.Hour}
	g, err := readRoute(t, "webhook: standard, secret-env: [AAAA, KEY, BBBB], inbox: true, retention: 1m")
	require.NoError(t, err, "the route needs no longer retention")
	v := g.Routes[0].Webhook
	require.Equal(t, v06.ListedNames(), v.ListedNames())
	require.NotContains(t, g.Layout()[0].Naming, "proof")

	genuine := testsender.Standard("e", "{}", v1(last))
	before, err := verdict(v06, genuine)
	require.NoError(t, err)
	after, err := verdict(v, genuine)
	require.NoError(t, err)
	require.Equal(t, before, after)
	rotated := verifierOf(t, "webhook: standard, secret-env: [AAAA, KEY, CCCC, DDDD]")
	require.Equal(t, rotated.ListedNames()[2], rotated.SignerNameOf(before.Signer))

	forged := testsender.Standard("f", "{}", v1(key))
	stored, err := verdict(v06, forged)
	require.NoError(t, err)
	for _, v := range []*webhook.Verifier{v, verifierOf(t, "webhook: standard, secret-env: AAAA, "+keyFile(t, testsender.Ed25519()))} {
		_, err = v.SignAgain(forged.To("http://a.example"), []byte("{}"), stored.Signer, time.Now())
		require.ErrorContains(t, err, "forged")
	}
}

func TestOnlyTheWholeTokenCounts(t *testing.T) {
	const token = testsender.Token
	basic := "Basic " + testsender.Base64([]byte(token))
	for place, wrong := range map[string][]http.Header{
		"header:T": {{}, {"T": {""}}, {"T": {token, token}}, {"T": {"x," + token}}, {"T": {token + " x"}}, {"T": {token[1:]}}, {"T": {strings.ToUpper(token)}}},
		"basic":    {{"Authorization": {token}}, {"Authorization": {basic, "Basic eDp5"}}, {"Authorization": {"Basic Og=="}}},
	} {
		v := verifierOf(t, "webhook: custom, id: digest, secret-env: TOKEN, token: "+place)
		for _, header := range wrong {
			_, err := verdict(v, testsender.Request{Path: "/", Header: header})
			require.ErrorIs(t, err, webhook.ErrSignature, "%v", header)
		}
	}
	g, err := readRoute(t, "webhook: custom, id: digest, token: header:Authorization, secret-file: "+testsender.File(t, "Bearer 0123456789abcdef"))
	require.NoError(t, err)
	require.Empty(t, g.Warnings)
}

func TestKeyFiles(t *testing.T) {
	raw := testsender.Ed25519().Public().(ed25519.PublicKey)
	der, chain := testsender.PublicDER(testsender.RSA()), testsender.Apple()
	for content, want := range map[string]crypto.Signer{
		hex.EncodeToString(raw) + "\r\n": testsender.Ed25519(), "\ufeff" + testsender.Base64(raw): testsender.Ed25519(),
		string(der): testsender.RSA(), testsender.Base64(der): testsender.RSA(), string(chain[0].Raw): chain[0].Key,
		testsender.PEM("RSA PUBLIC KEY", x509.MarshalPKCS1PublicKey(&testsender.RSA().PublicKey)): testsender.RSA(),
		chain[0].PEM() + chain[1].PEM() + chain[2].PEM():                                          chain[0].Key,
	} {
		keys, err := webhook.ParsePublicKeys([]byte(content))
		require.NoError(t, err)
		require.Len(t, keys, 1)
		require.True(t, want.Public().(interface{ Equal(crypto.PublicKey) bool }).Equal(keys[0].Key))
	}
	short, err := rsa.GenerateKey(rand.Reader, 1024)
	require.NoError(t, err)
	for content, want := range map[string]string{
		"": "no public key", "a secret of exactly 32 bytes ...": "no public key", strings.Repeat("0", 64): "only zeros",
		testsender.PublicPEM(short): "less than 2048", testsender.PrivatePEM(short): "a private key", chain[0].PEM()[:100]: "damaged",
	} {
		_, err := webhook.ParsePublicKeys([]byte(content))
		require.ErrorContains(t, err, want)
	}
}

func TestAChangedKeyFileNeedsNoRestart(t *testing.T) {
	file := testsender.File(t, testsender.PublicPEM(testsender.ECDSA()))
	g, err := readRoute(t, "webhook: wise, audience: a, public-key-file: "+file)
	require.NoError(t, err)
	require.NoError(t, os.WriteFile(file, []byte(testsender.PublicPEM(testsender.RSA())), 0o600))
	var watch SecretWatch
	_, _ = watch.Look(g) // a change counts when it is seen twice
	next, err := watch.Look(g)
	require.NoError(t, err)
	_, err = verdict(next.Routes[0].Webhook, testsender.Wise("a", "sent", time.Now()))
	require.NoError(t, err)
}

func TestMistakesWithTokensAndKeys(t *testing.T) {
	token := "webhook: custom, id: body:id, secret-env: TOKEN, "
	key := "webhook: custom, id: body:id, signature-header: S, " + keyFile(t, testsender.ECDSA()) + ", "
	jwt := "webhook: custom, id: body:id, jwks: 'http://127.0.0.1:1', issuer: i, audience: a, "
	for settings, want := range map[string]string{
		"webhook: custom, id: digest, token: basic, secret-env: SHORT":                                 "less than 16 bytes",
		"webhook: custom, id: digest, token: basic, secret-env: LONG_BUT_NO_PASSWORD":                  "user:password",
		"webhook: custom, id: digest, token: header:T, secret-env: KEY":                                "has only a public key",
		"webhook: custom, id: header:t, token: header:T, secret-env: TOKEN":                            "id has header:t, which would put the sender's token into the store",
		token + "token: header:T, secret-file: " + testsender.File(t, "TOKEN='0123456789abcd'"):        "less than 16 bytes",
		token + "token: header:T, secret-file: " + testsender.File(t, `-----BEGIN PUBLIC KEY-----\nA`): "no token",
		token + "token: body:t":                                             "token must be header:NAME, query:NAME or basic",
		token + "token: query:t, inbox: true, order-by: query:t":            "order-by has query:t",
		token + "token: basic, event-type: 'signature:#1'":                  "event-type has signature:#1",
		token + "token: basic, signature-header: S":                         "signature-header does not fit a route with token",
		token + "token: basic, pass-if: claim:a=b":                          "this sender has no JWT",
		token + "token: basic, issuer: i":                                   "issuer needs jwks",
		"webhook: github, secret-env: KEY":                                  "has only a public key",
		"webhook: standard, secret-file: " + testsender.File(t, "whpk_AAA"): "no valid public key",
		"webhook: github, secret-env: S, audience: a":                       "audience does not fit this sender",
		"webhook: github, secret-env: S, " + keyFile(t, testsender.RSA()):   "public-key-file does not fit a route with webhook github",

		key + "tolerance: 1m":                                                                "accept-if is missing",
		key + "accept-if: header:Account=a":                                                  "which this sender does not sign",
		key + "accept-if: body:account=a, signed: '{body crc32}'":                            "which this sender does not sign",
		key + "accept-if: body:*.account=a":                                                  "several values in a batch",
		key + "accept-if: digest=*, secret-env: S":                                           "secret-env does not fit",
		key + "accept-if: digest=*, signature-hash: md5":                                     "too weak",
		strings.Replace(key, "body:id", "header:S", 1) + "accept-if: digest=*":               "id has header:S",
		"webhook: sns, id: digest, audience: " + testsender.Topic:                            "id has digest",
		"webhook: sns, accept-if: body:MessageAttributes.a=b, audience: " + testsender.Topic: "does not sign",
		"webhook: sns, audience: 'arn:aws:sns:s3.evil.example/:123456789012:orders'":         "must be the ARN of a topic",
		"webhook: paypal":                                                    "audience is missing. It is the id of your webhook",
		"webhook: paypal, audience: WEBHOOK_ID":                              "simulator",
		"webhook: paypal, audience: a, retention: 4d":                        "retention must be longer than tolerance",
		"webhook: wise, audience: a":                                         "public-key-file is missing",
		"webhook: app-store, audience: a":                                    "public-key-file is missing",
		"webhook: app-store, audience: a, " + keyFile(t, testsender.ECDSA()): "only certificates of Apple's root",

		jwt + "tolerance: 1m":                             "accept-if needs a claim that names your account",
		jwt + "accept-if: claim:email=*":                  "accept-if needs a claim",
		jwt + "accept-if: claim:email_verified=true":      "accept-if needs a claim",
		jwt + "accept-if: [claim:email=a, claim:email=*]": "accept-if needs a claim",
		jwt + "accept-if: body:subscription=a":            "accept-if needs a claim",
	} {
		_, err := readRoute(t, settings)
		require.ErrorContains(t, err, want, settings)
	}
}

func TestTheInboxWarnsOfAProofThatItCannotRenew(t *testing.T) {
	const jwt = "webhook: custom, id: body:id, jwks: 'http://127.0.0.1:1', issuer: i, audience: a, accept-if: claim:sub=a"
	for settings, warns := range map[string]bool{
		jwt: true, jwt + ", upstream-secret-env: S": false, "webhook: standard, secret-env: KEY": true,
		"webhook: standard, secret-env: [KEY, AAAA]": false, "webhook: paypal, audience: a": false,
	} {
		g, err := readRoute(t, "inbox: true, service: s, "+settings)
		require.NoError(t, err)
		require.Equal(t, warns, strings.Contains(strings.Join(g.Warnings, ""), "cannot renew"), settings)
	}
}

func TestNamesComeFromTheBinding(t *testing.T) {
	namesOf := func(settings string) []string {
		names := verifierOf(t, settings).SecretNames()
		require.NotEmpty(t, names)
		return names
	}
	shared, other := ", "+keyFile(t, testsender.RSA()), ", "+keyFile(t, testsender.ECDSA())
	require.NotEqual(t, namesOf("webhook: wise, audience: a"+shared), namesOf("webhook: wise, audience: b"+shared), "two customers are two services")
	require.Equal(t, namesOf("webhook: paypal, audience: a"+shared), namesOf("webhook: paypal, audience: a, service: s"), "a new certificate is no change")
	require.Subset(t, namesOf("webhook: paypal, audience: [b, a]"), namesOf("webhook: paypal, audience: a"))
	const custom = "webhook: custom, id: body:id, signature-header: S, accept-if: "
	require.NotEqual(t, namesOf(custom+"body:a=1"+shared), namesOf(custom+"body:a=2"+shared))
	require.NotEqual(t, namesOf(custom+"digest=*"+shared), namesOf(custom+"digest=*"+other))
	require.Equal(t, namesOf(custom+"[body:a=1, body:b=2]"+shared), namesOf(custom+"[body:b=2, body:a=1]"+shared))
}

func TestASwitchFromAnHMACNeedsConfirmation(t *testing.T) {
	before, err := readRoute(t, "webhook: custom, id: header:I, secret-env: TOKEN, signature-header: S")
	require.NoError(t, err)
	after, err := readRoute(t, "webhook: custom, id: header:I, secret-env: TOKEN, token: header:S")
	require.NoError(t, err)
	require.Contains(t, after.Layout().FatesOf(before.Layout())[0].Changes[0].Text, "proof 'token' in place of ''")
}
