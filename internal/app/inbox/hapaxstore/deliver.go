package hapaxstore

import (
	"cmp"
	"context"
	"strconv"
	"time"

	"github.com/hapaxkv/hapax"
	"github.com/hapaxkv/hapax/internal/app/inbox"
	"github.com/hapaxkv/hapax/internal/clientkit/leader"
)

// Add implements inbox.Store.
func (s *Store) Add(ctx context.Context, route string, e *inbox.Event) (inbox.State, error) {
	data := e.Encode()
	if err := s.reserve(ctx, route, len(data)+overheadBytes); err != nil {
		return "", err
	}
	known, err := s.run(ctx, addScript, route, append([]any{e.ID, e.Order, labelOf(e.Summary())}, split(data)...)...).Text()
	if err == nil && known == "" { // on a full disk, the log's reserve is left to operations
		s.spareDisk(ctx)
	}
	return inbox.State(known), err
}

// Exchange implements inbox.Store.
func (s *Store) Exchange(ctx context.Context, route string, t inbox.Turn) (w inbox.Work, err error) {
	if len(t.Reports) > 0 {
		_ = s.reserve(ctx, route, len(t.Reports)*overheadBytes) // only to make room for the next operations
	}
	args := []any{
		t.Worker, t.Number, t.Lease.Microseconds(), t.EraseDelivered,
		t.Running, t.Retries, t.RetriesFirst, t.Interval.Microseconds(), t.Newest, t.Down, len(t.Holding),
	}
	for _, id := range t.Holding {
		args = append(args, id)
	}
	for _, r := range t.Reports {
		_, progress := t.Erases(r)
		args = append(args, r.ID, r.Turn, string(r.State), r.Delay.Microseconds(), progress.Encode())
	}
	reply, err := s.run(ctx, exchangeScript, route, args...).Slice()
	if err != nil || len(reply) == 0 {
		return w, cmp.Or(err, hapax.ErrReply)
	}
	nextMicro, _ := reply[0].(int64)
	w.Next = time.Duration(nextMicro) * time.Microsecond
	taken, err := texts(reply[1:], 4)
	if err == nil && len(taken) > 0 {
		w.Deliveries, err = s.deliveries(ctx, route, t.Number, taken)
	}
	return w, err
}

// deliveries reads the events that a turn has taken. Each row has an id, a queue, the time of arrival and the progress.
func (s *Store) deliveries(ctx context.Context, route string, turn int64, taken [][]string) (all []inbox.Delivery, err error) {
	var received []string
	for _, row := range taken {
		received = append(received, row[2])
	}
	records, err := s.records(ctx, route, received, 0, true)
	if err != nil {
		return nil, err
	}
	for i, row := range taken {
		d := inbox.Delivery{ID: row[0], Turn: turn, Retry: row[1] == "retry", Received: timeOf(row[2])}
		if d.Progress, d.Err = inbox.DecodeProgress([]byte(row[3])); d.Err == nil {
			if d.Event, d.Err, err = s.event(ctx, route, d.ID, row[2], records[i]); err != nil {
				return nil, err
			}
		}
		all = append(all, d)
	}
	return all, nil
}

// timeOf returns the zero time for 0.
func timeOf(unixMicro string) time.Time {
	if n, _ := strconv.ParseInt(unixMicro, 10, 64); n > 0 {
		return time.UnixMicro(n)
	}
	return time.Time{}
}

// Tidy implements inbox.Store.
func (s *Store) Tidy(ctx context.Context, route string, retention time.Duration) (lost int, err error) {
	for _, state := range []inbox.State{inbox.Waiting, inbox.Dead} {
		for cursor, more := int64(0), true; more; more = cursor != 0 {
			step, err := s.run(ctx, keepScript, route, string(state), cursor).Int64Slice()
			if err != nil || len(step) != 2 {
				return lost, cmp.Or(err, hapax.ErrReply)
			}
			cursor, lost = step[0], lost+int(step[1])
		}
	}
	for forgotten := 1; forgotten > 0; {
		if forgotten, err = s.run(ctx, forgetScript, route, retention.Microseconds(), forgetStep).Int(); err != nil {
			return lost, err
		}
	}
	// If a gateway returns meanwhile, its next call of Attend names the route again.
	status, err := s.status(ctx, route)
	if err == nil && status.Unattended && status.Waiting+status.Delivered+status.Dead == 0 {
		err = leader.Follow(ctx, s.rdb, func() error { return s.rdb.SRem(ctx, routesKey, route).Err() })
	}
	return lost, err
}
