package sqlstore

import (
	"context"
	"time"

	"github.com/hapaxkv/hapax/internal/clientkit/operation"
)

// A held claim must not be taken over, not even by an earlier release, which looks only at
// lease_until_ms. And tables must work without a new column. So the lease_until_ms of a held claim lies
// after its expires_at_ms, by the retention. Its real lease ends as long before expires_at_ms. The only
// other rows with such times have had a grace period, and so have a result.
const (
	heldLeaseEnd = `2 * expires_at_ms - lease_until_ms`
	isUnknown    = `state = 'claimed' AND lease_until_ms > expires_at_ms AND result IS NULL
  AND expires_at_ms > {now} AND ` + heldLeaseEnd + ` <= {now}`

	readUnknown = `SELECT key, token, ` + heldLeaseEnd + ` FROM {table} WHERE ` + isUnknown + ` ORDER BY 3, 1`

	// The row expires one retention from now.
	endUnknown = `UPDATE {table} SET state = :state, result = :result, token = '` + endedMark + `' || token,
  expires_at_ms = {now} + lease_until_ms - expires_at_ms
WHERE key = :key AND token = :token AND ` + heldLeaseEnd + ` = :lease AND ` + isUnknown + `{and durable}`
)

// times returns the arguments :lease and :retention, which the statements add to the present time.
func times(q *operation.Request, lease time.Duration) (leaseMilli, retentionMilli int64) {
	switch retentionMilli = milli(q.ClaimRetention()); q.Mode {
	case operation.Hold:
		return milli(lease) + 2*retentionMilli, -retentionMilli
	case operation.Strict: // the lease lasts as long as the record, so no request can take over
		return retentionMilli, 0
	}
	return milli(lease), retentionMilli
}

// Held is a held claim whose lease has ended.
type Held struct {
	Key, Token    string
	LeaseEndMilli int64
}

// Unknown returns all held claims whose lease has ended, the oldest first.
func (t *Table) Unknown(ctx context.Context) ([]Held, error) {
	return all(ctx, t, func(h *Held) []any { return []any{&h.Key, &h.Token, &h.LeaseEndMilli} }, t.text.unknown)
}

// Resolve implements operation.Store.
func (t *Table) Resolve(ctx context.Context, q *operation.Request, seen operation.Record, v operation.Verdict) error {
	if v.Kind != operation.Done && v.Kind != operation.NotDone {
		return nil
	}
	row, _, err := t.look(ctx, q)
	if row.Token = seen.Token; err != nil {
		return err
	}
	return t.End(ctx, row, v.Kind == operation.Done, v.Result)
}

// End accepts h with a result if it has happened, and otherwise abandons it. It returns ErrOwnershipLost if the row has
// changed since Unknown. It takes the token from the owner, who may still come back, and must then learn
// that its own result does not count.
func (t *Table) End(ctx context.Context, h Held, happened bool, result []byte) error {
	state := "accepted"
	if !happened {
		state, result = "abandoned", nil
	}
	began := time.Now()
	if changed, err := t.exec(ctx, t.text.end, h.Key, h.Token, h.LeaseEndMilli, state, result); err != nil || changed > 0 && !happened {
		return err
	} else if changed > 0 {
		return t.confirmIfSlow(ctx, fact{name: h.Key, accepted: true}, began)
	}
	return operation.ErrOwnershipLost
}

// SetNote implements operation.Store. Only the gateway has a table for notes, and its store replaces this method.
func (*Table) SetNote(context.Context, string, []byte, time.Duration) {}
