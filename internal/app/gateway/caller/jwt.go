package caller

import (
	"errors"
	"fmt"
	"net/http"
	"strings"
	"time"

	"github.com/go-jose/go-jose/v4"
	"github.com/go-jose/go-jose/v4/jwt"
)

// Tokens says which bearer tokens are valid.
type Tokens struct {
	JWKS               string
	Issuers, Audiences []string // a token needs one of each
	Claim              string   // names the caller
	ClockSkew          time.Duration
}

// algorithms has no HMAC: anybody could use a public key as its secret.
var algorithms = []jose.SignatureAlgorithm{
	jose.RS256, jose.RS384, jose.RS512, jose.PS256, jose.PS384, jose.PS512, jose.ES256, jose.ES384, jose.ES512, jose.EdDSA,
}

// JWT returns a claim of a verified bearer token.
func (s *Services) JWT(t Tokens) Func {
	if s.keys[t.JWKS] == nil {
		s.keys[t.JWKS] = &keySet{address: t.JWKS, client: s.client, now: s.now}
	}
	keys := s.keys[t.JWKS]
	return func(r *http.Request) (string, error) {
		value, err := single(r.Header, "Authorization")
		if err != nil {
			return "", err
		}
		scheme, text, _ := strings.Cut(value, " ")
		token, err := jwt.ParseSigned(strings.TrimSpace(text), algorithms)
		if err != nil || !strings.EqualFold(scheme, "Bearer") {
			return "", fmt.Errorf("%w: they are no bearer token that is signed with RSA, ECDSA or EdDSA", ErrRejected)
		}
		candidates, err := keys.find(token.Headers[0])
		if err != nil {
			return "", err
		}
		name, err := t.callerIn(token, candidates, s.now())
		if err != nil {
			return "", fmt.Errorf("%w: %w", ErrRejected, err)
		}
		return name, nil
	}
}

func (t Tokens) callerIn(token *jwt.JSONWebToken, keys []jose.JSONWebKey, now time.Time) (string, error) {
	for _, key := range keys {
		var all claims
		if token.Claims(key.Key, &all) == nil {
			return t.callerOf(all, now)
		}
	}
	return "", errors.New("no key of the issuer has signed the token")
}
