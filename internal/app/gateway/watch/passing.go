package watch

import (
	"net/http"
	"net/http/httptrace"
	"strings"
	"sync/atomic"
	"time"
)

// Transport returns a transport for the route's unprotected requests, which watches those that have a key. site returns
// the host name that the client has asked for. The body is not read.
func (rt *Route) Transport(next http.RoundTripper, site func(*http.Request) string) http.RoundTripper {
	return &transport{rt, next, site}
}

type transport struct {
	route *Route
	next  http.RoundTripper
	site  func(*http.Request) string
}

// RoundTrip implements http.RoundTripper.
func (t *transport) RoundTrip(r *http.Request) (*http.Response, error) {
	if r.Method != http.MethodPost && r.Method != http.MethodPatch {
		return t.next.RoundTrip(r)
	}
	header, key, random := t.route.keyOf(r.Header)
	if key == "" {
		return t.next.RoundTrip(r)
	}
	// A request without an answer is the usual reason for a retry. It counts only if it was sent, which no error tells.
	arrived, sent, out := time.Now(), new(atomic.Bool), r
	if random {
		out = r.WithContext(httptrace.WithClientTrace(r.Context(), &httptrace.ClientTrace{
			GetConn:      func(string) { sent.Store(false) }, // net/http tries again only if it has sent nothing
			WroteRequest: func(info httptrace.WroteRequestInfo) { sent.Store(info.Err == nil) },
		}))
	}
	res, err := t.next.RoundTrip(out)
	accepted := err == nil && isAccepted(res)
	if random && (accepted || err != nil && sent.Load()) {
		t.route.passed(r, t.site(r), header, key, arrived)
	}
	if accepted && !t.route.Protects(r.Method) {
		t.route.warnOfPath(r, header)
	}
	return res, err
}

// isAccepted reports whether the service may have done the work. With 307 or 308, it asks for the same request at another
// address, which a route may protect. gRPC refuses a call with 200 and a header.
func isAccepted(res *http.Response) bool {
	if res.StatusCode == http.StatusTemporaryRedirect || res.StatusCode == http.StatusPermanentRedirect {
		return false
	}
	code := res.Header.Get("Grpc-Status")
	return res.StatusCode >= http.StatusOK && res.StatusCode < http.StatusBadRequest && (code == "" || code == "0")
}

// keyOf returns the first random key in h, or else any key, or "". It also returns the name of that key's header.
func (rt *Route) keyOf(h http.Header) (header, key string, random bool) {
	for _, name := range rt.KeyHeaders {
		for _, value := range h[name] {
			if value = strings.Trim(value, `"`); IsRandom(value) {
				return name, value, true
			} else if value != "" {
				header, key = name, value
			}
		}
	}
	return header, key, false
}

// passed looks for an earlier request with this random key, and remembers this one.
func (rt *Route) passed(r *http.Request, site, header, key string, arrived time.Time) {
	path := r.URL.EscapedPath()
	e := entry{tag: rt.watch.hash("passed", key, r.Method, site, path), arrivedNano: arrived.UnixNano()}
	if found := rt.watch.table.swap(e, true); found.same.tag != 0 {
		rt.report(Unprotected, r.Method, path, found.same, e, "key_header", header)
	}
}

// warnOfPath warns once for each path, because one harmless POST would use up a single warning.
func (rt *Route) warnOfPath(r *http.Request, header string) {
	if path := r.URL.EscapedPath(); rt.warnedPaths.atDepthOf(path).add(rt.watch.hash(path)) {
		rt.watch.log.Warn("No route protects this "+r.Method+", although it has a key, so its retry reaches the service again. "+
			"Give its path a route with a scope, whose methods include "+r.Method+". If that is not needed, set watch-retries: false",
			"route", rt.Name, "method", r.Method, "path", path, "see", Runbook+"#"+string(Unprotected), "key_header", header)
	}
}

// pathSets has a set for each number of segments, so that the ids in /orders/{id} cannot use up the warning for /refunds.
// Longer paths share the last set.
type pathSets [10]pathSet

func (s *pathSets) atDepthOf(path string) *pathSet {
	return &s[min(strings.Count(strings.TrimPrefix(path, "/"), "/"), len(s)-1)]
}

// pathSet has the hashes of up to 20 paths.
type pathSet [20]atomic.Uint64

// add returns false if the set has the hash already, or is full.
func (s *pathSet) add(hash uint64) bool {
	for i := range s {
		if s[i].Load() == 0 && s[i].CompareAndSwap(0, hash) {
			return true
		}
		if s[i].Load() == hash {
			return false
		}
	}
	return false
}
