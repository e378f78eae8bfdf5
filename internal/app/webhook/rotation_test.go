package webhook

import (
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestAFreshEventKeepsASignatureThatCannotBeRenewed(t *testing.T) {
	ours, theirs := inHex("1000."+body), signatureOf("unknown", "1000."+body)
	inTwoHeaders := custom("header:A|header:B", "header:T", "body:id", "{timestamp}.{body}")
	standardScheme := standard().Schemes[0]
	standardHeaders := "Webhook-Id: e\nWebhook-Timestamp: 1000\nWebhook-Signature: v1," +
		encodeLike("", "base64", standardScheme.sign(secret, [][]byte{[]byte("e.1000." + body)}))
	for _, c := range []struct {
		v       *Verifier
		headers string
		kept    bool
	}{
		{verifier("stripe"), "Stripe-Signature: t=1000,v1=" + theirs + ",v1=" + ours, true},
		{verifier("stripe"), "Stripe-Signature: t=1000,v1=" + ours, false},
		{withSecrets("stripe", string(secret)+" unknown"), "Stripe-Signature: t=1000,v1=" + theirs + ",v1=" + ours, false},
		{verifier("standard"), standardHeaders, false},
		{verifier("standard"), standardHeaders + " v1," + strings.Repeat("A", 43) + "=", true},
		{verifier("standard"), standardHeaders + " v1a," + strings.Repeat("A", 86) + "==", true}, // Ed25519
		{inTwoHeaders, "T: 1000\nA: " + ours + "\nB: " + theirs, true},
		{inTwoHeaders, "T: 1000\nA: " + ours + "\nB: " + ours, false},
	} {
		for _, tolerance := range []time.Duration{time.Minute, time.Hour} {
			c.v.Tolerance = tolerance
			for age, fresh := range map[time.Duration]bool{2 * time.Second: true, 3 * time.Minute: tolerance == time.Hour, 5 * time.Minute: false} {
				r := request("/", c.headers)
				event, err := c.v.Verify(r, []byte(body), now)
				require.NoError(t, err)
				_, err = c.v.SignAgain(r, []byte(body), event.Signer, now.Add(age))
				require.NoError(t, err)
				_, err = c.v.Verify(r, []byte(body), now.Add(age))
				require.NoError(t, err)
				if c.kept && fresh {
					require.Equal(t, request("/", c.headers).Header, r.Header, age)
				} else {
					require.NotEqual(t, request("/", c.headers).Header, r.Header, age)
				}
			}
		}
	}
}
