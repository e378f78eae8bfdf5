package pginbox

import (
	"context"
	"encoding/json"
	"maps"
	"slices"

	"github.com/jackc/pgx/v5"

	"github.com/hapaxkv/hapax/internal/app/inbox"
)

// dropped is a name in the table of counts, like the states.
const dropped inbox.State = "dropped"

// worker exists while it holds events, so that a turn without work writes nothing.
type worker struct {
	Turn          int64 `json:"turn"`
	LeaseEndMicro int64 `json:"lease_end"`
}

// shared is what the turns of all gateways keep in the row of a route.
type shared struct {
	down      bool
	nextMicro int64 // when rate allows the next event
	workers   string
}

// change is a transaction that has the lock of a route. It collects its statements, and sends them in few round trips.
type change struct {
	*pgx.Batch
	conn  connection
	route string

	nowMicro int64
	paused   bool
	shared
	stored  shared
	workers map[string]worker

	writable       map[string]bool // the ids of the events whose rows this transaction has locked
	updated        []*row
	erased, gone   [][]byte // ids
	lines          [][]byte // that an event joins or leaves
	countsToChange map[inbox.State]int64
}

// newChange queues the lock and the query for the route's row. The caller adds its own queries, and calls send.
func newChange(conn connection, route string) *change {
	c := &change{Batch: begin(), conn: conn, route: route, writable: map[string]bool{}, countsToChange: map[inbox.State]int64{}}
	limitLockWaits(c.Batch, conn.silenceLimit/2) // after this timeout, the caller looks for a dead session that has the lock
	lock(c.Batch, route, 0)
	c.Queue(`SELECT `+nowMicro+`, paused IS TRUE, down IS TRUE, coalesce(next, 0), coalesce(workers, '{}') FROM (SELECT) one LEFT JOIN hapax_inbox_routes ON route = $1`, []byte(route)).
		QueryRow(func(r pgx.Row) error {
			if err := r.Scan(&c.nowMicro, &c.paused, &c.down, &c.nextMicro, &c.shared.workers); err != nil {
				return err
			}
			c.stored = c.shared
			return json.Unmarshal([]byte(c.shared.workers), &c.workers)
		})
	return c
}

// send runs the queued statements.
func (c *change) send(ctx context.Context) error {
	b := c.Batch
	c.Batch = &pgx.Batch{}
	return c.conn.send(ctx, b)
}

// runs reports whether a worker holds the event, and its lease has not ended.
func (c *change) runs(r *row) bool { return c.workers[r.worker].LeaseEndMicro > c.nowMicro }

// set notes the new state of an event, which no worker holds afterwards. The state "" deletes it.
func (c *change) set(r *row, state inbox.State, dueMicro int64) {
	if state != r.state {
		c.countsToChange[r.state]--
		c.countsToChange[state]++
		if len(r.line) > 0 {
			c.lines, dueMicro = append(c.lines, r.line), 0 // flush decides whether it is the first of its line
		}
	}
	r.state, r.due, r.worker, r.turn = state, dueMicro, "", 0
	if state == "" {
		c.gone = append(c.gone, r.id)
	} else {
		c.updated = append(c.updated, r)
	}
}

// flush queues the statements for the events that have changed. Only its first call may change lines, because of the order of locks.
func (c *change) flush() {
	route := []byte(c.route)
	if c.lines != nil { // otherwise Add could put an event behind one that is just leaving, and the line would stop
		lock(c.Batch, c.route, column(c.lines, lineLock)...)
	}
	if c.updated != nil {
		update(c.Batch, c.route, c.updated)
	}
	if c.erased != nil {
		c.Queue(`UPDATE hapax_inbox_events SET line = '', type = NULL, sender_id = NULL, body_bytes = NULL, request = NULL WHERE route IS NOT DISTINCT FROM $1 AND id = ANY ($2::bytea[])`, route, c.erased)
	}
	if c.gone != nil {
		c.Queue(`DELETE FROM hapax_inbox_events WHERE route IS NOT DISTINCT FROM $1 AND id = ANY ($2::bytea[])`, route, c.gone)
	}
	if c.lines != nil {
		advance(c.Batch, c.route, c.lines)
	}
	c.updated, c.erased, c.gone, c.lines = nil, nil, nil, nil
}

// finish queues all that is left, and the commit.
func (c *change) finish() {
	c.flush()
	delete(c.countsToChange, "")
	if len(c.countsToChange) > 0 {
		names := slices.Collect(maps.Keys(c.countsToChange))
		c.Queue(`INSERT INTO hapax_inbox_counts AS c SELECT $1::bytea, name, 0, events FROM unnest($2::text[], $3::bigint[]) u (name, events)
			ON CONFLICT (route, name, slot) DO UPDATE SET events = c.events + excluded.events`,
			[]byte(c.route), column(names, func(s inbox.State) string { return string(s) }), column(names, func(s inbox.State) int64 { return c.countsToChange[s] }))
	}
	workers, _ := json.Marshal(c.workers) // it has only numbers
	c.shared.workers = string(workers)
	if c.shared != c.stored {
		c.Queue(`INSERT INTO hapax_inbox_routes (route, down, next, workers) VALUES ($1, $2, $3, $4)
			ON CONFLICT (route) DO UPDATE SET down = $2, next = $3, workers = $4`, []byte(c.route), c.down, c.nextMicro, c.shared.workers)
	}
	c.Queue(commitSQL)
}
