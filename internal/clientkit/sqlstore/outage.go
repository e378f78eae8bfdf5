package sqlstore

import (
	"context"
	"errors"
	"net"
	"strings"
	"time"

	"github.com/hapaxkv/hapax/internal/clientkit/leader"
	"github.com/hapaxkv/hapax/internal/clientkit/operation"
	"github.com/hapaxkv/hapax/internal/sqltable"
)

// While the database is away, no owner can renew its lease. So when it is back, the owners get
// their turn first: a claim extends a lease that has ended instead of taking over. It learns of an
// outage from the database, or from the statements of this process, which also show a broken network.
//
// The signs of an outage can mislead, for example in a program that always connects anew. So a
// lease is extended only once, by at most its length, and a dead owner's key is always taken over in the end.

// graceGiven is in the column result of a claimed row whose lease was extended in this way.
var graceGiven = []byte("grace")

// Away reports whether the error of a new connection shows that no database serves at its address.
// One that has too many connections is not away.
func Away(err error) bool {
	if state := sqltable.State(err); state != "" {
		return state == sqltable.CannotConnectNow
	}
	return leader.DialFailed(err) || errors.As(err, new(*net.DNSError))
}

// Observe notes the result of a call that began at the given time.
func (t *Table) Observe(q *operation.Request, began time.Time, err error) {
	now := time.Now()
	if now.Sub(began) <= operation.MaxGrace { // a call that waits for a row's lock is no outage
		began = now
	}
	// A caller that gives up, and a conflict between transactions, are no outage.
	if !errors.Is(err, context.Canceled) && !isLocked(err) && !strings.HasPrefix(sqltable.State(err), sqltable.ClassRollback) {
		t.outages.Note(began, now, err == nil || operation.KindOf(err) == operation.Stale, q.Lease)
	}
}

// extendAfterOutage extends the ended lease with this fence, if owners still have their turn.
// The claim began at the given time, and has just got an answer.
func (t *Table) extendAfterOutage(ctx context.Context, q *operation.Request, name string, fence int64, began time.Time) error {
	t.Observe(q, began, nil)
	grace := min(t.outages.Grace(time.Now()), q.Lease)
	if t.wasLocked {
		grace = min(q.Lease, operation.MaxGrace)
	}
	if query := sqltable.Grammars[t.dialect].UpMilli; query != "" {
		var upMilli int64
		if err := t.on.QueryRowContext(ctx, query).Scan(&upMilli); err != nil {
			upMilli = 0 // the view may be forbidden; waiting once is safer than taking over
		}
		grace = max(grace, min(q.Lease, operation.MaxGrace)-time.Duration(max(upMilli, 0))*time.Millisecond)
	}
	if grace <= 0 {
		return nil
	}
	_, err := t.exec(ctx, t.text.extend, name, fence, milli(grace), graceGiven)
	return err
}
