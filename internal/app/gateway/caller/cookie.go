package caller

import (
	"fmt"
	"net/http"
	"strings"
)

// minCookieBytes is the length of a short session id, such as Gitea's. A shorter value is the same for many users:
// ASP.NET Core splits each long login cookie, and sets the cookie itself to chunks-2.
const minCookieBytes = 16

// Cookie returns a digest of the cookie with this name, so that the store never has the credential.
//
// A browser sends several cookies with one name if their domains or paths differ. The service may read any of them, so
// the digest covers all, in their order.
func Cookie(name string) Func {
	return func(r *http.Request) (string, error) {
		values, isSecret := cookieValues(r.Header, name), false
		for _, value := range values {
			isSecret = isSecret || len(strings.Trim(value, `"`)) >= minCookieBytes
		}
		if !isSecret {
			return "", fmt.Errorf("the cookie %s is missing, or has fewer than %d bytes", name, minCookieBytes)
		}
		return digestOf(strings.Join(values, ";")), nil
	}
}

// cookieValues returns the values as they were sent. The parser of net/http would drop one with a quote or a
// backslash, which the service may accept.
func cookieValues(h http.Header, name string) (values []string) {
	for _, line := range h["Cookie"] {
		for pair := range strings.SplitSeq(line, ";") {
			if found, value, _ := strings.Cut(pair, "="); strings.Trim(found, " \t") == name {
				values = append(values, strings.Trim(value, " \t"))
			}
		}
	}
	return values
}
