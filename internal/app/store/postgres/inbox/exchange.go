package pginbox

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/hapaxkv/hapax/internal/app/inbox"
)

// turn is one call of Exchange.
type turn struct {
	*change
	inbox.Turn
	work    inbox.Work
	holds   bool // this worker has events after the turn, so it needs a lease
	limited bool // rate allows no more events
	picked  []inbox.Queued

	skipsLocked bool // it reads only those events of the queues that it can lock
}

// Exchange implements inbox.Store.
func (s *Store) Exchange(ctx context.Context, route string, t inbox.Turn) (inbox.Work, error) {
	work, _, err := s.ExchangeFirst(ctx, route, t)
	return work, err
}

// ExchangeFirst also returns the limits that this store leaves for another one.
func (s *Store) ExchangeFirst(ctx context.Context, route string, asked inbox.Turn) (work inbox.Work, left inbox.Limits, err error) {
	err = s.withConn(ctx, func(conn connection) error {
		t := &turn{change: newChange(conn, route), Turn: asked, skipsLocked: s.hasLockedRows(route)}
		err := t.run(ctx)
		if err == nil && len(t.work.Deliveries) < len(t.picked) {
			s.lockSeen.Store(route, time.Now())
			t.work.Next = time.Millisecond
		}
		work, left = t.work, t.left()
		return err
	})
	s.endSilentSessions(ctx, route, err)
	if err != nil {
		return inbox.Work{}, left, err
	}
	return work, left, nil
}

func (t *turn) run(ctx context.Context) error {
	t.tryLock(column(t.Reports, func(r inbox.Report) string { return r.ID }))
	held := selectRows(t.Batch, `SELECT `+columns+` FROM hapax_inbox_events WHERE route = $1 AND worker <> ''`, []byte(t.route))
	if err := t.send(ctx); err != nil {
		return err
	}
	t.work.Cursor, t.work.Paused = t.Cursor, t.paused
	if t.workers[t.Worker].Turn > t.Number {
		t.Running = 0
		t.finish()
		return t.send(ctx)
	}
	if err := t.giveBack(ctx, *held); err != nil {
		return err
	}
	if !t.paused {
		if err := t.pick(ctx); err != nil {
			return err
		}
	}
	t.renewLease()
	if t.picked == nil {
		t.finish()
		return t.send(ctx)
	}
	ids := column(t.picked, func(e inbox.Queued) string { return e.ID })
	taken := selectRows(t.Batch, `UPDATE hapax_inbox_events SET due = 0, worker = $3, turn = $4 WHERE route IS NOT DISTINCT FROM $1 AND id = ANY (ARRAY(
		SELECT id FROM hapax_inbox_events WHERE route IS NOT DISTINCT FROM $1 AND id = ANY ($2::bytea[])`+skipLocked+`)) RETURNING `+columns,
		[]byte(t.route), asBytes(ids), t.Worker, t.Number)
	t.finish()
	requests := selectRequests(t.Batch, t.route, ids) // after the commit, so that no other gateway waits while large events travel
	if err := t.send(ctx); err != nil {
		return err
	}
	for _, e := range t.picked {
		if i := slices.IndexFunc(*taken, func(r *row) bool { return string(r.id) == e.ID }); i >= 0 {
			t.work.Deliveries = append(t.work.Deliveries, t.delivery(e, (*taken)[i], requests[e.ID]))
			t.work.Running = append(t.work.Running, inbox.Run{ID: e.ID, Turn: t.Number, Queue: e.Queue})
		}
	}
	return nil
}

func (t *turn) delivery(e inbox.Queued, r *row, request []byte) inbox.Delivery {
	d := inbox.Delivery{ID: e.ID, Turn: t.Number, Queue: e.Queue, Received: time.UnixMicro(r.received)}
	if e.Queue.IsRetry() && t.nowMicro+e.DueIn.Microseconds() != r.received {
		d.Late = -e.DueIn
	}
	d.Progress, d.Err = inbox.DecodeProgress(r.progress)
	if d.Err == nil {
		d.Event, d.Err = decodeRequest(request)
	}
	return d
}

// giveBack stores the reports, and takes back the events that no living worker holds.
func (t *turn) giveBack(ctx context.Context, held []*row) error {
	var abandoned []*row
	for _, r := range held {
		id, mine := string(r.id), r.worker == t.Worker
		i := slices.IndexFunc(t.Reports, func(report inbox.Report) bool { return report.ID == id && report.Turn == r.turn })
		switch {
		case mine && i >= 0 && t.writable[id]:
			t.report(r, t.Reports[i])
		case mine && i >= 0:
			t.holds, t.work.Deferred = true, append(t.work.Deferred, t.Reports[i])
		case mine && slices.Contains(t.Holding, id), !mine && t.runs(r):
			t.holds = t.holds || mine
			t.work.Running = append(t.work.Running, inbox.Run{ID: id, Turn: r.turn, Queue: r.queue})
		default:
			abandoned = append(abandoned, r)
		}
	}
	err := t.requeue(ctx, abandoned)
	t.flush()
	return err
}

// requeue puts events back into their queues. It leaves those with a locked row to a later turn.
func (t *turn) requeue(ctx context.Context, abandoned []*row) error {
	if abandoned == nil {
		return nil
	}
	t.tryLock(column(abandoned, func(r *row) string { return string(r.id) }))
	if err := t.send(ctx); err != nil {
		return err
	}
	for _, r := range abandoned {
		if !t.writable[string(r.id)] {
			continue
		}
		if r.worker != t.Worker { // otherwise this worker has only lost a reply, and has sent nothing
			r.progress = inbox.AfterCutOff(r.progress, r.worker, r.turn)
		}
		t.set(r, inbox.Waiting, r.received)
	}
	return nil
}

func (t *turn) report(r *row, report inbox.Report) {
	erases, progress := t.Erases(report)
	r.progress = progress.Encode()
	if erases {
		t.erased = append(t.erased, r.id)
	}
	switch {
	case report.State != inbox.Waiting:
		t.set(r, report.State, 0)
	case report.Delay > 0:
		r.queue = report.Queue
		t.set(r, inbox.Waiting, t.nowMicro+report.Delay.Microseconds())
	default:
		t.set(r, inbox.Waiting, r.received)
	}
	t.down = t.Down
}

// pick chooses events from the queues.
func (t *turn) pick(ctx context.Context) error {
	most, fromMicro := t.Allowance(t.nowMicro, t.nextMicro)
	if free := min(most, t.Running-len(t.work.Running)); free > 0 {
		fresh, retries := t.selectWindow("new", "o", t.Cursor.New, free), t.selectWindow("retry", "s", t.Cursor.Retry, free)
		if err := t.send(ctx); err != nil {
			return err
		}
		choice := t.Pick(t.work.Running, *fresh, *retries, most)
		t.picked, t.work.Cursor, t.work.Next = choice.Taken, choice.Cursor, choice.Next
		t.work.RetryQueues = column(*retries, func(f inbox.Front) inbox.Queue { return f.Queue })
	}
	t.holds = t.holds || t.picked != nil
	allowedMicro := fromMicro + int64(len(t.picked))*t.Interval.Microseconds()
	if t.picked != nil && t.Interval > 0 {
		t.nextMicro = allowedMicro
	}
	t.limited = allowedMicro > t.nowMicro
	if t.limited {
		t.work.Next = time.Duration(allowedMicro-t.nowMicro) * time.Microsecond
	}
	return nil
}

// windowSQL finds the queues with names from $2 to $3, first those after $4. It jumps from name to name in the index,
// so the length of a queue costs nothing. The more queues there are, the fewer events it reads of each.
// With min(queue) and old statistics, the planner can choose to read all events.
const windowSQL = `
WITH RECURSIVE later (queue) AS (
	SELECT (SELECT queue FROM hapax_inbox_events WHERE route = $1 AND due > 0 AND queue > $4::text AND queue >= $2::text AND queue < $3::text ORDER BY queue LIMIT 1)
	UNION ALL
	SELECT (SELECT queue FROM hapax_inbox_events WHERE route = $1 AND due > 0 AND queue > l.queue AND queue < $3 ORDER BY queue LIMIT 1) FROM later l WHERE l.queue IS NOT NULL
), earlier (queue) AS (
	SELECT (SELECT queue FROM hapax_inbox_events WHERE route = $1 AND due > 0 AND queue >= $2 AND queue <= $4 ORDER BY queue LIMIT 1)
	UNION ALL
	SELECT (SELECT queue FROM hapax_inbox_events WHERE route = $1 AND due > 0 AND queue > l.queue AND queue <= $4 ORDER BY queue LIMIT 1) FROM earlier l WHERE l.queue IS NOT NULL
), names (queues) AS MATERIALIZED (
	SELECT ARRAY(SELECT queue FROM (SELECT queue FROM later UNION ALL SELECT queue FROM earlier) q WHERE queue IS NOT NULL LIMIT $5)
)
SELECT q.name, e.id, coalesce(e.due, 0) FROM names CROSS JOIN unnest(queues) WITH ORDINALITY q (name, n) LEFT JOIN LATERAL (
	SELECT id, due FROM hapax_inbox_events WHERE route = $1 AND queue = q.name AND due > 0 ORDER BY due LIMIT least($6::int, 1 + 2 * $6::int / cardinality(queues) + 200 / cardinality(queues))%s) e ON true
ORDER BY n, due`

// selectWindow queues the query for a window of queues, with up to most events of each.
func (t *turn) selectWindow(from, below string, after inbox.Queue, most int) *[]inbox.Front {
	window := new([]inbox.Front)
	locking := ""
	if t.skipsLocked {
		locking = skipLocked
	}
	t.Queue(fmt.Sprintf(windowSQL, locking), []byte(t.route), from, below, string(after), inbox.WindowQueues, most).Query(func(rows pgx.Rows) error {
		var name inbox.Queue
		var id []byte
		var dueMicro int64
		_, err := pgx.ForEachRow(rows, []any{&name, &id, &dueMicro}, func() error {
			if len(*window) == 0 || (*window)[len(*window)-1].Queue != name {
				*window = append(*window, inbox.Front{Queue: name})
			}
			if id == nil { // all its events are locked. The queue stays in the window, so that the cursor moves past it
				return nil
			}
			f := &(*window)[len(*window)-1]
			f.Events = append(f.Events, inbox.Queued{ID: string(id), Queue: name, DueIn: time.Duration(dueMicro-t.nowMicro) * time.Microsecond})
			return nil
		})
		return err
	})
	return window
}

func (t *turn) renewLease() {
	maps.DeleteFunc(t.workers, func(name string, w worker) bool { return name == t.Worker || w.LeaseEndMicro <= t.nowMicro })
	if t.holds {
		t.workers[t.Worker] = worker{t.Number, t.nowMicro + t.Lease.Microseconds()}
	}
}

func (t *turn) left() inbox.Limits {
	l := t.Limits
	for _, run := range t.work.Running {
		l.Running = max(0, l.Running-1)
		if run.Queue.IsRetry() {
			l.Retries = max(0, l.Retries-1)
		}
	}
	if t.paused || t.limited || t.Down && t.picked != nil {
		l.Running = 0
	}
	return l
}

// OpenLines returns those of the orders that have a waiting event.
func (s *Store) OpenLines(ctx context.Context, route string, orders []string) (open []string, err error) {
	if len(orders) == 0 {
		return nil, nil
	}
	b := begin()
	b.Queue(`SELECT encode(l, 'escape') FROM unnest($2::bytea[]) l, LATERAL (SELECT FROM hapax_inbox_events WHERE route = $1 AND line = l AND place > 0 LIMIT 1) e`,
		[]byte(route), asBytes(orders)).Query(func(rows pgx.Rows) (err error) {
		open, err = pgx.CollectRows(rows, pgx.RowTo[string])
		return err
	})
	err = s.commit(ctx, b)
	return open, err
}
