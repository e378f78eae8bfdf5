package sqlstore

import (
	"context"
	"database/sql"
	"errors"
	"iter"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/hapaxkv/hapax/internal/base/subject"
	"github.com/hapaxkv/hapax/internal/clientkit/operation"
	"github.com/hapaxkv/hapax/internal/sqltable"
)

// This file is for an operator and for the gateway's background work. It works only on PostgreSQL.

// endedMark begins the token of a claim that was ended by somebody other than its owner.
const endedMark = "ended "

// Row is the row of a request, as it was at one moment.
type Row struct {
	Key              string // as on a server
	AttemptID, Label string
	Fingerprint      string
	Fence            int64
	Mode             operation.Mode
	Kind             operation.Kind // Running (also after the lease in lease mode), Unknown, Done or Released
	Began            time.Time      // by the database's clock
	Age, TTL         time.Duration
	LeaseLeft        time.Duration // negative after the end of the lease
	Result           []byte        // only of Get
	HasOwnResult     bool          // it has a result, and that is not the mark of a migration

	name, state, token                 string
	leaseMilli, expiresMilli, nowMilli int64
	hasResult                          bool
}

// postgres replaces {table}, {now} and {floor} in a statement.
func (t *Table) postgres(text string) string {
	now := sqltable.Grammars[sqltable.Postgres].NowMilli
	return strings.NewReplacer("{table}", t.text.table, "{now}", now, "{floor}", leastFence(now)).Replace(text)
}

const selectRows = `SELECT key, state, token, fingerprint, fence, lease_until_ms, expires_at_ms, {now}, result IS NOT NULL,
  coalesce(result <> '` + subject.MovedResult + `', false) AS has_own_result`

func (r *Row) fields() []any {
	return []any{&r.name, &r.state, &r.token, &r.Fingerprint, &r.Fence, &r.leaseMilli, &r.expiresMilli, &r.nowMilli, &r.hasResult, &r.HasOwnResult}
}

// strictSlackMilli is how far apart two readings of the clock in one statement may be.
const strictSlackMilli = 1000

// derive computes the exported fields. The table has no column for the mode, so it is inferred from the end of the
// lease and the expiry: see times.
func (r *Row) derive() {
	r.Key, r.Kind, r.Mode = idAtEnd.ReplaceAllString(r.name, "{$0}"), rowKinds[r.state], operation.Lease
	r.AttemptID, r.Label = splitToken(r.token)
	leaseEndMilli := r.leaseMilli
	switch graced := r.Kind == operation.Running && r.hasResult; {
	case graced:
	case r.leaseMilli > r.expiresMilli:
		r.Mode, leaseEndMilli = operation.Hold, 2*r.expiresMilli-r.leaseMilli
	case r.expiresMilli-r.leaseMilli < strictSlackMilli:
		r.Mode = operation.Strict
	}
	fromNow := func(milli int64) time.Duration { return time.Duration(milli-r.nowMilli) * time.Millisecond }
	beganMilli := r.Fence>>12 + operation.FenceEpochMilli
	r.Began, r.Age, r.TTL, r.LeaseLeft = time.UnixMilli(beganMilli), max(-fromNow(beganMilli), 0), fromNow(r.expiresMilli), fromNow(leaseEndMilli)
	if r.Kind == operation.Running && r.Mode == operation.Hold && r.LeaseLeft <= 0 {
		r.Kind = operation.Unknown
	}
	if r.Kind != operation.Done {
		r.Result, r.HasOwnResult = nil, false
	}
}

// Expires returns when the row expires, by the database's clock. Each renewal changes it.
func (r Row) Expires() time.Time { return time.UnixMilli(r.expiresMilli) }

// Get returns the row with its result, or sql.ErrNoRows. If the row has ended, Get first waits until the synchronous
// standby has it, because an operator takes it as proof of a decision. That wait needs a write, so it is skipped for a
// user who cannot write.
func (r Requests) Get(ctx context.Context, key string) (row Row, err error) {
	if !utf8.ValidString(key) || strings.ContainsRune(key, 0) { // no column of text has such a value
		return row, sql.ErrNoRows
	}
	name, err := r.rowName(ctx, key)
	if err != nil {
		return row, err
	}
	text := r.postgres(selectRows + `, result, state <> 'claimed' AND current_setting('synchronous_standby_names') <> ''
  AND current_setting('transaction_read_only') = 'off' AND has_table_privilege(tableoid, 'UPDATE')
FROM {table} WHERE key = $1 AND expires_at_ms > {now}`)
	var waits bool
	if err = r.scan(ctx, append(row.fields(), &row.Result, &waits), text, name); err == nil && waits {
		err = r.confirm(ctx, fact{name, row.token, row.state == "accepted"})
	}
	row.derive()
	return row, err
}

// Pages yields the rows in the order of their keys, without their results. It holds no connection between two pages.
// It leaves out most of the rows that began before since.
func (r Requests) Pages(ctx context.Context, onlyOpen bool, since time.Time) iter.Seq2[[]Row, error] {
	const pageRows, pageTimeout = 1000, time.Minute // the driver would wait for a lost server for ever
	which := ""
	if onlyOpen {
		which = ` AND state = 'claimed'`
	}
	text := r.postgres(selectRows + ` FROM {table} WHERE key > $1 AND expires_at_ms > {now}` + which + ` ORDER BY key LIMIT $2`)
	args, fewestRows := []any{pageRows}, pageRows // a page with fewer is the last
	if sinceMilli := since.UnixMilli() - operation.FenceEpochMilli; sinceMilli > 0 {
		// No index has the time. With the condition before the LIMIT, one statement might read the whole table, and time out.
		// The last row of a page is always returned, because the next page begins there.
		text = `WITH page AS (` + text + `) SELECT * FROM page WHERE fence >> 12 >= $3 OR key = (SELECT max(key) FROM page) ORDER BY key`
		args, fewestRows = append(args, sinceMilli), 1
	}
	return func(yield func([]Row, error) bool) {
		for after := ""; ; {
			limited, cancel := context.WithTimeout(ctx, pageTimeout)
			page, err := all(limited, r.Table, (*Row).fields, text, append([]any{after}, args...)...)
			cancel()
			for i := range page {
				page[i].derive()
				after = page[i].name
			}
			if !yield(page, err) || err != nil || len(page) < fewestRows {
				return
			}
		}
	}
}

// ErrChanged means that the row is no longer as it was read. Nothing was changed.
var ErrChanged = errors.New("the row has changed")

// Settle ends the claim of an open row, and takes the token from its owner. The row lasts one retention from now.
func (r Requests) Settle(ctx context.Context, seen Row, happened bool, result []byte) error {
	state, retentionMilli := "abandoned", max(seen.leaseMilli-seen.expiresMilli, seen.expiresMilli-seen.leaseMilli)
	if happened {
		state = "accepted"
	}
	return r.replace(ctx, seen, state, endedMark+seen.token, max(seen.expiresMilli, seen.nowMilli+retentionMilli), result)
}

// Forget lets the row expire now, so any request can use its key. The row stays for a while because of its fence.
func (r Requests) Forget(ctx context.Context, seen Row) error {
	return r.replace(ctx, seen, "abandoned", endedMark+seen.AttemptID, seen.nowMilli, nil)
}

// Erase removes the label of a row that has ended, and replaces its result.
func (r Requests) Erase(ctx context.Context, seen Row, result []byte) error {
	return r.replace(ctx, seen, seen.state, endedMark+seen.AttemptID, seen.expiresMilli, result)
}

// replace updates the row if it is still as seen, and otherwise returns ErrChanged. It compares everything that an
// owner can change, so a statement that the network has delayed cannot affect a later claim.
func (r Requests) replace(ctx context.Context, seen Row, state, token string, expiresMilli int64, result []byte) error {
	changed, err := r.exec(ctx, r.postgres(`UPDATE {table} SET state = $1, token = $2, expires_at_ms = $3, result = $4
WHERE key = $5 AND state = $6 AND token = $7 AND lease_until_ms = $8 AND expires_at_ms = $9 AND expires_at_ms > {now} AND `+sqltable.Durable),
		state, token, expiresMilli, result, seen.name, seen.state, seen.token, seen.leaseMilli, seen.expiresMilli)
	if err == nil && changed == 0 {
		return ErrChanged
	}
	return err
}

// Writable returns why the database would refuse a claim of this key. It changes no row.
func (r Requests) Writable(ctx context.Context, key string) error {
	_, err := r.exec(ctx, r.postgres(`WITH unchanged AS (UPDATE {table} SET state = state WHERE false)
INSERT INTO {table} SELECT * FROM {table} WHERE false AND key = $1`), key)
	return err
}

// Stats describes the table.
type Stats struct {
	Bytes, Unknown int64
	// The age of the oldest open operation, and the time until the first unknown outcome expires. -1 if there is none.
	OldestOpenMilli, UnknownTTLMilli int64
}

// Stats computes the statistics. It reads all open rows.
func (r Requests) Stats(ctx context.Context) (s Stats, err error) {
	err = r.scan(ctx, []any{&s.Bytes, &s.Unknown, &s.OldestOpenMilli, &s.UnknownTTLMilli}, r.postgres(`SELECT pg_total_relation_size('{table}'), count(*) FILTER (WHERE `+isUnknown+`),
  COALESCE({now} - $1 - min(fence) / 4096, -1), COALESCE(min(expires_at_ms) FILTER (WHERE `+isUnknown+`) - {now}, -1)
FROM {table} WHERE state = 'claimed' AND expires_at_ms > {now}`), int64(operation.FenceEpochMilli))
	return s, err
}

// suffixed returns the quoted name of the table with a suffix, with its schema and without.
func (t *Table) suffixed(suffix string) (qualified, bare string) {
	qualified = strings.TrimSuffix(t.text.table, `"`) + suffix + `"`
	return qualified, qualified[strings.IndexByte(qualified, '.')+1:]
}

// OpenIndex returns the statement that creates an index of the open rows. Without it, a search reads the whole table.
func (r Requests) OpenIndex() string {
	_, name := r.suffixed("_open")
	return r.postgres(`CREATE INDEX IF NOT EXISTS ` + name + ` ON {table} (key) WHERE state = 'claimed'`)
}

// OpenIndexRepair returns the statement that builds that index again, after ErrInvalidIndex. Writes do not wait for it.
func (r Requests) OpenIndexRepair() string {
	name, _ := r.suffixed("_open")
	return `REINDEX INDEX CONCURRENTLY ` + name
}

// CreateOpenIndex creates that index if it is missing. It refuses a large table, because writes wait meanwhile.
func (r Requests) CreateOpenIndex(ctx context.Context) error {
	const smallBytes = 32 << 20
	return sqltable.Ensure(ctx, r.db, r.dialect, func() ([]string, error) {
		var usable, named bool
		var bytes int64
		name, _ := r.suffixed("_open")
		err := r.db.QueryRowContext(ctx, r.postgres(`SELECT pg_relation_size('{table}'), to_regclass('`+name+`') IS NOT NULL,
  EXISTS (SELECT FROM pg_index WHERE indrelid = '{table}'::regclass AND indpred IS NOT NULL AND indisvalid)`)).Scan(&bytes, &named, &usable)
		switch {
		case err != nil || usable:
			return nil, err
		case named:
			return nil, ErrInvalidIndex
		case bytes > smallBytes:
			return nil, ErrLarge
		}
		return []string{r.OpenIndex()}, nil
	})
}

// The errors of CreateOpenIndex.
var (
	ErrLarge = errors.New("the table is too large to index while writes wait")
	// ErrInvalidIndex means that a CREATE INDEX CONCURRENTLY was interrupted, or still runs. IF NOT EXISTS skips what it has left.
	ErrInvalidIndex = errors.New("the index is not valid")
)
