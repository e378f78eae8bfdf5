package postgres

import (
	"bytes"
	"context"
	"database/sql"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/hapaxkv/hapax"
	"github.com/hapaxkv/hapax/internal/app/ops"
	"github.com/hapaxkv/hapax/internal/base/glob"
	"github.com/hapaxkv/hapax/internal/clientkit/leader"
	"github.com/hapaxkv/hapax/internal/clientkit/operation"
	"github.com/hapaxkv/hapax/internal/clientkit/sqlstore"
	"github.com/hapaxkv/hapax/internal/clientkit/stored"
	"github.com/hapaxkv/hapax/internal/sqltable"
)

// operations implements ops.Store with the requests of gateways and of httpidem.
type operations struct {
	rows   sqlstore.Requests
	verify func(context.Context) error // returns why the table must not be used
}

func fromRow(r sqlstore.Row) ops.Operation {
	o := ops.Operation{
		Key: r.Key, Mode: ops.Mode(r.Mode), Label: r.Label, Age: r.Age, Began: r.Began, TTL: r.TTL, Fence: r.Fence, Result: r.Result, IsRow: true,
		HasResult: r.HasOwnResult,
	}
	switch {
	case r.Kind != operation.Running:
		o.State = map[operation.Kind]ops.State{operation.Unknown: ops.Unknown, operation.Done: ops.Done, operation.Released: ops.Released}[r.Kind]
	case o.Mode == ops.Strict:
		o.State = ops.Pending
	case r.LeaseLeft > 0:
		o.State, o.Lease = ops.Running, r.LeaseLeft
	default:
		o.State = ops.Lapsed
	}
	if o.Mode == ops.Strict {
		o.Fence = 0
	}
	return o.WithVersion(r.AttemptID, r.Fingerprint, r.Expires().Sub(r.Began))
}

// tableTimeout bounds each step, because the driver would wait for a lost server for ever.
const tableTimeout = 10 * time.Second

func (t operations) Look(ctx context.Context, key string) (ops.Operation, error) {
	o, _, err := t.read(ctx, key)
	return o, err
}

func (t operations) read(ctx context.Context, key string) (o ops.Operation, row sqlstore.Row, err error) {
	ctx, cancel := context.WithTimeout(ctx, tableTimeout)
	defer cancel()
	if err := t.verify(ctx); err != nil {
		return o, row, err
	}
	row, err = t.rows.Get(ctx, key)
	if errors.Is(err, sql.ErrNoRows) {
		return o, row, fmt.Errorf("%w: no record has the key %s", ops.ErrNotFound, ops.QuoteKey(key))
	} else if err != nil {
		return o, row, err
	}
	o = fromRow(row)
	t.readNotes(ctx, &o)
	return o, row, nil
}

// readNotes ignores errors, because a note is only a hint. A database that only httpidem uses has no table for notes.
func (t operations) readNotes(ctx context.Context, o *ops.Operation) {
	note, _ := t.rows.Notes().Get(ctx, operation.NoteKey(o.Key))
	o.NoteReconciliation(string(note))
	if o.State == ops.Unknown {
		note, _ = t.rows.Notes().Get(ctx, operation.FailureKey(o.Key))
		o.NoteFailure(string(note))
	}
}

func (operations) Lacks(_ context.Context, _ string, err error) bool {
	return errors.Is(err, ops.ErrNotFound)
}

func (t operations) Scan(ctx context.Context, s *ops.Search) {
	s.Begin(1)
	limited, cancel := context.WithTimeout(ctx, tableTimeout)
	defer cancel()
	if err := t.verify(limited); err != nil {
		s.Fail(err)
		return
	}
	var since time.Time
	if s.Sieve != nil {
		since = s.Sieve.Since
	}
	slotsDone := 0
	for page, err := range t.rows.Pages(ctx, !s.Ended, since) {
		s.Fail(err)
		var found []ops.Operation
		before := slotsDone
		for _, row := range page {
			o := fromRow(row)
			if o.HTTP() { // ids are random, and the pages are in their order
				first, _ := strconv.ParseUint(o.Key[strings.LastIndexByte(o.Key, '{')+1:][:4], 16, 16)
				slotsDone = max(slotsDone, int(first)*leader.Slots>>16)
			}
			if o.Age < s.Older || s.Match != "" && !glob.Match([]byte(s.Match), []byte(o.Key)) || !s.Wants(o) {
				continue
			}
			if o.State == ops.Unknown {
				t.readNotes(ctx, &o)
			}
			found = append(found, o)
		}
		s.Add(found, slotsDone-before)
	}
}

func (t operations) Resolve(ctx context.Context, r *ops.Resolution) error {
	return r.Retry(ctx, t, func() error {
		o, row, err := t.read(ctx, r.Key)
		if reached, err := r.Examine(o, err); reached || err != nil {
			return err
		}
		err = t.write(ctx, row, r.Decision)
		if err == nil || errors.Is(err, sqlstore.ErrChanged) || !t.IsTransient(err) {
			return err
		}
		r.ReplyLost(o)
		return fmt.Errorf("%w: %w", hapax.ErrUncertain, err)
	})
}

func (t operations) write(ctx context.Context, row sqlstore.Row, d ops.Decision) error {
	ctx, cancel := context.WithTimeout(ctx, tableTimeout)
	defer cancel()
	if d.Reopen || row.Mode == operation.Strict && !d.Happened {
		return t.rows.Forget(ctx, row)
	}
	return t.rows.Settle(ctx, row, d.Happened, d.Result)
}

// Erase keeps a mark's result, because that result leads retries to the operation.
func (t operations) Erase(ctx context.Context, planned ops.Operation) error {
	ctx, cancel := context.WithTimeout(ctx, tableTimeout)
	defer cancel()
	for _, key := range operation.NoteKeys(planned.Key) {
		err := t.rows.Notes().Delete(ctx, key)
		if err != nil && sqltable.State(err) != undefinedTable {
			return err
		}
	}
	for {
		o, row, err := t.read(ctx, planned.Key)
		switch {
		case errors.Is(err, ops.ErrNotFound): // it has expired
			return nil
		case err != nil:
			return err
		case o.State.Open():
			return ops.ErrEraseOpen
		case !bytes.Equal(o.Result, []byte(stored.MovedMark)):
			o.Result = nil
		}
		if err := t.rows.Erase(ctx, row, o.Result); !errors.Is(err, sqlstore.ErrChanged) {
			return err
		}
	}
}

// IsTransient is true for a cancelled wait for the standby, a lost connection, a
// failover, a conflict between transactions, too many connections, or a shutdown.
func (operations) IsTransient(err error) bool {
	code := sqltable.State(err)
	return code == "" || slices.ContainsFunc([]string{"01000", "08", "25006", "40", "53300", "57P"}, func(start string) bool { return strings.HasPrefix(code, start) })
}

func (operations) ConfirmErased(context.Context, []string) error { return nil }
