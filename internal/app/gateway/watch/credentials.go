package watch

import (
	"bytes"
	"encoding/base64"
	"encoding/json"
	"math"
	"strconv"
	"strings"
	"time"
)

// warnOfCredentials warns once if a retry is likely to have another header Authorization, and so another caller.
func (rt *Route) warnOfCredentials(authorization string, now time.Time) {
	if rt.credentialsWarning.Raised() {
		return
	}
	if kind := changing(authorization, now); kind != "" && rt.credentialsWarning.Raise() {
		rt.watch.log.Warn("A request's Authorization header has "+kind+". With scope: authorization, a retry with another value "+
			"is another caller, and runs again. Name the caller with scope: jwt:CLAIM, auth:URL or header:NAME",
			"route", rt.Name, "see", Runbook+"#"+string(OtherCaller))
	}
}

// changing describes credentials that will change soon, and returns "" for all others. The text has nothing of them.
func changing(authorization string, now time.Time) (kind string) {
	scheme, credentials, hasScheme := strings.Cut(authorization, " ")
	if !hasScheme {
		scheme, credentials = "", authorization
	}
	switch {
	case signsEachRequest(scheme, credentials):
		return "a signature of that one request"
	case expiresSoon(strings.TrimSpace(credentials), now):
		return "a JWT that expires within a day"
	}
	return ""
}

// signingSchemes have a time or a nonce in each signature.
var signingSchemes = []string{
	"AWS", "AWS4-HMAC-SHA256", "AWS4-ECDSA-P256-SHA256", "GOOG4-HMAC-SHA256", "GOOG4-RSA-SHA256", "TC3-HMAC-SHA256",
	"ACS3-HMAC-SHA256", "WECHATPAY2-SHA256-RSA2048", "EG1-HMAC-SHA256", "HMAC-SHA256", "SharedKey", "SharedKeyLite",
	"Digest", "Hawk", "Signature",
}

func signsEachRequest(scheme, credentials string) bool {
	if strings.EqualFold(scheme, "OAuth") { // some APIs put this word before a plain token
		return strings.Contains(credentials, "oauth_signature=")
	}
	for _, name := range signingSchemes {
		if strings.EqualFold(scheme, name) {
			return true
		}
	}
	return false
}

// expiresSoon reports whether token is a JWT whose claim exp is within a day of now. A JWT that lasts for years is an
// API key, and comes with every request. So only a likely token is parsed, and the others cost no allocation.
func expiresSoon(token string, now time.Time) bool {
	header, rest, _ := strings.Cut(token, ".")
	encoded, _, signed := strings.Cut(rest, ".")
	if !signed || !strings.HasPrefix(header, "ey") { // in base64, that begins a JSON object
		return false
	}
	var buffer [2048]byte
	payload, err := base64.RawURLEncoding.AppendDecode(buffer[:0], []byte(strings.TrimRight(encoded, "=")))
	if err != nil {
		return false
	}
	soon := func(expSeconds float64) bool { return math.Abs(expSeconds-float64(now.Unix())) <= 24*60*60 }
	for after, found := payload, true; found; {
		if _, after, found = bytes.Cut(after, []byte(`"exp"`)); found && soon(leadingNumber(after)) {
			var claims struct{ Exp float64 } // the match may be in a nested object
			return json.Unmarshal(bytes.Clone(payload), &claims) == nil && soon(claims.Exp)
		}
	}
	return false
}

// leadingNumber returns the number after the name of a JSON member, or 0.
func leadingNumber(text []byte) float64 {
	text = bytes.TrimLeft(text, ": \t\r\n")
	digits := len(text) - len(bytes.TrimLeft(text, "0123456789.eE+"))
	n, _ := strconv.ParseFloat(string(text[:digits]), 64)
	return n
}
