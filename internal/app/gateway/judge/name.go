package judge

import (
	"cmp"
	"net/http"
	"slices"
	"sync"

	"github.com/hapaxkv/hapax/internal/app/fields"
	"github.com/hapaxkv/hapax/internal/app/gateway/gziptime"
	"github.com/hapaxkv/hapax/internal/app/gateway/memory"
	"github.com/hapaxkv/hapax/internal/app/gateway/pointer"
	"github.com/hapaxkv/hapax/internal/app/gateway/settings"
	"github.com/hapaxkv/hapax/internal/app/routing"
	"github.com/hapaxkv/hapax/internal/clientkit/digest"
	"github.com/hapaxkv/hapax/internal/clientkit/httpop"
)

// usualNaming says which requests of the route are the same. Ids and fingerprints are stored, so it must not change.
func (rt *Route) usualNaming() httpop.Naming {
	if rt.Webhook != nil { // a retry has a new signature, and may have another body
		return httpop.Naming{Profile: httpop.IETF, OwnFingerprint: func(*http.Request, []byte) []byte { return nil }}
	}
	n := httpop.Naming{
		Profile: rt.Profile, Route: rt.Site, CanonicalJSON: true,
		FingerprintHeaders: httpop.CanonicalNames(slices.Concat(rt.CompareHeaders, overrideHeaders)),
	}
	if rt.ByDigest() { // its retry would run again with other bytes. With a key, the fingerprints are released
		n.ExactNumbers, n.MalformedBoundary = true, fields.LenientBoundary
	}
	return n
}

// Site returns the site that a request belongs to. That is the route's host if it has one, even if it is an IP address.
func (rt *Route) Site(r *http.Request) string { return cmp.Or(rt.Host, routing.SiteOf(r.Host)) }

// namingOf returns the naming of the route for one request. A digest compares only those settings.DigestHeaders that the
// request has, because each compared name is part of the fingerprint, and the store has the digests of other requests.
func (rt *Route) namingOf(r *http.Request) *httpop.Naming {
	naming := &rt.Naming
	for _, name := range settings.DigestHeaders {
		if rt.ByDigest() && r.Header[name] != nil {
			naming = new(*naming)
			naming.FingerprintHeaders = httpop.CanonicalNames(append([]string{name}, naming.FingerprintHeaders...))
		}
	}
	return naming
}

// nameOperation gives the verdict on a request that has passed all checks.
func (c *Case) nameOperation() {
	rt, r, v := c.route, c.request, &c.verdict
	v.Kind, v.Name = Operation, c.name()
	v.Label, v.Stamp = httpop.Label(r, rt.shownCaller(v.Caller), v.Key), rt.stampOf(r)
	v.Pointer = pointer.NameOf(rt.Route, r.Header, v.Key, v.Name.Fingerprint)
}

// name returns the id and the fingerprint of the request.
func (c *Case) name() (n httpop.Name) {
	rt, r, who, key := c.route, c.request, c.verdict.Caller, c.verdict.Key
	defer memory.TakeParser(c.Body)()
	compared, comparedBody := fields.Without(rt.Ignored(), r, c.Body, c.reading)
	naming := rt.namingOf(r)
	var zeroed []byte
	if rt.GRPCRules || rt.ByDigest() {
		zeroed = gziptime.Zeroed(r.Header, comparedBody)
	}
	if zeroed == nil {
		n = naming.NameOf(compared, who, key, comparedBody)
	} else { // v0.12 compared the time too
		n = naming.NameOf(compared, who, key, zeroed)
		n.FormerFingerprint = sync.OnceValue(func() string { return naming.NameOf(compared, who, key, comparedBody).Fingerprint })
	}
	if rt.ByDigest() { // the record at this id can have no former fingerprint
		return httpop.Name{ID: digest.OfContent(who, n.Fingerprint), Fingerprint: n.Fingerprint}
	}
	return n
}
