package routing

import (
	"net/netip"
	"net/url"
	"strings"

	"github.com/hapaxkv/hapax/internal/clientkit/digest"
)

// The scopes of a webhook's id.
const (
	PerEndpoint = "endpoint"
	PerRoute    = "route"
)

// InboxName returns the name in the store of the inbox of the route with this name.
func InboxName(prefix, route string) string {
	if prefix == digest.DefaultPrefix {
		return route
	}
	return prefix + route
}

// HostOf returns the name in the header Host, in the form that routes have.
func HostOf(header string) string {
	return strings.ToLower(strings.TrimSuffix((&url.URL{Host: header}).Hostname(), "."))
}

// SiteOf returns the host as a part of a request, so that one site never gets the response of another.
// An address is left out: it names one of several gateways.
func SiteOf(header string) string {
	host := HostOf(header)
	if _, err := netip.ParseAddr(host); err == nil || host == "localhost" {
		return ""
	}
	return host
}

// Endpoint is the URL of an event.
type Endpoint struct {
	Host   string // the header
	Path   string // escaped
	Target string // as in webhook.Event
}

// EventName has the parts of the id and the label of an event's operation.
type EventName struct {
	Caller string
	Key    string // it differs from every key of v0.3, so that its id is never an older one
	Digest string // of the URL, because a label is short and a query can hold a secret
}

// EventID returns the id of the operation that the route gives to the event with this key of webhook.Event.
func (p Place) EventID(at Endpoint, key string) string {
	n := p.EventName(p.Name(), p.Naming["id-scope"], at, key)
	return digest.Operation{Caller: n.Caller, Key: n.Key}.ID()
}

// EventName names the event with this key of webhook.Event. own is the name of the route, and scope its id-scope.
func (h Heritage) EventName(own, scope string, at Endpoint, key string) EventName {
	const digits = 32
	n := EventName{
		Caller: "webhook:" + h.nameAt(Area{HostOf(at.Host), at.Path}, own), Key: "@route " + key,
		Digest: "@" + digest.Of("hapax-gateway-endpoint-v1", SiteOf(at.Host), at.Target)[:digits],
	}
	if scope != PerRoute {
		n.Key = n.Digest + " " + key
	}
	return n
}
