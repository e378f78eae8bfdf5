package caller

import (
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/go-jose/go-jose/v4/jwt"

	"github.com/hapaxkv/hapax/internal/app/jsonfield"
)

// claims are those of a token whose signature is valid.
type claims map[string]json.RawMessage

// text returns a string or a number. A name such as https://example.com/org counts as a whole before it
// counts as a path.
func (c claims) text(name string) string {
	if value, ok := c[name]; ok {
		return jsonfield.Text(value)
	}
	all, _ := json.Marshal(c) // they were read from JSON
	if values, _ := jsonfield.Find(all, name); len(values) == 1 {
		return jsonfield.Text(values[0])
	}
	return ""
}

// audiences returns for whom the token is meant. Cognito's access tokens have no aud and name their app in
// client_id, and Clerk's in azp. Beside an aud, these claims say only who asked for the token.
func (c claims) audiences() (all jwt.Audience, claim string) {
	for _, claim := range []string{"aud", "client_id", "azp"} {
		if value, ok := c[claim]; ok {
			if json.Unmarshal(value, &all) != nil {
				return nil, claim
			}
			return all, claim
		}
	}
	return nil, "aud"
}

func (c claims) checkTimes(now time.Time, skew time.Duration) error {
	var times jwt.Claims
	for name, field := range map[string]**jwt.NumericDate{"exp": &times.Expiry, "nbf": &times.NotBefore, "iat": &times.IssuedAt} {
		if value, ok := c[name]; ok && json.Unmarshal(value, field) != nil {
			return fmt.Errorf("the claim %s is no number", name)
		}
	}
	if times.Expiry == nil {
		return errors.New("the token has no claim exp")
	}
	return times.ValidateWithLeeway(jwt.Expected{Time: now}, skew)
}

// checkIssue returns nil if the token is of our issuer, and valid now.
func (t Tokens) checkIssue(c claims, now time.Time) error {
	if err := c.checkTimes(now, t.ClockSkew); err != nil {
		return err
	}
	if !slices.Contains(t.Issuers, c.text("iss")) {
		return errors.New("the claim iss differs from the setting issuer. A slash at the end counts")
	}
	return nil
}

// callerOf returns the caller, if the token is meant for us.
func (t Tokens) callerOf(c claims) (string, error) {
	if meant, claim := c.audiences(); !slices.ContainsFunc(t.Audiences, meant.Contains) {
		return "", fmt.Errorf("the claim %s does not have the setting audience", claim)
	}
	return c.callerFrom(t.Claim)
}
