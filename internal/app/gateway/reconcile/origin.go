package reconcile

import (
	"cmp"
	"errors"

	"github.com/hapaxkv/hapax/internal/app/gateway/attempt"
	"github.com/hapaxkv/hapax/internal/clientkit/digest"
)

// origin says who has begun an attempt. Keys and labels cannot tell two services apart, and a reconciler would say
// nothing-done about each attempt of another service (E3). In hold mode, these digests end the id of an attempt.
type origin struct {
	name, upstream, reconciler string // unset if the route has no such setting. Until v0.14, it could lack a name
	// route covers the route and its service. It comes last, where gateways that write only this digest look for it.
	route string
}

const (
	attemptDigits = 32 // before the origin
	settingDigits = 8
	routeDigits   = 16
	unset         = "00000000"
)

// Origin returns the end of the id of each attempt that the route begins.
func Origin(rt *attempt.Route) string {
	of := func(setting ...string) string {
		return digest.Of("hapax-gateway-setting-v1", setting...)[:settingDigits]
	}
	o := origin{name: of(rt.Service), upstream: of(rt.Upstream.Address()), reconciler: unset}
	if rt.Reconciler.URL != nil {
		o.reconciler = of(addressOf(rt))
	}
	return o.name + o.upstream + o.reconciler + digest.Of("hapax-gateway-origin-v1", rt.Name, rt.Service)[:routeDigits]
}

// originOf returns as much as the id of an attempt tells. Middleware writes no origin, and v0.4 only the route.
func originOf(attemptID string) origin {
	return parseOrigin(attemptID[min(attemptDigits, len(attemptID)):])
}

func parseOrigin(text string) origin {
	const n = settingDigits
	switch len(text) {
	case routeDigits:
		return origin{route: text}
	case 3*n + routeDigits:
		return origin{text[:n], text[n : 2*n], text[2*n : 3*n], text[3*n:]}
	}
	return origin{}
}

// began reports whether this very route has begun the attempt. The background needs that, because it has no request
// that would show the route.
func (rc *Reconciler) began(attemptID string) bool {
	return rc.Operations.Origin != "" && originOf(attemptID).route == parseOrigin(rc.Operations.Origin).route
}

var (
	errOtherName = errors.New("the reconciler was not asked, because a gateway with another service name has begun the attempt. " +
		"Give each service its own prefix. If the service was renamed, resolve the outcome with hapax ops")
	errOtherAddress = errors.New("the reconciler was not asked, because a gateway with another upstream and another reconcile has begun the attempt. " +
		"That gateway had no service name, so it may belong to another service. Resolve this outcome with hapax ops")
)

// sameService returns an error if an attempt of the origin other is another service's. Otherwise certain says
// whether there is proof that it is not.
func (o origin) sameService(other origin) (certain bool, _ error) {
	named := cmp.Or(other.name, unset) != unset
	switch {
	case o.route == other.route, named && o.name == other.name:
		return true, nil
	case named:
		return false, errOtherName
	case other.upstream == "", o.upstream == other.upstream, o.reconciler == other.reconciler && o.reconciler != unset:
		return false, nil
	}
	return false, errOtherAddress
}
