package webhook

import (
	"net/http"
	"net/url"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestARequestWhoseAnswerTheSenderReadsIsNeverDeliveredLater(t *testing.T) {
	const stored, once, each = "stored", "once", "each time"
	for _, c := range [][3]string{
		{"stripe", `{"id":"1","type":"issuing_authorization.request"}`, once},
		{"stripe", `{"id":"1","type":"issuing_authorization.created"}`, stored},
		{"stripe", `{"id":"1","type":"v1.delegated_checkout.finalize_checkout"}`, each},
		{"stripe", `{"type":"delegated_commerce.product_price_availability"}`, each},
		{"standard", `{"metadata":{"name":"before-user-created"}}`, once},
		{"standard", `{"metadata":{"name":"after-user-created"}}`, stored},
		{"standard", `{"user_id":"1","claims":{"aal":"aal1"}}`, once},
		{"standard", `{"user_id":"1","valid":false}`, once},
		{"standard", `{"type":"key.checked","data":{"valid":false}}`, stored},
		{"shopify", `{"rate":{"origin":{"country":"CA"}}}`, each},
		{"shopify", `{"action_run_id":"1"}`, each},
		{"shopify", `{"kind":"FULFILLMENT_REQUEST"}`, each},
		{"shopify", `{"kind":"CANCELLATION_REQUEST"}`, each},
		{"adyen", `{"authorisationDecision":{"status":"Authorised"}}`, once},
		{"adyen", `{"type":"balancePlatform.authentication.relayed"}`, once},
		{"adyen", `{"type":"balancePlatform.transfer.created"}`, stored},
	} {
		v := verifier(c[0])
		if c[0] == "adyen" { // the scheme with the header
			v.Schemes = v.Schemes[2:]
		}
		v.Schemes[0].Replay = false // as with duplicates: empty
		r, body, err := v.NewRequest(t.Context(), "http://a/", Sample{Body: c[1]}, now)
		require.NoError(t, err)
		r.Header.Del("X-Shopify-Topic")
		e, err := v.Verify(r, body, now)
		require.NoError(t, err, c)
		got := stored
		if e.Key == "" {
			got = each
		} else if e.Synchronous && e.Replay && e.Question {
			got = once
		}
		require.Equal(t, c[2], got, c)
	}
}

func TestAMovedEventIsSignedForItsNewURL(t *testing.T) {
	v := verifier("twilio")
	r, body, err := v.NewRequest(t.Context(), "https://a/old", Sample{}, now)
	require.NoError(t, err)
	e, err := v.Verify(r, body, now)
	require.NoError(t, err)
	moved := &http.Request{Method: r.Method, Host: "b", URL: &url.URL{Path: "/new"}, Header: r.Header}
	body, err = v.SignAgain(moved, body, e.Signer, now)
	require.NoError(t, err)
	_, err = v.Verify(moved, body, now)
	require.NoError(t, err)
}
