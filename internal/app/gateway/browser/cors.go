package browser

import (
	"crypto/sha256"
	"net/http"
	"slices"
	"strings"
	"sync"
	"time"
)

// A browser shows a response to a page of another origin only if the response has CORS headers. The service
// writes neither the gateway's errors nor a replay. So for these the gateway repeats what the service says
// in its answer to a preflight. It has no policy of its own.

// RequestMethod is the header in which a preflight names the method that it asks about.
const RequestMethod = "Access-Control-Request-Method"

const (
	allowOrigin      = "Access-Control-Allow-Origin"
	allowCredentials = "Access-Control-Allow-Credentials"
	exposeHeaders    = "Access-Control-Expose-Headers"

	// ownExposed are the headers that a page needs to understand an error or a replay.
	ownExposed = "Retry-After, Idempotency-Replayed, Idempotent-Replayed, Stripe-Should-Retry, WWW-Authenticate, Grpc-Status, Grpc-Message"

	permitFresh     = 5 * time.Second // then the service is asked again
	permitKept      = 24 * time.Hour  // while the service is down. No browser keeps a preflight for longer
	maxPermits      = 10_000
	maxExposedBytes = 1 << 10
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

// Permits has the latest answers to preflights. When it is full, it forgets the older half.
type Permits struct {
	Now func() time.Time // set it before the first use

	mu           sync.Mutex
	newer, older map[permitKey]permit
}

func (ps *Permits) get(key permitKey) permit {
	ps.mu.Lock()
	defer ps.mu.Unlock()
	if p, ok := ps.newer[key]; ok {
		return p
	}
	return ps.older[key]
}

func (ps *Permits) put(key permitKey, p permit) {
	ps.mu.Lock()
	defer ps.mu.Unlock()
	if ps.newer == nil || len(ps.newer) >= maxPermits/2 {
		ps.newer, ps.older = map[permitKey]permit{}, ps.newer
	}
	ps.newer[key] = p
}

// permitIn reads the answer to a preflight as a browser does.
func permitIn(res *http.Response, origin string, now time.Time) permit {
	p := permit{answered: now}
	allowed := strings.Join(res.Header[allowOrigin], ",")
	p.origin = res.StatusCode/100 == 2 && (allowed == origin || allowed == "*")
	p.credentials = allowed == origin && res.Header.Get(allowCredentials) == "true"
	if exposed := strings.Join(res.Header[exposeHeaders], ", "); len(exposed) <= maxExposedBytes {
		p.exposed = strings.Clone(exposed)
	}
	return p
}

// IsPreflight reports whether a browser asks if it may send a request.
func IsPreflight(r *http.Request) bool {
	return r.Method == http.MethodOptions && r.Header[RequestMethod] != nil
}

// Note remembers the service's answer to a preflight that has passed.
func (ps *Permits) Note(r *http.Request, res *http.Response) {
	if !IsPreflight(r) || res.StatusCode >= http.StatusInternalServerError {
		return
	}
	p := permitIn(res, r.Header.Get("Origin"), ps.Now())
	if p.origin { // a refusal may be due to the headers that this one client has asked for
		p.asked = p.answered
	}
	ps.put(permitKeyOf(r, r.Header.Get(RequestMethod)), p)
}

// of asks the service, unless that has just answered or ask is nil. The browser may have cached its preflight, or
// sent it to another gateway.
//
// A careless handler takes a preflight for a payment, so none is sent where the browser checks nothing. An earlier
// answer still counts there, because a proxy that changes Host can make another origin look like the gateway's own.
func (ps *Permits) of(r *http.Request, ask func() *http.Response) permit {
	key := permitKeyOf(r, r.Method)
	p := ps.get(key)
	if ps.Now().Sub(p.asked) > permitFresh && needsCORS(r.Header) && ask != nil {
		if res := ask(); res != nil {
			p = permitIn(res, r.Header.Get("Origin"), ps.Now())
		}
		p.asked = ps.Now()
		ps.put(key, p)
	}
	if ps.Now().Sub(p.answered) > permitKept {
		return permit{}
	}
	return p
}

// Share sets the CORS headers of an error or a replay. Those that are stored with a replay
// were meant for the origin of the first request. ask sends a preflight for r, and returns nil if there is no answer. It may be nil.
func (ps *Permits) Share(h http.Header, r *http.Request, ask func() *http.Response) {
	origin := r.Header.Get("Origin")
	if origin == "" || IsPreflight(r) {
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
