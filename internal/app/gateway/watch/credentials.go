package watch

import (
	"strings"
	"time"
)

// WarnOfCredentials takes a request that has no pointer, although its caller is the header Authorization. It warns once
// if a retry is likely to have another value. expiry is that of a JWT, or zero.
func (rt *Route) WarnOfCredentials(authorization string, expiry time.Time) {
	if kind := changing(authorization, expiry, time.Now()); kind != "" && rt.credentialsWarning.Raise() {
		rt.watch.log.Warn("A request's Authorization header has "+kind+", and its key is not random. So a retry with another value "+
			"is not recognised, and runs again. Send UUIDs as keys, or name the caller with scope: jwt:CLAIM, auth:URL or header:NAME",
			"route", rt.Name, "see", Runbook+"#"+string(OtherCaller))
	}
}

// changing describes credentials that will change soon, and returns "" for all others. The text has nothing of them.
func changing(authorization string, expiry, now time.Time) (kind string) {
	switch scheme, credentials, hasScheme := strings.Cut(authorization, " "); {
	case hasScheme && signsEachRequest(scheme, credentials):
		return "a signature of that one request"
	case expiry.Sub(now).Abs() <= 24*time.Hour: // a JWT that lasts for years is an API key
		return "a JWT that names no user and expires within a day"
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
