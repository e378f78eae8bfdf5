package caller

import (
	"crypto/ed25519"
	"encoding/base64"
	"testing"

	"github.com/go-jose/go-jose/v4"
	"github.com/stretchr/testify/require"
)

func TestEd25519HasTwoNames(t *testing.T) {
	_, key, _ := ed25519.GenerateKey(nil)
	_, other, _ := ed25519.GenerateKey(nil)
	encode := base64.RawURLEncoding.EncodeToString
	token := func(algorithm string, signer ed25519.PrivateKey) string {
		text := encode([]byte(`{"alg":"`+algorithm+`"}`)) + "." + encode([]byte(`{"iss":"us","aud":"pay","sub":"ann","exp":1000000}`))
		return text + "." + encode(ed25519.Sign(signer, []byte(text)))
	}
	for _, ofKey := range []string{"Ed25519", "EdDSA", ""} {
		i := newIssuer(t, &jose.JSONWebKey{Key: key, Algorithm: ofKey})
		for _, ofToken := range []string{"Ed25519", "EdDSA"} {
			name, err := i.caller(token(ofToken, key))
			require.NoError(t, err, "%s with %s", ofToken, ofKey)
			require.Equal(t, "ann", name)
			_, err = i.caller(token(ofToken, other))
			require.ErrorIs(t, err, ErrRejected)
		}
		_, err := i.caller(token("ES256", key))
		require.ErrorIs(t, err, ErrRejected)
	}
	curve := newKey("")
	curve.Algorithm = ""
	_, err := newIssuer(t, curve).caller(token("Ed25519", key))
	require.ErrorIs(t, err, ErrRejected)
}
