package gateway

import (
	"context"
	"crypto/sha256"
	"net/http"
	"net/http/httputil"
	"slices"
	"strings"
	"sync"
	"time"
)

// A browser shows a response to a page of another origin only if the response has CORS headers. The service
// writes neither the gateway's errors nor a replay. So for these the gateway repeats what the service says
// in its answer to a preflight. It has no policy of its own.

const (
	allowOrigin      = "Access-Control-Allow-Origin"
	allowCredentials = "Access-Control-Allow-Credentials"
	exposeHeaders    = "Access-Control-Expose-Headers"
	requestMethod    = "Access-Control-Request-Method"

	// ownExposed are the headers that a page needs to understand an error or a replay.
	ownExposed = "Retry-After, Idempotency-Replayed, Idempotent-Replayed, Stripe-Should-Retry, WWW-Authenticate, Grpc-Status, Grpc-Message"

	preflightTimeout = 2 * time.Second
	permitFresh      = 5 * time.Second // then the service is asked again
	permitKept       = 24 * time.Hour  // while the service is down. No browser keeps a preflight for longer
	maxPermits       = 10_000
	maxExposedBytes  = 1 << 10
)

// permit is what the service allows one origin for one method and URL. The zero value allows nothing.
type permit struct {
	origin, credentials bool
	exposed             string
	answered, asked     time.Time
}

// permitKey is a digest, because the client chooses the length of its parts.
type permitKey [sha256.Size]byte

func permitKeyOf(r *http.Request, method string) permitKey {
	return sha256.Sum256([]byte(r.Header.Get("Origin") + "\n" + method + "\n" + r.Host + "\n" + r.URL.EscapedPath()))
}

// permits has the latest answers to preflights. When it is full, it forgets the older half.
type permits struct {
	mu           sync.Mutex
	newer, older map[permitKey]permit
}

func (ps *permits) get(key permitKey) permit {
	ps.mu.Lock()
	defer ps.mu.Unlock()
	if p, ok := ps.newer[key]; ok {
		return p
	}
	return ps.older[key]
}

func (ps *permits) put(key permitKey, p permit) {
	ps.mu.Lock()
	defer ps.mu.Unlock()
	if ps.newer == nil || len(ps.newer) >= maxPermits/2 {
		ps.newer, ps.older = map[permitKey]permit{}, ps.newer
	}
	ps.newer[key] = p
}

// permitIn reads the answer to a preflight as a browser does.
func permitIn(res *http.Response, origin string) permit {
	p := permit{answered: time.Now()}
	allowed := strings.Join(res.Header[allowOrigin], ",")
	p.origin = res.StatusCode/100 == 2 && (allowed == origin || allowed == "*")
	p.credentials = allowed == origin && res.Header.Get(allowCredentials) == "true"
	if exposed := strings.Join(res.Header[exposeHeaders], ", "); len(exposed) <= maxExposedBytes {
		p.exposed = strings.Clone(exposed)
	}
	return p
}

func isPreflight(r *http.Request) bool {
	return r.Method == http.MethodOptions && r.Header[requestMethod] != nil
}

// note remembers the service's answer to a preflight that has passed.
func (ps *permits) note(r *http.Request, res *http.Response) {
	if !isPreflight(r) || res.StatusCode >= http.StatusInternalServerError {
		return
	}
	p := permitIn(res, r.Header.Get("Origin"))
	if p.origin { // a refusal may be due to the headers that this one client has asked for
		p.asked = p.answered
	}
	ps.put(permitKeyOf(r, r.Header.Get(requestMethod)), p)
}

// of asks the service, unless that has just answered or ask is nil. The browser may have cached its preflight, or
// sent it to another gateway.
//
// A careless handler takes a preflight for a payment, so none is sent where the browser checks nothing. An earlier
// answer still counts there, because a proxy that changes Host can make another origin look like the gateway's own.
func (ps *permits) of(r *http.Request, ask func() *http.Response) permit {
	key := permitKeyOf(r, r.Method)
	p := ps.get(key)
	if time.Since(p.asked) > permitFresh && needsCORS(r.Header) && ask != nil {
		if res := ask(); res != nil {
			p = permitIn(res, r.Header.Get("Origin"))
		}
		p.asked = time.Now()
		ps.put(key, p)
	}
	if time.Since(p.answered) > permitKept {
		return permit{}
	}
	return p
}

// sendPreflight returns nil if the service gives no answer. A 5xx may come from a proxy in front of a service that is down.
// own is the route of r, or nil.
func (g *generation) sendPreflight(r *http.Request, path string, own *route, asksStatus bool) *http.Response {
	found, err := g.config.Find(hostOf(r), path, http.MethodOptions)
	if asksStatus {
		found, err = own.Route, nil
	}
	if err != nil || found.Protects(http.MethodOptions) {
		return nil
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(r.Context()), preflightTimeout)
	defer cancel()
	to, rt := *r.URL, g.routes[found]
	out := (&http.Request{Method: http.MethodOptions, URL: &to, Host: r.Host, Header: http.Header{
		"Origin": r.Header["Origin"], requestMethod: {r.Method},
	}}).WithContext(ctx)
	for name := range r.Header {
		if own != nil && own.isKeyHeader(name) {
			out.Header.Set("Access-Control-Request-Headers", strings.ToLower(name))
		}
	}
	rt.rewrite(httputil.ProxyRequest{In: r, Out: out})
	res, err := rt.plain.Transport.RoundTrip(out)
	if err != nil {
		return nil
	}
	_ = res.Body.Close()
	if res.StatusCode >= http.StatusInternalServerError {
		return nil
	}
	return res
}

// share sets the CORS headers of an error or a replay. Those that are stored with a replay
// were meant for the origin of the first request.
func (ps *permits) share(h http.Header, r *http.Request, ask func() *http.Response) {
	origin := r.Header.Get("Origin")
	if origin == "" || isPreflight(r) {
		return
	}
	h["Vary"] = append(slices.Clip(h["Vary"]), "Origin")
	p, stored := ps.of(r, ask), h.Get(allowOrigin)
	if !p.origin && (stored == origin || stored == "*") { // a proxy in front may answer the preflights
		h[exposeHeaders] = append(slices.Clip(h[exposeHeaders]), ownExposed)
		return
	}
	exposed := slices.Concat(h[exposeHeaders], []string{p.exposed, ownExposed})
	delete(h, allowOrigin)
	delete(h, allowCredentials)
	delete(h, exposeHeaders)
	if !p.origin {
		return
	}
	h.Set(allowOrigin, origin)
	h.Set(exposeHeaders, strings.Join(slices.Compact(slices.DeleteFunc(exposed, func(s string) bool { return s == "" })), ", "))
	if p.credentials {
		h.Set(allowCredentials, "true")
	}
}
