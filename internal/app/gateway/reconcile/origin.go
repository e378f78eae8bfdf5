package reconcile

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"strings"
	"sync"

	"github.com/hapaxkv/hapax"
	"github.com/hapaxkv/hapax/internal/app/gateway/attempt"
	"github.com/hapaxkv/hapax/internal/clientkit/digest"
)

// origin says who has begun an attempt. Keys and labels cannot tell two services apart, and a reconciler would say
// nothing-done about each attempt of another service (E3). In hold mode, these digests end the id of an attempt.
type origin struct {
	name, upstream, reconciler string // unset if the route has no such setting
	// route covers the route and its service. Without a name that includes the machine, because each service may be
	// http://127.0.0.1:3000 on its own one. It comes last, where gateways that write only this digest look for it.
	route string
}

const (
	attemptDigits = 32 // before the origin
	settingDigits = 8
	routeDigits   = 16
	unset         = "00000000"
)

// Origin returns the end of the id of each attempt that the route begins.
func Origin(rt *attempt.Route) string { return originOn(machineName(), rt) }

func originOn(machine string, rt *attempt.Route) string {
	of := func(setting ...string) string {
		return digest.Of("hapax-gateway-setting-v1", setting...)[:settingDigits]
	}
	o, service := origin{name: unset, upstream: of(rt.Upstream.Address()), reconciler: unset}, []string{rt.Name, rt.Service}
	if rt.Service == "" {
		service = append(service, machine, rt.Upstream.URL.String()+rt.Upstream.Socket, fmt.Sprint(rt.Reconciler.URL))
	} else {
		o.name = of(rt.Service)
	}
	if rt.Reconciler.URL != nil {
		o.reconciler = of(addressOf(rt))
	}
	return o.name + o.upstream + o.reconciler + digest.Of("hapax-gateway-origin-v1", service...)[:routeDigits]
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
		"Give each service its own prefix, and set service on all gateways. Resolve this outcome with a gateway of that service, or with hapax ops")
)

// sameService returns an error if an attempt of the origin other is another service's. Otherwise certain says
// whether there is proof that it is not.
func (o origin) sameService(other origin) (certain bool, _ error) {
	named := cmp.Or(other.name, unset) != unset && o.name != unset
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

// machineName returns the host name. If that does not name one machine, it returns a name for this process alone.
var machineName = sync.OnceValue(func() string {
	if name, err := os.Hostname(); err == nil && name != "" && !strings.HasPrefix(name, "localhost") {
		return name
	}
	return hapax.NewToken()
})
