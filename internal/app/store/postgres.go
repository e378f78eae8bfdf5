package store

import (
	"context"
	"encoding/json"
	"errors"
	"iter"
	"strconv"
	"strings"
	"time"

	"github.com/jackc/pgx/v5/pgconn"
	"github.com/redis/go-redis/v9"

	"github.com/hapaxkv/hapax"
	"github.com/hapaxkv/hapax/internal/app/inbox"
	"github.com/hapaxkv/hapax/internal/app/ops"
	pginbox "github.com/hapaxkv/hapax/internal/app/store/postgres/inbox"
	"github.com/hapaxkv/hapax/internal/clientkit/compat"
	"github.com/hapaxkv/hapax/internal/clientkit/operation"
	"github.com/hapaxkv/hapax/internal/clientkit/sqlstore"
	"github.com/hapaxkv/hapax/internal/sqltable"
)

// postgres keeps requests in the table of httpidem, and has tables of its own for notes and inboxes.
type postgres struct {
	*tables
	pool    *pool
	grouped sqlstore.Grouped
	inbox   *pginbox.Store
}

// groupLimit is a small part of the time that a request has for the store, by default.
const groupLimit = operation.DefaultTimeout / 5

func (d *database) open() *postgres {
	pool := newPool(d)
	t, _ := newTables(pool.db, d.table)     // takeOptions has checked the name
	t.requests.ReportsCancelledWaits = true // see replies
	return &postgres{t, pool, t.requests.Grouped(groupLimit), pginbox.In(pool.db, t.inboxTables)}
}

func (p *postgres) Records(compat.HTTP, operation.Mode) operation.Store {
	return records{p.grouped, p.tables}
}

// records creates the tables before its first call, and notes what reconcilers say.
type records struct {
	operation.Store
	tables *tables
}

func (r records) Claim(ctx context.Context, q *operation.Request, a operation.Attempt) (operation.Record, error) {
	return r.read(ctx, operation.Store.Claim, q, a)
}

func (r records) Look(ctx context.Context, q *operation.Request, a operation.Attempt) (operation.Record, error) {
	return r.read(ctx, operation.Store.Look, q, a)
}

func (r records) read(ctx context.Context, do operation.Read, q *operation.Request, a operation.Attempt) (operation.Record, error) {
	if err := r.tables.create(ctx); err != nil {
		return operation.Record{}, sqlstore.Unsent(ctx, err)
	}
	return do(r.Store, ctx, q, a)
}

func (r records) Resolve(ctx context.Context, q *operation.Request, seen operation.Record, v operation.Verdict) error {
	const maxDetailBytes = 512
	err := r.Store.Resolve(ctx, q, seen, v)
	if err != nil {
		return err
	}
	note := operation.Note{AtMilli: time.Now().UnixMilli(), Fence: seen.Fence, Said: string(v.Kind), Detail: v.Detail[:min(len(v.Detail), maxDetailBytes)]}
	keep := q.Retention
	if v.Kind != operation.Done && v.Kind != operation.NotDone {
		note.Said, keep = "unsure", q.ClaimRetention()
	}
	text, _ := json.Marshal(note)                                     // it has only numbers and text
	_ = r.tables.notes.Set(ctx, operation.NoteKey(q.Key), text, keep) // it is only a hint
	return nil
}

func (p *postgres) Operations() ops.Store { return ops.OnTable(p.requests, p.verify) }

func (p *postgres) Inbox() inbox.Store { return p.inbox }

func (*postgres) Redis() redis.UniversalClient { return nil }

func (p *postgres) Limit(ctx context.Context, key string, limit int64, window time.Duration, cost int64) (hapax.Limit, error) {
	if cost > limit {
		return hapax.Limit{RetryAfter: -time.Millisecond}, nil
	}
	if err := p.create(ctx); err != nil {
		return hapax.Limit{}, err
	}
	unit := float64(window) / float64(limit)
	step := min(time.Duration(unit*float64(cost)), window)
	allowed, spent, err := p.notes.Extend(ctx, key, step, window)
	got := hapax.Limit{Allowed: allowed, Remaining: max(int64(float64(window-spent)/unit), 0), Reset: spent}
	if !allowed {
		got.RetryAfter = max(spent+step-window, time.Millisecond)
	}
	return got, err
}

func (p *postgres) Unknown(ctx context.Context) iter.Seq2[Unknown, error] {
	return func(yield func(Unknown, error) bool) {
		if err := p.create(ctx); err != nil {
			yield(Unknown{}, err)
			return
		}
		for page, err := range p.requests.Pages(ctx, true) {
			if err != nil {
				yield(Unknown{}, err)
			}
			for _, row := range page {
				if row.Kind == operation.Unknown && !yield(Unknown{row.Key, row.AttemptID, row.Fence, -row.LeaseLeft}, nil) {
					return
				}
			}
		}
	}
}

func (p *postgres) Lock(ctx context.Context, key string, ttl time.Duration) (bool, error) {
	ctx, cancel := context.WithTimeout(ctx, operation.DefaultTimeout)
	defer cancel()
	if err := p.create(ctx); err != nil {
		return false, err
	}
	mine, _, err := p.notes.Extend(ctx, key, ttl, ttl)
	return mine, err
}

func (p *postgres) Relock(ctx context.Context, key string, ttl time.Duration) error {
	ctx, cancel := context.WithTimeout(ctx, operation.DefaultTimeout)
	defer cancel()
	return p.notes.Set(ctx, key, nil, ttl)
}

// Ping also fails for tables that must not be used, so that a start refuses them.
func (p *postgres) Ping(ctx context.Context) error {
	if err := p.db.PingContext(ctx); err != nil {
		return err
	}
	return p.verify(ctx)
}

// Probe commits a note, because only a commit shows a full disk, or a synchronous standby that is missing.
func (p *postgres) Probe(ctx context.Context, prefix string) error {
	err := p.create(ctx)
	if err == nil {
		err = p.requests.Writable(ctx, prefix)
	}
	if err == nil {
		err = p.notes.Set(ctx, prefix+"ready", nil, time.Minute)
	}
	const diskFull, outOfMemory = "53100", "53200"
	switch code := sqltable.State(err); {
	case code == diskFull, code == outOfMemory, code == readOnlyTransaction, code == insufficientPrivilege, errors.Is(err, pgconn.ErrReadOnlyConnection):
		return operation.Marked{Mark: ErrFull, Err: err}
	}
	return err
}

// Info has some fields of a server's INFO, and some of its own. postgres_warnings has one warning a line.
func (p *postgres) Info(ctx context.Context) (map[string]string, error) {
	info := map[string]string{}
	set := func(name string, n int64) { info[name] = strconv.FormatInt(n, 10) }
	pool := p.db.Stats()
	set("postgres_connections_in_use", int64(pool.InUse))
	set("postgres_connections_max", int64(pool.MaxOpenConnections))
	if err := p.create(ctx); err != nil {
		return info, err
	}
	version, warnings, err := p.inspect(ctx)
	if err != nil {
		return info, err
	}
	stats, err := p.requests.Stats(ctx)
	if err != nil {
		return info, err
	}
	info["postgres_version"], info["postgres_warnings"] = version, strings.Join(warnings, "\n")
	set("postgres_table_bytes", stats.Bytes)
	set("dedup_unknown_claims", stats.Unknown)
	set("dedup_unknown_min_ttl_msec", stats.UnknownTTLMilli)
	set("dedup_oldest_claimed_msec", stats.OldestOpenMilli)
	return info, nil
}

func (p *postgres) Close() error { return p.db.Close() }
