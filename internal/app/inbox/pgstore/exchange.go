package pgstore

import (
	"context"
	"maps"
	"slices"
	"time"

	"github.com/hapaxkv/hapax/internal/app/inbox"
)

// turn is one call of Exchange.
type turn struct {
	*change
	inbox.Turn
	running, retries int   // events that all workers hold
	holds            bool  // this worker
	allowedMicro     int64 // when rate allows the next event
	taken            []*row
}

// Exchange implements inbox.Store.
func (s *Store) Exchange(ctx context.Context, route string, t inbox.Turn) (inbox.Work, error) {
	work, _, err := s.exchange(ctx, route, t)
	return work, err
}

// exchange also returns the limits that this store leaves for another one.
func (s *Store) exchange(ctx context.Context, route string, asked inbox.Turn) (work inbox.Work, left inbox.Limits, err error) {
	err = s.withConn(ctx, func(conn connection) (err error) {
		t := &turn{change: newChange(conn, route), Turn: asked}
		work, err = t.run(ctx)
		left = t.left()
		return err
	})
	return work, left, err
}

func (t *turn) run(ctx context.Context) (work inbox.Work, err error) {
	held := selectRows(t.Batch, `SELECT `+columns+` FROM hapax_inbox_events WHERE route = $1 AND worker <> ''`, []byte(t.route))
	if err := t.send(ctx); err != nil {
		return work, err
	}
	if t.workers[t.Worker].Turn > t.Number {
		t.Running = 0
		t.finish()
		return work, t.send(ctx)
	}
	t.giveBack(*held)
	if !t.paused {
		if work.Next, err = t.take(ctx); err != nil {
			return work, err
		}
	}
	t.renewLease()
	t.finish()
	var requests map[string][]byte
	if t.taken != nil { // after the commit, so that no other gateway waits while large events travel
		requests = selectRequests(t.Batch, t.route, column(t.taken, func(r *row) string { return string(r.id) }))
	}
	if err := t.send(ctx); err != nil {
		return work, err
	}
	for _, r := range t.taken {
		d := inbox.Delivery{ID: string(r.id), Turn: t.Number, Retry: r.queue == retryQueue, Received: time.UnixMicro(r.received)}
		if d.Progress, d.Err = inbox.DecodeProgress(r.progress); d.Err == nil {
			d.Event, d.Err = decodeRequest(requests[d.ID])
		}
		work.Deliveries = append(work.Deliveries, d)
	}
	return work, nil
}

// giveBack stores the reports, and takes back the events that no living worker holds.
func (t *turn) giveBack(held []*row) {
	for _, r := range held {
		mine := r.worker == t.Worker
		i := slices.IndexFunc(t.Reports, func(report inbox.Report) bool { return report.ID == string(r.id) && report.Turn == r.turn })
		switch {
		case mine && i >= 0:
			t.report(r, t.Reports[i])
		case mine && slices.Contains(t.Holding, string(r.id)), !mine && t.runs(r):
			t.count(r)
		default:
			t.set(r, inbox.Waiting, r.received)
		}
	}
	t.flush()
}

func (t *turn) report(r *row, report inbox.Report) {
	erases, progress := t.Erases(report)
	if r.progress = progress.Encode(); erases {
		t.erased = append(t.erased, r.id)
	}
	switch {
	case report.State != inbox.Waiting:
		t.set(r, report.State, 0)
	case report.Delay > 0:
		r.queue = retryQueue
		t.set(r, inbox.Waiting, t.nowMicro+report.Delay.Microseconds())
	default:
		t.set(r, inbox.Waiting, r.received)
	}
	t.down = report.State != inbox.Delivered && (t.down || t.Down)
}

func (t *turn) count(r *row) {
	if t.running++; r.queue == retryQueue {
		t.retries++
	}
	t.holds = t.holds || r.worker == t.Worker
}

// take takes events from the queues, and returns Work.Next.
func (t *turn) take(ctx context.Context) (next time.Duration, err error) {
	const queued = `SELECT ` + columns + ` FROM hapax_inbox_events WHERE route = $1 AND queue = $2 AND due > 0 ORDER BY due `
	free, direction := max(0, t.Running-t.running), map[bool]string{true: "DESC"}[t.Newest]
	fresh := selectRows(t.Batch, queued+direction+` LIMIT $3`, []byte(t.route), newQueue, free)
	retries := selectRows(t.Batch, queued+` LIMIT $3`, []byte(t.route), retryQueue, free+1) // one more tells when the next is due
	if err := t.send(ctx); err != nil {
		return 0, err
	}
	// A turn that comes up to 10 ms late catches up, because a timer is not exact.
	intervalMicro := t.Interval.Microseconds()
	t.allowedMicro = max(t.nextMicro, t.nowMicro-min(intervalMicro*100, 10_000))
	if intervalMicro == 0 || t.allowedMicro > t.nowMicro+intervalMicro { // the rate has changed
		t.allowedMicro = t.nowMicro
	}
	t.takeFrom(retries, min(t.RetriesFirst, t.Retries-t.retries))
	t.takeFrom(fresh, free)
	t.takeFrom(retries, t.Retries-t.retries)
	if t.taken != nil && intervalMicro > 0 {
		t.nextMicro = t.allowedMicro
	}
	dueMicro := t.allowedMicro
	if dueMicro <= t.nowMicro && len(*retries) > 0 {
		dueMicro = (*retries)[0].due
	}
	return time.Duration(max(0, dueMicro-t.nowMicro)) * time.Microsecond, nil
}

func (t *turn) takeFrom(queue *[]*row, most int) {
	for ; most > 0 && len(*queue) > 0 && t.running < t.Running && t.allowedMicro <= t.nowMicro; most-- {
		r := (*queue)[0]
		if r.queue == retryQueue && r.due > t.nowMicro {
			return
		}
		r.due, r.worker, r.turn = 0, t.Worker, t.Number
		*queue, t.taken, t.updated = (*queue)[1:], append(t.taken, r), append(t.updated, r)
		t.allowedMicro += t.Interval.Microseconds()
		t.count(r)
	}
}

func (t *turn) renewLease() {
	maps.DeleteFunc(t.workers, func(name string, w worker) bool { return name == t.Worker || w.LeaseEndMicro <= t.nowMicro })
	if t.holds {
		t.workers[t.Worker] = worker{t.Number, t.nowMicro + t.Lease.Microseconds()}
	}
}

func (t *turn) left() inbox.Limits {
	l := t.Limits
	l.Running, l.Retries = max(0, l.Running-t.running), max(0, l.Retries-t.retries)
	if t.paused || t.allowedMicro > t.nowMicro {
		l.Running = 0
	}
	return l
}
