package hapaxstore

import (
	"context"
	"fmt"
	"log/slog"
	"slices"
	"strconv"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/hapaxkv/hapax/internal/app/store"
	"github.com/hapaxkv/hapax/internal/base/quarantine"
)

// Maintain only warns, because a server removes its expired records.
func (s *Store) Maintain(ctx context.Context, log *slog.Logger) { store.Maintain(ctx, log, s.warnings) }

// warnings names the settings with which a server loses records, and a recent restore. It is silent about what its user may not read.
func (s *Store) warnings(ctx context.Context) (warnings []string) {
	if s.groups.cluster != nil && s.groups.several(ctx) != nil {
		return s.groupWarnings(ctx)
	}
	info, _ := s.leaderInfo(ctx)
	warnings = warningsOf(ctx, "The store", s.rdb, info)
	if s.groups.cluster == nil && s.groups.several(ctx) != nil {
		warnings = append(warnings, "Requests for the slots of other groups get 503, because "+errOneGroup.Error())
	}
	if s.groups.blind.Load() {
		warnings = append(warnings, "/readyz, the metrics and the check of store-id cover only one group, because "+errDenied.Error())
	}
	return warnings
}

// groupWarnings also covers groups without slots, which may get some at any time.
func (s *Store) groupWarnings(ctx context.Context) []string {
	_, all, _ := eachLeader(ctx, s.groups.finder, func(g group) ([]string, error) { // a probe shows those that are down
		info, err := infoOf(ctx, g.client)
		return warningsOf(ctx, fmt.Sprintf("The store's group %v", g.ID), g.client, info), err
	})
	return slices.Concat(all...)
}

func warningsOf(ctx context.Context, name string, node redis.Cmdable, info info) (warnings []string) {
	switch fsync := info["log_fsync"]; {
	case info["log_enabled"] == "0":
		warnings = append(warnings, name+" has appendonly no. A crash loses records and events, and a retry then runs again. Set appendonly yes")
	case fsync != "" && fsync != "always":
		warnings = append(warnings, name+" has appendfsync "+fsync+". A power cut can lose records and events, and a retry then runs again. Set appendfsync always")
	}
	if upToMilli, err := strconv.ParseInt(info["restored_up_to_msec"], 10, 64); err == nil {
		warnings = append(warnings, name+" was restored from a backup, and has the data up to "+time.UnixMilli(upToMilli).UTC().Format(time.RFC3339)+
			". Later operations can run again, and later events of an inbox are lost")
	}
	if info["quarantined"] == "1" {
		warnings = append(warnings, name+" is in quarantine after a loss of data, so new operations get 503, and deliveries wait. "+quarantine.Advice)
	}
	if info.memory().Evicts && node.ConfigGet(ctx, "idem-evict").Val()["idem-evict"] == "yes" {
		warnings = append(warnings, name+" has idem-evict yes. When its memory is full it evicts records, and a retry then runs again. Set idem-evict no")
	}
	return warnings
}
