package judge

import (
	"net"
	"net/http"
	"slices"
	"strings"

	"github.com/hapaxkv/hapax/internal/app/gateway/settings"
)

var overrideHeaders = []string{"X-Http-Method-Override", "X-Http-Method", "X-Method-Override"}

// OwnHeaders are set by CleanHeader. A client cannot remove them by naming them in Connection.
var OwnHeaders = []string{"Via", "Forwarded", "X-Forwarded-For", "X-Forwarded-Host", "X-Forwarded-Proto"}

// CleanHeader removes what a client must not tell the service, and adds Via and the X-Forwarded headers.
func CleanHeader(r *http.Request, trustForwarded bool, neverFromClients []string) {
	h := r.Header
	for name := range h {
		meant := meaning(name)
		forwarded := settings.IsForwarded(meant)
		if slices.Contains(neverFromClients, meant) || forwarded && !trustForwarded ||
			meant != name && (forwarded || slices.Contains(overrideHeaders, meant)) {
			delete(h, name)
		}
	}
	// After a switch to another version of HTTP, the client could send requests that no route checks. HTTP/1.0 has no Upgrade.
	to := strings.ToLower(strings.Join(h["Upgrade"], ","))
	if !r.ProtoAtLeast(1, 1) || strings.Contains(to, "h2") || strings.Contains(to, "http") || strings.Contains(to, "tls") {
		delete(h, "Upgrade")
	}
	addOwnHeaders(r)
}

// addOwnHeaders tells the service which way the request has come.
func addOwnHeaders(r *http.Request) {
	h, values := r.Header, make([]string, 0, 4) // one allocation for all, as in Header.Clone
	set := func(name, value string) {
		values = append(values, value)
		h[name] = slices.Clip(values[len(values)-1:])
	}
	via := "1.1 hapax"
	if r.ProtoMajor > 1 {
		via = "2 hapax"
	} else if r.ProtoMinor == 0 {
		via = "1.0 hapax"
	}
	set("Via", strings.Join(append(h["Via"], via), ", "))
	client, _, _ := net.SplitHostPort(r.RemoteAddr)
	set("X-Forwarded-For", strings.Join(append(h["X-Forwarded-For"], client), ", "))
	if h["X-Forwarded-Host"] == nil {
		set("X-Forwarded-Host", r.Host)
	}
	if h["X-Forwarded-Proto"] == nil && r.TLS != nil {
		set("X-Forwarded-Proto", "https")
	} else if h["X-Forwarded-Proto"] == nil {
		set("X-Forwarded-Proto", "http")
	}
}

// tooManyLines bounds the memory of a running request. With 9,000 empty headers it held over 2 MB.
func tooManyLines(h http.Header) bool {
	const maxLines = 200
	lines := 0
	for _, values := range h {
		lines += len(values)
	}
	return lines > maxLines
}

// meaning returns the header that CGI, WSGI and Rack take a name for: to them, X_Account is X-Account.
func meaning(name string) string {
	if !strings.Contains(name, "_") {
		return name
	}
	return http.CanonicalHeaderKey(strings.ReplaceAll(name, "_", "-"))
}

// overrides returns the methods that a framework may use in place of the request's own.
func overrides(r *http.Request) (methods []string) {
	var texts []string
	for _, name := range overrideHeaders {
		texts = append(texts, r.Header[name]...)
	}
	if r.URL.RawQuery != "" {
		texts = append(texts, r.URL.Query()["_method"]...)
	}
	for _, text := range texts {
		for method := range strings.SplitSeq(text, ",") {
			methods = append(methods, strings.ToUpper(strings.TrimSpace(method)))
		}
	}
	slices.Sort(methods)
	return slices.Compact(methods)
}

// pinHeaders makes sure that the service gets the key, the caller and the signature that the gateway checks.
// A proxy removes the headers that Connection names, so that must happen before the checks. A switch of
// protocols could not be replayed.
func (c *Case) pinHeaders() {
	rt := c.route
	h := c.request.Header
	for name := range strings.SplitSeq(strings.Join(h["Connection"], ","), ",") {
		name = http.CanonicalHeaderKey(strings.TrimSpace(name))
		if !rt.IsKeyHeader(name) && name != rt.CallerHeader && name != "Te" && !slices.Contains(OwnHeaders, name) {
			delete(h, name)
		}
	}
	for name := range h {
		meant := meaning(name)
		if name == "Connection" || name == "Upgrade" || name == "Expect" || meant != name && (rt.IsKeyHeader(meant) || meant == rt.CallerHeader) {
			delete(h, name)
		}
	}
}
