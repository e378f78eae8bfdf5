//go:build integration

package postgres

import (
	"bytes"
	"context"
	"database/sql"
	"database/sql/driver"
	"encoding/binary"
	"fmt"
	"math"
	"net"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/jackc/pgx/v5/pgproto3"
	"github.com/stretchr/testify/require"

	"github.com/hapaxkv/hapax/internal/app/inbox"
	"github.com/hapaxkv/hapax/internal/app/store/storetest"
	"github.com/hapaxkv/hapax/internal/clientkit/operation"
	"github.com/hapaxkv/hapax/internal/sqltable"
	"github.com/hapaxkv/hapax/internal/testkit/testserver"
)

func TestPreparedStatements(t *testing.T) {
	server := testserver.StartPostgres(t)
	for name, test := range map[string]func(*scene){
		"who_prepares": whoPrepares, "growing_tables": growingTables, "missed_pooler": missedPooler, "lost_statements": lostStatements,
		"each_statement_lost": eachStatementLost, "each_name_taken": eachNameTaken, "lost_after_commit": lostAfterCommit,
		"new_column_type": newColumnType, "many_statements": manyStatements, "inbox_suite": inboxSuite, "backlog": backlog,
		"pgpool": pgpool, "raw_pgpool": rawPgpool,
	} {
		t.Run(name, func(t *testing.T) {
			s := &scene{T: t, server: server, schema: name}
			s.owner = s.open("hapax")
			s.exec(`CREATE SCHEMA ` + name)
			test(s)
		})
	}
}

// openAt opens the scene's tables. Without other options, it has one connection.
func (s *scene) openAt(url string, options ...string) *Store {
	if options == nil {
		options = []string{"pool_max_conns=1"}
	}
	separator := map[bool]string{false: "?", true: "&"}[strings.Contains(url, "?")]
	return s.openURL(url + separator + "sslmode=disable&connect_timeout=60&table=" + s.schema + ".hapax_httpidem&" + strings.Join(options, "&"))
}

func (s *scene) number(p *Store, query string) (n int) {
	s.Helper()
	require.NoError(s, p.db.QueryRow(query).Scan(&n))
	return n
}

// cached are the statements that pgx keeps prepared.
const cached = ` FROM pg_prepared_statements WHERE name LIKE 'stmtcache%'`

const countNames = `SELECT count(*)` + cached

// pay makes a new request and its replay.
func (s *scene) pay(p *Store, name string) {
	s.Helper()
	s.end(s.begin(p, operation.Hold, name, operation.Run), operation.Finished, []byte(name))
	require.Equal(s, name, string(s.begin(p, operation.Hold, name, operation.Replay).Result))
}

// deliver accepts a webhook and its duplicate, and delivers it.
func deliver(b *storetest.Inbox, w *storetest.Worker, id string) {
	b.Helper()
	b.Put(id)
	known, err := b.Add(b.Context(), b.Route, storetest.Event(id))
	require.NoError(b, err)
	require.Equal(b, inbox.Waiting, known)
	require.Equal(b, []string{id}, w.Take())
	require.Empty(b, w.Report(id, inbox.Delivered, 0).Take())
}

func (s *scene) reportsTheEndOnce(p *Store, code string) {
	s.Helper()
	require.Regexp(s, "prepares no more statements.*"+code, fmt.Sprint(p.maintainOnce(s.Context())))
	require.NotContains(s, fmt.Sprint(p.maintainOnce(s.Context())), "prepares no more")
}

func whoPrepares(s *scene) {
	direct := s.server.URL()
	for way, p := range map[string]*Store{
		"direct":      s.openAt(direct),
		"no cache":    s.openAt(direct, "pool_max_conns=1", "statement_cache_capacity=0"),
		"by the URL":  s.openAt(direct, "pool_max_conns=1", "default_query_exec_mode=cache_describe"),
		"session":     s.openAt(s.server.StartBouncer(s, "pool_mode = session")),
		"transaction": s.openAt(s.server.StartBouncer(s)),
		"statement":   s.openAt(s.server.StartBouncer(s, "pool_mode = statement")),
	} {
		require.NoError(s, s.openAt(direct).create(s.Context())) // that takes a transaction, which statement mode refuses
		for i := range 3 {
			s.pay(p, fmt.Sprint(way, i))
		}
		if way != "statement" {
			b := storetest.Open(s.T, p.Inbox())
			deliver(b, b.Worker("w"), "a")
		}
		reused := s.number(p, countNames+` AND generic_plans + custom_plans >= 3`)
		prepares := way == "direct" || way == "no cache"
		require.Equal(s, prepares, reused > 0, way)
		require.Equal(s, prepares, s.number(p, countNames) > 0, way)
		require.Empty(s, p.pool.preparing.warnings(), way)
	}
}

func inboxSuite(s *scene) {
	p := s.openAt(s.server.URL(), "pool_max_conns=10")
	storetest.Run(s.T, p.Inbox())
	require.False(s, p.pool.preparing.ended.Load())
}

// blocksOfOneCall returns how many blocks of a table and its indexes a call uses on average. p has one connection.
func (s *scene) blocksOfOneCall(p *Store, table string, call func()) int {
	const rounds = 12 // PostgreSQL keeps a plan from the sixth use on
	blocks := func() int {
		_, err := p.db.Exec(`SELECT pg_stat_force_next_flush()`)
		require.NoError(s, err)
		return s.number(p, `SELECT heap_blks_read + heap_blks_hit + idx_blks_read + idx_blks_hit FROM pg_statio_user_tables
			WHERE relid = '`+s.schema+"."+table+`'::regclass`)
	}
	before := blocks()
	for range rounds {
		call()
	}
	return (blocks() - before) / rounds
}

// The plans are made while the tables are empty, and no ANALYZE replaces them.
func growingTables(s *scene) {
	p := s.openAt(s.server.URL())
	var passed atomic.Int64
	p.pool.now = func() time.Time { return time.Unix(0, passed.Load()) }
	b := storetest.Open(s.T, p.Inbox())
	w, calls := b.Worker("w"), 0
	work := map[string]func(){
		"hapax_httpidem":     func() { s.pay(p, fmt.Sprint(calls)) },
		"hapax_inbox_events": func() { deliver(b, w, fmt.Sprint(calls, ":line")) },
	}
	blocksOfOneCall := func(table string) int {
		return s.blocksOfOneCall(p, table, func() { calls++; work[table]() })
	}
	for table := range work {
		s.exec(`ALTER TABLE ` + table + ` SET (autovacuum_enabled = off); ANALYZE ` + table)
		s.exec(`VACUUM ` + table)
		s.Logf("%s, empty: %d blocks", table, blocksOfOneCall(table))
	}
	for _, rows := range [][2]int{{1, 3_000}, {3_001, 300_000}} {
		s.exec(fmt.Sprintf(`INSERT INTO hapax_httpidem SELECT 'old' || n, 'accepted', 't', 1, 1, 9e12 + n, '' FROM generate_series(%[1]d, %[2]d) n;
			INSERT INTO hapax_inbox_events (id, route, state, received, line, place, queue, due)
			SELECT ('old' || n)::bytea, '%[3]s', 'delivered', n, '', 0, 'new', 0 FROM generate_series(%[1]d, %[2]d) n`, rows[0], rows[1], b.Route))
		s.exec(`SELECT pg_stat_force_next_flush()`) // or these blocks would count for a call
		passed.Add(int64(planLifetime))
		for table, most := range map[string]int{"hapax_httpidem": 60, "hapax_inbox_events": 300} {
			blocks := blocksOfOneCall(table)
			s.Logf("%s, %d rows: %d blocks", table, rows[1], blocks)
			if blocks > most {
				s.Errorf("a call reads %d blocks of %s, with %d rows", blocks, table, rows[1])
			}
		}
	}
	require.Positive(s, s.number(p, countNames+` AND generic_plans > 0`))
}

// disguisedConn lets a pooler pass for PostgreSQL: the backend seems to have the process id that the pooler has announced.
type disguisedConn struct {
	net.Conn
	pid atomic.Uint32
}

func (c *disguisedConn) Read(p []byte) (int, error) {
	n, err := c.Conn.Read(p)
	if _, key, found := bytes.Cut(p[:n], []byte("K\x00\x00\x00\x0c")); found && len(key) >= 4 {
		c.pid.CompareAndSwap(0, binary.BigEndian.Uint32(key))
	}
	return n, err
}

func (c *disguisedConn) Write(p []byte) (int, error) {
	if p[0] != 'Q' || !bytes.Contains(p, []byte("pg_backend_pid")) {
		return c.Conn.Write(p)
	}
	query, err := (&pgproto3.Query{String: fmt.Sprint("SELECT ", c.pid.Load())}).Encode(nil)
	if err == nil {
		_, err = c.Conn.Write(query)
	}
	return len(p), err
}

func (s *scene) openDisguised(url string, options ...string) *Store {
	p := s.openAt(url, options...)
	p.pool.database.config.DialFunc = func(ctx context.Context, network, addr string) (net.Conn, error) {
		c, err := new(net.Dialer).DialContext(ctx, network, addr)
		return &disguisedConn{Conn: c}, err
	}
	return p
}

func missedPooler(s *scene) {
	require.NoError(s, s.openAt(s.server.URL()).create(s.Context()))

	// Another client takes the only backend so far, which has the statements.
	url := s.server.StartBouncer(s)
	p := s.openDisguised(url)
	b := storetest.Open(s.T, p.Inbox())
	w := b.Worker("w")
	deliver(b, w, "before")
	require.Positive(s, s.number(p, countNames))
	other, err := s.openAt(url).db.Begin()
	require.NoError(s, err)
	deliver(b, w, "after")
	require.NoError(s, other.Rollback())
	s.reportsTheEndOnce(p, "26000")

	for i, setting := range []string{"server_round_robin = 1", "server_reset_query_always = 1"} {
		p := s.openDisguised(s.server.StartBouncer(s, setting, "default_pool_size = 3"), "pool_max_conns=10")
		b := storetest.Open(s.T, p.Inbox())
		s.together(40, func(n int) error {
			op := new(operation.Runner).Begin(s.Context(), request(p, operation.Hold, fmt.Sprint(i, "-", n)))
			if op.Outcome != operation.Run {
				return fmt.Errorf("%s: %w", op.Outcome, op.Err)
			}
			if known, err := b.Add(s.Context(), b.Route, storetest.Event(fmt.Sprint(n))); err != nil || known != "" {
				return fmt.Errorf("%q: %w", known, err)
			}
			_, err := op.End(operation.Finished, []byte("paid"))
			return err
		})
		require.Len(s, b.IDs(inbox.Filter{}, 100), 40)
	}
}

// The backend loses its statements. The next call must succeed, whatever its kind.
func lostStatements(s *scene) {
	for kind, call := range map[string]func(p *Store, name string){
		"request": s.pay,
		"webhook": func(p *Store, name string) {
			b := storetest.Open(s.T, p.Inbox())
			deliver(b, b.Worker("w"), name)
		},
		"quota": func(p *Store, name string) {
			got, err := p.Limit(s.Context(), name, 10, 1000*time.Hour, 1)
			require.NoError(s, err)
			require.EqualValues(s, 9, got.Remaining)
		},
		"transaction": func(p *Store, name string) {
			tx, err := p.db.Begin()
			require.NoError(s, err)
			require.NoError(s, tx.QueryRow(`SELECT $1::text`, name).Scan(&name))
			require.NoError(s, tx.Commit())
			s.pay(p, name)
		},
	} {
		p := s.openAt(s.server.URL())
		call(p, kind+"1")
		_, err := p.db.Exec(`DEALLOCATE ALL`)
		require.NoError(s, err)
		call(p, kind+"2")
		s.reportsTheEndOnce(p, "26000")
		require.Zero(s, s.number(p, countNames), kind)
		p.pool.closeIdle()
		require.Zero(s, s.number(p, countNames), "a new connection")
	}
}

// texts returns the only column of a query.
func (s *scene) texts(p *Store, query string) []string {
	s.Helper()
	all, err := sqltable.All(s.Context(), p.db, func(text *string) []any { return []any{text} }, query)
	require.NoError(s, err)
	return all
}

// useEverything makes calls of each kind, and checks that each has taken effect once.
func (s *scene) useEverything(p *Store, name string) {
	s.Helper()
	s.pay(p, name)
	got, err := p.Limit(s.Context(), name, 10, 1000*time.Hour, 1)
	require.NoError(s, err)
	require.EqualValues(s, 9, got.Remaining)

	b := storetest.Open(s.T, p.Inbox())
	w := b.Worker("w")
	deliver(b, w, "a:line")
	b.Put("b")
	require.NoError(s, b.Apply(s.Context(), b.Route, inbox.Drop, inbox.Waiting, "b")[0])
	entry, _ := b.Entry("a:line")
	require.EqualValues(s, 1, entry.Progress.Failures, "each report adds one")
	all, err := b.Routes(s.Context())
	require.NoError(s, err)
	all = slices.DeleteFunc(all, func(r inbox.Status) bool { return r.Route != b.Route })
	require.Equal(s, []inbox.Status{{Route: b.Route, Delivered: 1, Dropped: 1}}, all)
}

// afterCommit finds the only statement that follows a commit in its round trip.
const afterCommit = `statement LIKE 'SELECT id, request FROM%'`

// harmEach runs the command once for each statement that useEverything prepares, with its name, and then makes the calls.
// With warm, the connection has prepared the statements before. A name depends only on the SQL.
func (s *scene) harmEach(command, condition, code string, warm bool) {
	first := s.openAt(s.server.URL())
	require.NoError(s, first.create(s.Context()))
	first.pool.closeIdle() // so that only the statements of the calls are left
	s.useEverything(first, "first")
	// The search for silent sessions runs only now and then.
	names := s.texts(first, `SELECT name`+cached+` AND statement !~ 'pg_prepared_statements|pg_terminate_backend' AND `+condition)
	require.Greater(s, len(names), 20)
	for _, name := range names {
		p := s.openAt(s.server.URL())
		p.pool.pingLimit = math.MaxInt64 // a slow ping must not replace the connection that the command harms
		require.NoError(s, p.create(s.Context()))
		p.pool.closeIdle()
		if warm {
			s.useEverything(p, "before"+name)
		}
		_, err := p.db.Exec(fmt.Sprintf(command, name))
		require.NoError(s, err)
		s.useEverything(p, name)
		require.Regexp(s, code, fmt.Sprint(p.pool.preparing.warnings()))
		require.NoError(s, p.Close())
	}
}

// A statement can be anywhere in its transaction: BEGIN, a query after a write, one in a later round trip, or COMMIT.
func eachStatementLost(s *scene) { s.harmEach(`DEALLOCATE %s`, `NOT `+afterCommit, "26000", true) }

func eachNameTaken(s *scene) { s.harmEach(`PREPARE %s AS SELECT 1`, `true`, "42P05", false) }

// The turn has taken an event. Its repeat would take another one, or take the same one again.
func lostAfterCommit(s *scene) {
	p := s.openAt(s.server.URL())
	b := storetest.Open(s.T, p.Inbox())
	w := b.Worker("w")
	deliver(b, w, "before")
	b.Put("a")
	_, err := p.db.Exec(`DEALLOCATE ` + s.texts(p, `SELECT name`+cached+` AND `+afterCommit)[0])
	require.NoError(s, err)
	w.Number++
	_, err = b.Exchange(s.Context(), b.Route, w.Turn)
	require.ErrorContains(s, err, "26000")
	require.EqualValues(s, 1, b.Status().Running)
	require.Equal(s, []string{"a"}, w.Take(), "as after a lost reply")
	s.reportsTheEndOnce(p, "26000")
}

func newColumnType(s *scene) {
	const connections = 4 // more than database/sql tries for one call
	p := s.openAt(s.server.URL(), fmt.Sprint("pool_max_conns=", connections))
	for i, change := range []string{
		`ALTER TABLE hapax_httpidem ADD later int; ALTER TABLE hapax_inbox_events ADD later int`,
		`ALTER TABLE hapax_httpidem ALTER token TYPE varchar; ALTER TABLE hapax_inbox_events ALTER worker TYPE varchar`,
	} {
		var held []*sql.Conn
		for n := range connections { // each prepares all statements
			s.useEverything(p, fmt.Sprint(i, "-", n))
			conn, err := p.db.Conn(s.Context())
			require.NoError(s, err)
			held = append(held, conn)
		}
		for _, conn := range held {
			require.NoError(s, conn.Close())
		}
		s.exec(change)
		s.useEverything(p, fmt.Sprint(i))
	}
	require.False(s, p.pool.preparing.ended.Load())
}

func manyStatements(s *scene) {
	p := s.openAt(s.server.URL())
	for range 2 {
		for i := range mostStatements + 10 {
			require.Equal(s, i, s.number(p, fmt.Sprint(`SELECT `, i)))
		}
		require.ErrorContains(s, p.db.QueryRow(`SELECT 1 / (random() * 0)::int`).Scan(new(int)), "division by zero")
	}
	require.InDelta(s, mostStatements, s.number(p, countNames), 1)
	large := bytes.Repeat([]byte("large"), 1<<20)
	for range 2 {
		var echo []byte
		require.NoError(s, p.db.QueryRow(`SELECT $1::bytea`, large).Scan(&echo))
		require.True(s, bytes.Equal(large, echo))
	}
	require.False(s, p.pool.preparing.ended.Load())
}

func pgpool(s *scene) {
	p := s.openAt(s.server.StartPgpool(s, "streaming_replication"))
	var passed atomic.Int64
	p.pool.now = func() time.Time { return time.Unix(0, passed.Load()) }
	for i := range 3 {
		s.useEverything(p, fmt.Sprint(i))
		passed.Add(int64(planLifetime))
	}
	require.Zero(s, s.number(p, countNames))
	require.Empty(s, p.pool.preparing.warnings())
}

// In raw mode, Pgpool-II begins a transaction before the first write on a backend, and never commits it. Without its
// cache of connections, each new connection has a new backend.
func rawPgpool(s *scene) {
	require.NoError(s, s.openAt(s.server.URL()).create(s.Context()))
	url := s.server.StartPgpool(s, "raw", "connection_cache = off")
	for _, mode := range []string{"", "default_query_exec_mode=cache_describe"} {
		q := request(s.openAt(url, mode), operation.Hold, "payment")
		got, err := q.Store.Claim(s.Context(), q, operation.Attempt{ID: "attempt"})
		require.ErrorIs(s, err, errNotCommitted)
		require.Zero(s, got, "the work must not run")
	}

	const write = `INSERT INTO raw_pgpool.writes VALUES ($1)`
	s.exec(`CREATE TABLE writes (n int)`)
	p := s.openAt(url)
	for kind, call := range map[string]func(*sql.Conn) error{
		"no result": func(c *sql.Conn) error {
			_, err := c.ExecContext(s.Context(), write, 1)
			return err
		},
		"one row": func(c *sql.Conn) error { return c.QueryRowContext(s.Context(), write+` RETURNING n`, 1).Scan(new(int)) },
		"no row":  func(c *sql.Conn) error { return c.QueryRowContext(s.Context(), write, 1).Scan() },
	} {
		conn, err := p.db.Conn(s.Context())
		require.NoError(s, err)
		require.ErrorIs(s, call(conn), errNotCommitted, kind)
		require.ErrorIs(s, call(conn), driver.ErrBadConn, "%s: the next statement must not join that transaction", kind)
	}
	require.Zero(s, s.number(s.owner, `SELECT count(*) FROM writes`))
}

// A plan that is kept does not know its arguments. With a backlog, it must be as good as one that does.
func backlog(s *scene) {
	named, unnamed := s.openAt(s.server.URL()), s.openAt(s.server.URL(), "pool_max_conns=1", "default_query_exec_mode=cache_describe")
	b := storetest.Open(s.T, named.Inbox())
	// A third each is delivered, queued, and in one long line.
	s.exec(fmt.Sprintf(`ALTER TABLE hapax_inbox_events SET (autovacuum_enabled = off);
		INSERT INTO hapax_inbox_events (id, route, state, received, line, place, queue, due, request)
		SELECT ('old' || n)::bytea, '%s', CASE n %% 3 WHEN 0 THEN 'delivered' ELSE 'waiting' END, 1e15 + n,
			CASE n %% 3 WHEN 1 THEN '%s' ELSE '' END::bytea, CASE n %% 3 WHEN 1 THEN n ELSE 0 END, 'new',
			CASE WHEN n %% 3 = 2 OR n = 1 THEN n ELSE 0 END, 'x'
		FROM generate_series(1, 60000) n`, b.Route, inbox.OrderOf("x")))
	s.exec(`SELECT pg_stat_force_next_flush()`) // or these blocks would count for a call
	w, calls := b.Worker("w"), 0
	for _, statistics := range []string{`SELECT`, `ANALYZE hapax_inbox_events`} {
		s.exec(statistics)
		for name, call := range map[string]func(){
			"add": func() { b.Put(fmt.Sprint(calls), fmt.Sprint(calls, ":x")) },
			"deliver": func() {
				for _, id := range w.Take() {
					w.Report(id, inbox.Delivered, 0)
				}
			},
			"list": func() {
				for _, f := range []inbox.Filter{{}, {State: inbox.Dead}, {NewestFirst: true}} {
					_, _, err := b.List(s.Context(), b.Route, f, "", 100)
					require.NoError(s, err)
				}
			},
			"tidy": func() {
				b.Status()
				_, err := b.Tidy(s.Context(), b.Route, time.Since(time.UnixMicro(1e14)))
				require.NoError(s, err)
			},
		} {
			var blocks []int
			for _, p := range []*Store{unnamed, named} {
				b.Store = p.Inbox()
				blocks = append(blocks, s.blocksOfOneCall(p, "hapax_inbox_events", func() { calls++; call() }))
			}
			s.Log(statistics, name, blocks)
			if blocks[1] > 2*blocks[0]+50 {
				s.Errorf("%s reads %d blocks in place of %d, after %s", name, blocks[1], blocks[0], statistics)
			}
		}
	}
}
