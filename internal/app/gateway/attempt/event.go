package attempt

import (
	"net/http"
	"strings"

	"github.com/hapaxkv/hapax/internal/app/gateway/upstream"
	"github.com/hapaxkv/hapax/internal/app/routing"
	"github.com/hapaxkv/hapax/internal/app/webhook"
	"github.com/hapaxkv/hapax/internal/clientkit/digest"
	"github.com/hapaxkv/hapax/internal/clientkit/httpop"
)

// ClaimOf names the operation of an event.
func (rt *Route) ClaimOf(r *http.Request, e *webhook.Event) httpop.Claim {
	name := rt.nameOf(r, e)
	caller, start := name.Caller, labelStart(name)
	c := httpop.Claim{
		Service: rt.Operations, Name: rt.Operations.NameOf(r, caller, name.Key, nil), Request: r, Label: start + e.Key + " " + r.URL.EscapedPath(),
	}
	if older := rt.OlderKeyOf(r, e); older != "" && rt.Operations.MayHaveOlderIDs() {
		c.Older.ID = digest.Operation{Caller: caller, Key: older}.ID()
	}
	if rt.IDScope == routing.PerEndpoint {
		c.Older.Ours = func(label string) bool { return isOfEndpoint(label, start) }
	}
	return c
}

// OlderKeyOf returns the key under which an earlier release stored the operation of an event, or "" if that is today's
// key. v0.3 had one id for the whole route, so only a key of v0.7 depends on the URL.
func (rt *Route) OlderKeyOf(r *http.Request, e *webhook.Event) string {
	if e.KeyOfV07 == "" {
		return e.OlderKey
	}
	return rt.nameOf(r, &webhook.Event{Key: e.KeyOfV07, Target: e.Target}).Key
}

func (rt *Route) nameOf(r *http.Request, e *webhook.Event) routing.EventName {
	return rt.Heritage.EventName(rt.Host+rt.Stem(), rt.IDScope, routing.Endpoint{Host: r.Host, Path: upstream.PathOf(r.URL), Target: e.Target}, e.Key)
}

func labelStart(n routing.EventName) string { return n.Caller + " " + n.Digest + " " }

// isOfEndpoint reports whether a record's label begins with this route and URL. An empty label matches too, because a
// server of v0.2 stored none.
func isOfEndpoint(label, start string) bool { return label == "" || strings.HasPrefix(label, start) }

// IsLabelOf reports whether the record with this label was made at the URL of r.
func (rt *Route) IsLabelOf(label string, r *http.Request, e *webhook.Event) bool {
	return isOfEndpoint(label, labelStart(rt.nameOf(r, e)))
}

// AddCredentials sets the header with upstream-secret. Call it only for a request that the sender has signed, and not
// for a challenge, which anybody can send.
func (rt *Route) AddCredentials(h http.Header) {
	if rt.UpstreamSecret != "" {
		h[rt.UpstreamHeader] = []string{rt.UpstreamSecret}
	}
}
