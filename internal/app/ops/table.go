package ops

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
	"github.com/hapaxkv/hapax/internal/base/glob"
	"github.com/hapaxkv/hapax/internal/clientkit/leader"
	"github.com/hapaxkv/hapax/internal/clientkit/operation"
	"github.com/hapaxkv/hapax/internal/clientkit/sqlstore"
	"github.com/hapaxkv/hapax/internal/clientkit/stored"
	"github.com/hapaxkv/hapax/internal/sqltable"
)

// table has the requests of gateways and of httpidem in PostgreSQL.
type table struct {
	rows   sqlstore.Requests
	verify func(context.Context) error
}

// OnTable returns the operations in a table of PostgreSQL. verify returns why the table must not be used.
func OnTable(rows sqlstore.Requests, verify func(context.Context) error) Store {
	return table{rows, verify}
}

func fromRow(r sqlstore.Row) Operation {
	o := Operation{
		Key: r.Key, Mode: Mode(r.Mode), Label: r.Label, Age: r.Age, Began: r.Began, TTL: r.TTL, Fence: r.Fence, Result: r.Result,
		owner: r.AttemptID, fingerprint: r.Fingerprint, row: &r,
	}
	switch {
	case r.Kind != operation.Running:
		o.State = map[operation.Kind]State{operation.Unknown: Unknown, operation.Done: Done, operation.Released: Released}[r.Kind]
	case o.Mode == Strict:
		o.State = Pending
	case r.LeaseLeft > 0:
		o.State, o.Lease = Running, r.LeaseLeft
	default:
		o.State = Lapsed
	}
	if o.Mode == Strict {
		o.Fence = 0
	}
	return o.withVersion(r.Expires().Sub(r.Began))
}

// tableTimeout bounds each step, because the driver would wait for a lost server for ever.
const tableTimeout = 10 * time.Second

func (t table) look(ctx context.Context, key string) (Operation, error) {
	ctx, cancel := context.WithTimeout(ctx, tableTimeout)
	defer cancel()
	if err := t.verify(ctx); err != nil {
		return Operation{}, err
	}
	row, err := t.rows.Get(ctx, key)
	if errors.Is(err, sql.ErrNoRows) {
		return Operation{}, fmt.Errorf("%w: no record has the key %s", ErrNotFound, QuoteKey(key))
	} else if err != nil {
		return Operation{}, err
	}
	o := fromRow(row)
	t.readNote(ctx, &o)
	return o, nil
}

// readNote ignores errors, because a note is only a hint. A database that only httpidem uses has no table for notes.
func (t table) readNote(ctx context.Context, o *Operation) {
	note, _ := t.rows.Notes().Get(ctx, operation.NoteKey(o.Key))
	o.noteReconciliation(string(note))
}

func (table) lacks(_ context.Context, _ string, err error) bool { return errors.Is(err, ErrNotFound) }

func (t table) scan(ctx context.Context, s *search) {
	s.begin(1)
	limited, cancel := context.WithTimeout(ctx, tableTimeout)
	defer cancel()
	if err := t.verify(limited); err != nil {
		s.fail(err)
		return
	}
	slotsDone := 0
	for page, err := range t.rows.Pages(ctx, !s.ended) {
		s.fail(err)
		var found []Operation
		before := slotsDone
		for _, row := range page {
			o := fromRow(row)
			if o.HTTP() { // ids are random, and the pages are in their order
				first, _ := strconv.ParseUint(o.Key[strings.LastIndexByte(o.Key, '{')+1:][:4], 16, 16)
				slotsDone = max(slotsDone, int(first)*leader.Slots>>16)
			}
			if o.Age < s.Older || s.Match != "" && !glob.Match([]byte(s.Match), []byte(o.Key)) || !s.wants(o) {
				continue
			}
			if o.State == Unknown {
				t.readNote(ctx, &o)
			}
			found = append(found, o)
		}
		s.add(found, slotsDone-before)
	}
}

func (t table) resolve(ctx context.Context, key, version string, d Decision) error {
	r := &resolution{Decision: d, key: key, version: version}
	return r.repeat(ctx, func() {}, func() error {
		o, err := t.look(ctx, key)
		if reached, err := r.examine(o, err); reached || err != nil {
			return err
		}
		err = t.write(ctx, o, d)
		if err == nil || errors.Is(err, sqlstore.ErrChanged) || !passing(err) {
			return err
		}
		r.sent = &o
		return fmt.Errorf("%w: %w", hapax.ErrUncertain, err)
	})
}

func (t table) write(ctx context.Context, o Operation, d Decision) error {
	ctx, cancel := context.WithTimeout(ctx, tableTimeout)
	defer cancel()
	if d.Reopen || o.Mode == Strict && !d.Happened {
		return t.rows.Forget(ctx, *o.row)
	}
	return t.rows.Settle(ctx, *o.row, d.Happened, d.Result)
}

const undefinedTable = "42P01"

// erase keeps a mark's result, because that result leads retries to the operation.
func (t table) erase(ctx context.Context, planned Operation) error {
	ctx, cancel := context.WithTimeout(ctx, tableTimeout)
	defer cancel()
	if err := t.rows.Notes().Delete(ctx, operation.NoteKey(planned.Key)); err != nil && sqltable.State(err) != undefinedTable {
		return err
	}
	for {
		o, err := t.look(ctx, planned.Key)
		switch {
		case errors.Is(err, ErrNotFound): // it has expired
			return nil
		case err != nil:
			return err
		case o.State.Open():
			return errEraseOpen
		case !bytes.Equal(o.Result, []byte(stored.MovedMark)):
			o.Result = nil
		}
		if err := t.rows.Erase(ctx, *o.row, o.Result); !errors.Is(err, sqlstore.ErrChanged) {
			return err
		}
	}
}

// passingState reports whether PostgreSQL's error code is that of a cancelled wait for the standby, a lost connection, a
// failover, a conflict between transactions, too many connections, or a stop.
func passingState(code string) bool {
	return slices.ContainsFunc([]string{"01000", "08", "25006", "40", "53300", "57P"}, func(start string) bool { return strings.HasPrefix(code, start) })
}

func (table) confirmErased(context.Context, []string) error { return nil }
