package pginbox

import (
	"context"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/hapaxkv/hapax/internal/app/inbox"
)

const routesSQL = `
SELECT route, waiting, delivered, dead, dropped, paused, down AND waiting > 0, now - attended > $1::bigint,
	(SELECT count(*) FROM hapax_inbox_events WHERE route = r.route AND worker <> ''),
	(SELECT coalesce(min(turn), 0) FROM hapax_inbox_events WHERE route = r.route AND worker <> '' AND turn > 1e15), now, next,
	coalesce((SELECT greatest(1, now - received) FROM hapax_inbox_events WHERE state = 'waiting' AND route = r.route ORDER BY received LIMIT 1), 0)
FROM hapax_inbox_routes r, (SELECT ` + nowMicro + ` AS now) clock, LATERAL (
	SELECT coalesce(sum(events) FILTER (WHERE name = 'waiting'), 0)::bigint AS waiting, coalesce(sum(events) FILTER (WHERE name = 'delivered'), 0)::bigint AS delivered,
		coalesce(sum(events) FILTER (WHERE name = 'dead'), 0)::bigint AS dead, coalesce(sum(events) FILTER (WHERE name = 'dropped'), 0)::bigint AS dropped
	FROM hapax_inbox_counts WHERE route = r.route) counts
WHERE attended > 0 OR waiting + delivered + dead > 0 ORDER BY route`

// Routes implements inbox.Store.
func (s *Store) Routes(ctx context.Context) (all []inbox.Status, err error) {
	b := begin()
	b.Queue(routesSQL, inbox.UnattendedAfter.Microseconds()).Query(func(rows pgx.Rows) (err error) {
		all, err = pgx.AppendRows([]inbox.Status(nil), rows, func(r pgx.CollectableRow) (s inbox.Status, err error) {
			var route []byte
			var firstTurn, nowMicro, allowedMicro, ageMicro int64
			err = r.Scan(&route, &s.Waiting, &s.Delivered, &s.Dead, &s.Dropped, &s.Paused, &s.Down, &s.Unattended, &s.Running, &firstTurn, &nowMicro, &allowedMicro, &ageMicro)
			s.LongestRun, s.Throttled = inbox.RunningFor(firstTurn, nowMicro), allowedMicro > nowMicro && s.Waiting > s.Running
			s.Route, s.OldestAge = string(route), time.Duration(ageMicro)*time.Microsecond
			return s, err
		})
		return err
	})
	err = s.commit(ctx, b)
	return all, err
}

// SetPaused implements inbox.Store.
func (s *Store) SetPaused(ctx context.Context, route string, paused bool) error {
	b, known := begin(), false
	lock(b, route, 0)
	b.Queue(`UPDATE hapax_inbox_routes SET paused = $2 WHERE route = $1 RETURNING true`, []byte(route), paused).Query(func(rows pgx.Rows) error {
		known = rows.Next()
		return nil
	})
	if err := s.commit(ctx, b); err != nil || known {
		return err
	}
	return inbox.ErrNoRoute
}

// Get implements inbox.Store.
func (s *Store) Get(ctx context.Context, route, id string) (inbox.Entry, *inbox.Event, error) {
	b := begin()
	found := selectEntries(b, `SELECT `+columns+` FROM hapax_inbox_events WHERE route IS NOT DISTINCT FROM $1 AND id = $2`, "", []byte(route), []byte(id))
	requests := selectRequests(b, route, []string{id})
	if err := s.commit(ctx, b); err != nil {
		return inbox.Entry{}, nil, err
	} else if len(*found) == 0 {
		return inbox.Entry{}, nil, inbox.ErrNotFound
	}
	(*found)[0].url, _ = inbox.URLIn(requests[id])
	entry := (*found)[0].entry()
	entry.Erased = requests[id] == nil
	if entry.Erased {
		return entry, nil, nil
	}
	event, err := inbox.DecodeEvent(requests[id])
	return entry, event, err
}

// listStep is how many events of each state one call of List reads.
const listStep = 1000

// List implements inbox.Store. The cursor is the time of arrival and the id of the last event.
func (s *Store) List(ctx context.Context, route string, f inbox.Filter, cursor string, limit int) (page []inbox.Entry, next string, err error) {
	// The list is between two pairs of a time and an id. No id is empty, so a time without one comes before its events.
	type bound struct {
		micro int64
		id    string
	}
	low, high, direction := bound{}, bound{micro: math.MaxInt64}, "ASC"
	if !f.Since.IsZero() {
		low.micro = f.Since.UnixMicro()
	}
	if !f.Before.IsZero() {
		high.micro = f.Before.UnixMicro()
	}
	from := &low
	if f.NewestFirst {
		from, direction = &high, "DESC"
	}
	if cursor != "" {
		micro, id, _ := strings.Cut(cursor, "-")
		from.id = id
		from.micro, err = strconv.ParseInt(micro, 10, 64)
	}
	if err != nil || limit < 1 {
		return nil, "", inbox.ErrBadPage
	}
	states := slices.DeleteFunc(column(inbox.States, func(s inbox.State) string { return string(s) }), func(s string) bool { return f.State != "" && s != string(f.State) })
	source := "hapax_inbox_events"
	if f.State == inbox.Running { // OFFSET makes the planner use their index, and not go through the whole backlog
		states, source = []string{string(inbox.Waiting)}, `(SELECT * FROM hapax_inbox_events WHERE route = $1 AND worker <> '' OFFSET 0) running`
	}
	b, step, order := begin(), f.Step(limit, listStep), fmt.Sprintf("ORDER BY received %[1]s, id %[1]s", direction)
	read := selectEntries(b, fmt.Sprintf(`
SELECT e.* FROM unnest($2::text[]) s, LATERAL (
	SELECT `+columns+` FROM %[2]s WHERE state = s AND route = $1 AND (received, id) > ($3::bigint, $4::bytea) AND (received, id) < ($5::bigint, $6::bytea)
	%[1]s LIMIT $7) e
%[1]s LIMIT $7`, order, source), order, []byte(route), states, low.micro, []byte(low.id), high.micro, []byte(high.id), step)
	if err := s.commit(ctx, b); err != nil {
		return nil, "", err
	} else if err := s.addURLs(ctx, route, *read); err != nil {
		return nil, "", err
	}
	page, last := f.Page(column(*read, (*row).entry), step, limit)
	if last != nil {
		next = fmt.Sprint(last.Received.UnixMicro(), "-", last.ID)
	}
	return page, next, nil
}

// addURLs reads the whole request of an event only if its start is too short.
func (s *Store) addURLs(ctx context.Context, route string, rows []*row) error {
	for _, r := range rows {
		var ok bool
		r.url, ok = inbox.URLIn(r.start)
		if !ok && !r.erased {
			b := begin()
			requests := selectRequests(b, route, []string{string(r.id)})
			if err := s.commit(ctx, b); err != nil {
				return err
			}
			r.url, _ = inbox.URLIn(requests[string(r.id)])
		}
	}
	return nil
}

// Apply implements inbox.Store.
func (s *Store) Apply(ctx context.Context, route string, a inbox.Action, seen inbox.State, ids ...string) []error {
	var errs []error
	err := s.withConn(ctx, func(conn connection) error {
		errs = slices.Repeat([]error{inbox.ErrNotFound}, len(ids))
		c := newChange(conn, route)
		c.tryLock(ids)
		found := selectIDs(c.Batch, route, ids)
		if err := c.send(ctx); err != nil {
			return err
		}
		for i, id := range ids {
			if at := slices.IndexFunc(*found, func(r *row) bool { return string(r.id) == id && r.state != "" }); at >= 0 {
				errs[i] = c.apply(a, seen, (*found)[at], c.nowMicro+int64(i)) // retries keep the order of ids
			}
		}
		c.finish()
		return c.send(ctx)
	})
	if err != nil {
		return slices.Repeat([]error{err}, len(ids))
	}
	return errs
}

func (c *change) apply(a inbox.Action, seen inbox.State, r *row, nowMicro int64) error {
	progress, err := r.entry().ProgressAfter(a, seen, time.UnixMicro(nowMicro))
	if err != nil {
		return err
	} else if c.runs(r) && !a.Interrupts(seen) {
		return inbox.ErrRunning
	} else if !c.writable[string(r.id)] {
		return errLocked
	}
	r.progress = progress.Encode()
	switch {
	case a == inbox.Drop:
		if r.state != inbox.Delivered {
			c.countsToChange[dropped]++
		}
		c.set(r, "", 0)
	case a == inbox.Erase:
		c.erased = append(c.erased, r.id)
		c.set(r, r.state, 0)
	case r.state == inbox.Waiting && r.worker == "": // it keeps its place in its line
		r.queue = inbox.Requested
		if r.due > 0 {
			r.due = nowMicro
		}
		c.set(r, r.state, r.due)
	default:
		r.queue = inbox.Requested
		c.set(r, inbox.Waiting, nowMicro)
	}
	return nil
}
