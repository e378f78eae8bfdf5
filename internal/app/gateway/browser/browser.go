// Package browser knows what a browser needs to show an answer that the gateway has written: a page, or CORS headers.
//
// It allows an origin only what the service has allowed it, and remembers a bounded number of such answers. It assumes
// that the gateway has set a request's X-Forwarded headers. It never sends a request or a response itself.
package browser

import (
	"net/http"
	"strings"
)

// Browsers describe a request in the Sec-Fetch headers, which no script can set. They send them only to https and to
// localhost, and Safari only since 16.4. Without them, the functions below rely on what browsers have always sent.

// IsNavigation reports whether a browser shows the response as a page, as it does for a form or a link.
func IsNavigation(h http.Header) bool {
	// Firefox sends same-origin for a navigation that a service worker passes on. A script can choose that mode too.
	if mode := h.Get("Sec-Fetch-Mode"); mode != "" && mode != "same-origin" {
		return mode == "navigate"
	}
	// A browser accepts this for a page. Scripts that fetch HTML, such as Turbo and Inertia, write a space after the comma.
	return strings.HasPrefix(h.Get("Accept"), "text/html,application/xhtml+xml,")
}

// needsCORS reports whether a browser may check the CORS headers of the response. When in doubt, it says yes.
func needsCORS(h http.Header) bool {
	if IsNavigation(h) || h.Get("Sec-Fetch-Mode") == "no-cors" {
		return false
	}
	if site := h.Get("Sec-Fetch-Site"); site != "" {
		return site != "same-origin"
	}
	scheme, host, _ := strings.Cut(h.Get("Origin"), "://")
	if !strings.EqualFold(host, firstHop(h, "X-Forwarded-Host")) {
		return true
	}
	// A page from https cannot call http, so only a proxy that ends TLS can make its request look like http.
	return scheme != "https" && scheme != firstHop(h, "X-Forwarded-Proto")
}

// firstHop returns what the proxy that is nearest to the client has put into a header.
func firstHop(h http.Header, name string) string {
	first, _, _ := strings.Cut(h.Get(name), ",")
	return strings.TrimSpace(first)
}
