package registry

import (
	"context"
	"slices"
	"time"

	"github.com/hapaxkv/hapax/internal/app/routing"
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

// HasScope reports whether the store remembers a route with this scope. The routes of stopped gateways count too.
func HasScope(ctx context.Context, values store.Values, scope string) (bool, error) {
	d, err := load(ctx, values)
	if err != nil {
		return false, err
	}
	return slices.ContainsFunc(d.Entries, func(e entry) bool {
		return slices.ContainsFunc(e.Routes, func(p routing.Place) bool { return p.Naming["scope"] == scope })
	}), nil
}
