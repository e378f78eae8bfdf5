package caller

import (
	"crypto/ed25519"

	"github.com/go-jose/go-jose/v4"
)

// algEd25519 is the name that RFC 9864 gives to EdDSA with that curve. go-jose knows only the older name.
const algEd25519 = "Ed25519"

// sameAlgorithm allows that an issuer renames the algorithm in its tokens and in its keys at different times.
func sameAlgorithm(a, b string) bool {
	isEdwards := func(name string) bool { return name == algEd25519 || name == string(jose.EdDSA) }
	return a == b || isEdwards(a) && isEdwards(b)
}

// verifierFor returns what go-jose needs to verify a signature of this algorithm with key.
func verifierFor(key jose.JSONWebKey, algorithm string) any {
	if public, ok := key.Key.(ed25519.PublicKey); ok && algorithm == algEd25519 {
		return edwardsKey(public)
	}
	return key.Key
}

type edwardsKey ed25519.PublicKey

// VerifyPayload implements jose.OpaqueVerifier.
func (k edwardsKey) VerifyPayload(payload, signature []byte, _ jose.SignatureAlgorithm) error {
	if !ed25519.Verify(ed25519.PublicKey(k), payload, signature) {
		return jose.ErrCryptoFailure
	}
	return nil
}
