package store

import (
	"context"
	"log/slog"
	"slices"
	"time"
)

const (
	maintainEvery = 30 * time.Second
	maintainLimit = time.Minute // for one round, so that a lost connection does not end all later ones
)

// Maintain runs a backend's background work at intervals, and logs each of its warnings when it begins to apply.
func Maintain(ctx context.Context, log *slog.Logger, round func(context.Context) (warnings []string)) {
	var before []string
	for {
		limited, cancel := context.WithTimeout(ctx, maintainLimit)
		warnings := round(limited)
		cancel()
		for _, warning := range warnings {
			if ctx.Err() == nil && !slices.Contains(before, warning) {
				log.Warn(warning)
			}
		}
		before = warnings
		select {
		case <-ctx.Done():
			return
		case <-time.After(maintainEvery):
		}
	}
}
