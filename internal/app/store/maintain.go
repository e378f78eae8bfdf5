package store

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/hapaxkv/hapax/internal/app/leaders"
	"github.com/hapaxkv/hapax/internal/clientkit/sqlstore"
	"github.com/hapaxkv/hapax/internal/sqltable"
)

const (
	maintainEvery = 30 * time.Second
	maintainLimit = time.Minute // for one round, so that a lost connection does not end all later ones
)

// Maintain creates the tables, removes expired rows, and warns of settings that lose records.
func (p *postgres) Maintain(ctx context.Context, log *slog.Logger) {
	maintain(ctx, log, p.maintainOnce)
}

// Maintain only warns, because a server removes its expired records.
func (s server) Maintain(ctx context.Context, log *slog.Logger) { maintain(ctx, log, s.warnings) }

// maintain runs a round now and then, and logs each of its warnings when it begins to apply.
func maintain(ctx context.Context, log *slog.Logger, round func(context.Context) (warnings []string)) {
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

// warnings names the settings with which a server loses records, and a recent restore. It is silent about what its user may not read.
func (s server) warnings(ctx context.Context) (warnings []string) {
	if s.groups.cluster != nil && s.groups.several(ctx) != nil {
		return s.groupWarnings(ctx)
	}
	info, _ := s.Info(ctx)
	if warnings = warningsOf(ctx, "The store", s.Redis(), info); s.groups.cluster == nil && s.groups.several(ctx) != nil {
		warnings = append(warnings, "Requests for the slots of other groups get 503, because "+errOneGroup.Error())
	}
	if s.groups.blind.Load() {
		warnings = append(warnings, "/readyz, the metrics and the check of store-id cover only one group, because "+leaders.ErrDenied.Error())
	}
	return warnings
}

// groupWarnings also covers groups without slots, which may get some at any time.
func (s server) groupWarnings(ctx context.Context) []string {
	all, _ := eachLeader(ctx, s.groups, func(g leaders.Group) ([]string, error) { // a probe shows those that are down
		info, err := infoOf(ctx, g.Leader)
		return warningsOf(ctx, fmt.Sprintf("The store's group %v", g.ID), g.Leader, info), err
	})
	return slices.Concat(all...)
}

func warningsOf(ctx context.Context, name string, node redis.Cmdable, info map[string]string) (warnings []string) {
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
	evicts := cmp.Or(info["maxmemory"], "0") != "0" && info["maxmemory_policy"] != "noeviction"
	if evicts && node.ConfigGet(ctx, "idem-evict").Val()["idem-evict"] == "yes" {
		warnings = append(warnings, name+" has idem-evict yes. When its memory is full it evicts records, and a retry then runs again. Set idem-evict no")
	}
	return warnings
}

func (p *postgres) maintainOnce(ctx context.Context) (warnings []string) {
	err := p.create(ctx)
	if err == nil {
		_, warnings, err = p.inspect(ctx)
	}
	if err != nil {
		return []string{"Cannot use PostgreSQL: " + err.Error()}
	}
	if warnings = append(warnings, p.review(ctx)...); p.outdated.Load() != nil {
		return warnings
	}
	if err := p.pool.restore(); err != nil {
		warnings = append(warnings, err.Error())
	}
	if err := p.requests.CreateOpenIndex(ctx); errors.Is(err, sqlstore.ErrLarge) || sqltable.State(err) == insufficientPrivilege {
		warnings = append(warnings, "An index is missing, so metrics, the reconciler and hapax ops read the whole table. Let its owner run: "+
			strings.Replace(p.requests.OpenIndex(), "INDEX", "INDEX CONCURRENTLY", 1))
	}
	for _, expire := range []func(context.Context) (int64, error){p.notes.Expire, p.requests.Expire} {
		if deleted, err := expire(ctx); err != nil && deleted == 0 { // the next round goes on with a backlog
			return append(warnings, "Cannot remove expired rows from PostgreSQL: "+err.Error())
		}
	}
	return warnings
}

// dangers are the conditions under which PostgreSQL can lose a commit, or makes none. $1 is the table of requests.
// Every user sees who streams the log, but not in which state. Backups and logical replication are no standbys.
var dangers = []struct{ condition, warning string }{
	{`current_setting('fsync') = 'off'`,
		"PostgreSQL has fsync = off. A power cut can lose records and events, and a retry then runs again. Set fsync = on"},
	{`EXISTS (SELECT FROM pg_class WHERE oid = to_regclass($1) AND relpersistence = 'u')`,
		"The table of requests is UNLOGGED. A crash or a failover empties it, and each retry then runs again. Run ALTER TABLE with SET LOGGED"},
	{`current_setting('synchronous_standby_names') = '' AND EXISTS (SELECT FROM pg_stat_replication r JOIN pg_stat_activity a USING (pid)
  WHERE a.datid IS NULL AND r.application_name !~ '^(pg_basebackup|pg_receivewal|barman)')`,
		"PostgreSQL has standbys, but none is synchronous. A failover to one can lose records and events, and a retry then runs again." +
			" If you fail over to them, set synchronous_standby_names"},
	{`current_setting('synchronous_standby_names') <> '' AND NOT pg_is_in_recovery() AND NOT EXISTS (SELECT FROM pg_stat_replication)`,
		"PostgreSQL waits for a synchronous standby, and none is connected. Protected requests get 503. Start the standby"},
}

// inspect returns the version of PostgreSQL, and the warnings of the dangers that apply.
func (p *postgres) inspect(ctx context.Context) (version string, warnings []string, err error) {
	text, fields := `SELECT current_setting('server_version')`, []any{&version}
	applies := make([]bool, len(dangers))
	for i, d := range dangers {
		text, fields = text+", "+d.condition, append(fields, &applies[i])
	}
	err = p.db.QueryRowContext(ctx, text, p.pool.database.table).Scan(fields...)
	for i, d := range dangers {
		if applies[i] {
			warnings = append(warnings, d.warning)
		}
	}
	return version, warnings, err
}
