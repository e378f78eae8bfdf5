package gateway

import (
	"net"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"

	"github.com/hapaxkv/hapax/internal/app/gateway/attempt"
	"github.com/hapaxkv/hapax/internal/app/gateway/delivery"
	"github.com/hapaxkv/hapax/internal/app/gateway/reconcile"
	"github.com/hapaxkv/hapax/internal/app/gateway/settings"
	"github.com/hapaxkv/hapax/internal/app/gateway/upstream"
	"github.com/hapaxkv/hapax/internal/app/routing"
)

// The headers that tell the service which operation it runs.
const (
	operationHeader = attempt.OperationHeader
	fenceHeader     = attempt.FenceHeader
	startedHeader   = reconcile.StartedHeader
	labelHeader     = reconcile.LabelHeader
	attemptHeader   = delivery.AttemptHeader
	receivedHeader  = delivery.ReceivedHeader
)

// outcomeHeader is how a service or its reconciler says what happened. Clients never see it.
const outcomeHeader = attempt.OutcomeHeader

var (
	// neverFromClients are ours, or make IIS and some PHP frameworks route by another path than the gateway.
	neverFromClients = []string{operationHeader, fenceHeader, startedHeader, labelHeader, attemptHeader, receivedHeader, outcomeHeader, delivery.SealedHeader, "X-Original-Url", "X-Rewrite-Url"}
	overrideHeaders  = []string{"X-Http-Method-Override", "X-Http-Method", "X-Method-Override"}
	// ownHeaders are set by cleanHeader. A client cannot remove them by naming them in Connection.
	ownHeaders = []string{"Via", "Forwarded", "X-Forwarded-For", "X-Forwarded-Host", "X-Forwarded-Proto"}
)

// cleanHeader removes what a client must not tell the service, and adds Via and the X-Forwarded headers.
func (g *generation) cleanHeader(r *http.Request) {
	h := r.Header
	for name := range h {
		meant := meaning(name)
		forwarded := settings.IsForwarded(meant)
		if slices.Contains(neverFromClients, meant) || forwarded && !g.config.TrustForwarded ||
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

func hostOf(r *http.Request) string { return routing.HostOf(r.Host) }

// sentPath returns the path for URL.Opaque, so that the service gets a character such as | as the client has sent it.
// It may have signed that text. # and \ stay escaped, because a service would find another path in them than the
// gateway has checked. Opaque cannot begin with two slashes.
func sentPath(u *url.URL) string {
	if strings.HasPrefix(u.RawPath, "//") {
		return ""
	}
	return upstream.Escape(u.RawPath, func(c byte) bool { return c <= ' ' || c > '~' || c == '#' || c == '\\' })
}

// lastHop counts down Max-Forwards, and reports whether the gateway itself must answer (RFC 9110, section 7.6.2).
func lastHop(r *http.Request) bool {
	if r.Method != http.MethodOptions && r.Method != http.MethodTrace {
		return false
	}
	hops, err := strconv.ParseUint(r.Header.Get("Max-Forwards"), 10, 64)
	if err == nil && hops > 0 {
		r.Header.Set("Max-Forwards", strconv.FormatUint(hops-1, 10))
	}
	return err == nil && hops == 0
}

func siteOf(r *http.Request) string { return routing.SiteOf(r.Host) }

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
func (x *exchange) pinHeaders() error {
	rt := x.route
	h := x.request.Header
	for name := range strings.SplitSeq(strings.Join(h["Connection"], ","), ",") {
		name = http.CanonicalHeaderKey(strings.TrimSpace(name))
		if !rt.isKeyHeader(name) && name != rt.CallerHeader && name != "Te" && !slices.Contains(ownHeaders, name) {
			delete(h, name)
		}
	}
	for name := range h {
		meant := meaning(name)
		if name == "Connection" || name == "Upgrade" || name == "Expect" || meant != name && (rt.isKeyHeader(meant) || meant == rt.CallerHeader) {
			delete(h, name)
		}
	}
	return nil
}
