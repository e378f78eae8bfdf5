package store

import (
	"context"
	"slices"
	"strings"
	"time"
)

// Evidence says which records a store can have. Its own methods return true unless the store has shown the opposite:
// a search can time out, and on a Hapax server it needs permission to read every key.
type Evidence struct{ Store }

// MayHaveRecords is about all operations under this prefix.
func (e Evidence) MayHaveRecords(ctx context.Context, prefix string) bool {
	found, err := e.HasRecords(ctx, prefix)
	return found || err != nil
}

// MayHaveUnknown is about the operations under this prefix whose outcome has been unknown since this time, or longer.
func (e Evidence) MayHaveUnknown(ctx context.Context, prefix string, since time.Time) bool {
	status, err := e.Status(ctx)
	if err == nil && status.Open.Unknown == Known(0) {
		return false
	}
	for u, err := range e.Unknown(ctx, prefix) {
		if err != nil || u.For >= time.Since(since) {
			return true
		}
	}
	return false
}

// IsUnder reports whether a record has one of these prefixes. It needs the brace that follows, because one prefix can be the start of another.
func IsUnder(key string, prefixes ...string) bool {
	return slices.ContainsFunc(prefixes, func(prefix string) bool { return strings.HasPrefix(key, prefix+"{") })
}
