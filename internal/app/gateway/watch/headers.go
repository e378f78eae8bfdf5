package watch

import (
	"slices"

	"github.com/hapaxkv/hapax/internal/app/fields"
	"github.com/hapaxkv/hapax/internal/app/gateway/settings"
	"github.com/hapaxkv/hapax/internal/clientkit/httpop"
)

// wellKnownKeyHeaders are the canonical names of the headers in which SDKs send keys without being asked.
var wellKnownKeyHeaders = []string{httpop.KeyHeader, "Paypal-Request-Id", "X-Idempotency-Key", "X-Parse-Request-Id"}

// KeyHeadersOf returns the well-known headers, and each other header in which a route with a scope reads a key.
func KeyHeadersOf(routes []*settings.Route) []string {
	names := slices.Clone(wellKnownKeyHeaders)
	for _, r := range routes {
		if r.Scope == "" {
			continue
		}
		names = append(names, r.KeyHeader)
		for _, f := range r.KeyFrom {
			if f.Place == fields.InHeader {
				names = append(names, f.Name)
			}
		}
	}
	slices.Sort(names)
	return slices.Compact(names)
}
