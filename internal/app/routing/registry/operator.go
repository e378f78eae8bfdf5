package registry

import (
	"context"
	"slices"
	"strings"
	"time"

	"github.com/hapaxkv/hapax/internal/app/store"
)

// StoppedAt returns when the last gateway stopped, or a time within a minute after its crash. The time is zero if a
// gateway runs, or if the store remembers none.
func StoppedAt(ctx context.Context, values store.Values) (last time.Time, err error) {
	d, err := load(ctx, values)
	if err != nil || slices.ContainsFunc(d.Entries, d.runs) {
		return last, err
	}
	for _, e := range d.Entries {
		if at := time.UnixMilli(e.UntilMilli); at.After(last) {
			last = at
		}
	}
	return last, nil
}

// IsOnlyScope reports whether the store remembers a route with this scope, and no other whose callers are a single id.
// The routes of stopped gateways count too.
func IsOnlyScope(ctx context.Context, values store.Values, scope string) (found bool, _ error) {
	d, err := load(ctx, values)
	if err != nil {
		return false, err
	}
	for _, e := range d.Entries {
		for _, p := range e.Routes {
			switch other := p.Naming["scope"]; {
			case other == scope:
				found = true
			case !slices.Contains([]string{"", "shared", "authorization"}, other) && !strings.Contains(other, ","):
				return false, nil
			}
		}
	}
	return found, nil
}
