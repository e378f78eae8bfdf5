//go:build integration

package postgres

import (
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/hapaxkv/hapax/internal/app/inbox"
	"github.com/hapaxkv/hapax/internal/app/store/storetest"
	"github.com/hapaxkv/hapax/internal/testkit/testserver"
)

// The statistics do not know the route, so the planner expects none of its events, and each index with the route looks
// cheap. Since version 18, PostgreSQL can also use an index without a condition on its first column.
func TestARouteThatIsNewerThanTheStatistics(t *testing.T) {
	server := testserver.StartPostgres(t)
	for _, knownEvents := range []int{30, 5000} {
		name := fmt.Sprint("statistics_of_", knownEvents)
		t.Run(name, func(t *testing.T) {
			s := &scene{T: t, server: server, schema: name}
			s.owner = s.open("hapax")
			s.exec(`CREATE SCHEMA ` + name)
			newRoute(s, knownEvents)
		})
	}
}

// entriesRead returns how many rows and index entries of the table of events have been read. p has one connection.
func (s *scene) entriesRead(p *Store) int {
	_, err := p.db.Exec(`SELECT pg_stat_force_next_flush()`)
	require.NoError(s, err)
	return s.number(p, `SELECT seq_tup_read + (SELECT sum(idx_tup_read) FROM pg_stat_user_indexes WHERE relid = t.relid)::bigint
		FROM pg_stat_user_tables t WHERE relid = '`+s.schema+`.hapax_inbox_events'::regclass`)
}

func newRoute(s *scene, knownEvents int) {
	const newEvents = 3000
	const rounds = 8 // PostgreSQL keeps a plan from the sixth use on
	p := s.openAt(s.server.URL())
	b := storetest.Open(s.T, p.Inbox())
	const fill = `INSERT INTO hapax_inbox_events (id, route, state, received, line, place, queue, due)
		SELECT md5(n || '%[1]s')::bytea, '%[1]s', 'delivered', 1e15 + n, '', 0, 'new', 0 FROM generate_series(1, %[2]d) n`
	s.exec(`ALTER TABLE hapax_inbox_events SET (autovacuum_enabled = off)`)
	s.exec(fmt.Sprintf(fill, "/known", knownEvents))
	s.exec(`ANALYZE hapax_inbox_events`)
	s.exec(fmt.Sprintf(fill, b.Route, newEvents))

	w := b.Worker("w")
	w.EraseDelivered = true
	apply := func(a inbox.Action, seen inbox.State, ids ...string) {
		require.Equal(s, make([]error, len(ids)), b.Apply(s.Context(), b.Route, a, seen, ids...))
	}
	for _, step := range []struct {
		name string
		call func(id string)
	}{
		{"one event", func(id string) { deliver(b, w, "one"+id) }},
		{"many events", func(id string) {
			for i := range 20 {
				b.Put(fmt.Sprint(id, "-", i, ":", i))
			}
			taken := w.Take()
			for _, id := range taken {
				w.Report(id, inbox.Delivered, 0)
			}
			w.Take()
			apply(inbox.Drop, inbox.Delivered, taken...)
		}},
		{"a line", func(id string) {
			b.Put(id+":line", "next"+id+":line")
			w.Take()
			w.Report(id+":line", inbox.Dead, 0).Take()
			w.Report("next"+id+":line", inbox.Delivered, 0).Take()
		}},
		{"retry", func(id string) { apply(inbox.Retry, inbox.Dead, id+":line") }},
		{"show", func(id string) {
			b.Entry(id + ":line")
			b.Status()
			b.IDs(inbox.Filter{State: inbox.Waiting}, 100)
			b.IDs(inbox.Filter{State: inbox.Running}, 100)
		}},
		{"drop", func(id string) { apply(inbox.Drop, inbox.Waiting, id+":line") }},
		{"tidy", func(string) {
			_, err := b.Tidy(s.Context(), b.Route, time.Since(time.UnixMicro(1e14)))
			require.NoError(s, err)
		}},
	} {
		before := s.entriesRead(p)
		for i := range rounds {
			step.call(fmt.Sprint(i))
		}
		entries := (s.entriesRead(p) - before) / rounds
		s.Logf("%s: %d entries", step.name, entries)
		if entries > newEvents/3 {
			s.Errorf("%s: a call reads %d entries, and the route has %d events", step.name, entries, newEvents)
		}
	}
}
