//go:build integration

package postgres

import (
	"bytes"
	"context"
	"encoding/binary"
	"fmt"
	"net"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/stdlib"
	"github.com/stretchr/testify/require"

	"github.com/hapaxkv/hapax/internal/app/inbox"
	"github.com/hapaxkv/hapax/internal/app/store/storetest"
	"github.com/hapaxkv/hapax/internal/clientkit/operation"
	"github.com/hapaxkv/hapax/internal/testkit/testserver"
)

func TestNames(t *testing.T) {
	server := testserver.StartPostgres(t)
	for name, test := range map[string]func(*scene){
		"who_names": whoNames, "growing_tables": growingTables, "missed_pooler": missedPooler, "lost_names": lostNames,
		"lost_in_batch": lostInBatch, "new_column_type": newColumnType, "many_statements": manyStatements, "inbox_suite": inboxSuite,
		"backlog": backlog,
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

const countNames = `SELECT count(*) FROM pg_prepared_statements WHERE name LIKE 'hapax%'`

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

func whoNames(s *scene) {
	direct := s.server.URL()
	for way, p := range map[string]*Store{
		"direct":      s.openAt(direct),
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
		require.Equal(s, way == "direct", reused > 0, way)
		require.Equal(s, way == "direct", s.number(p, countNames) > 0, way)
		require.False(s, p.pool.naming.ended.Load(), way)
	}
}

func inboxSuite(s *scene) {
	p := s.openAt(s.server.URL(), "pool_max_conns=10")
	storetest.Run(s.T, p.Inbox())
	require.False(s, p.pool.naming.ended.Load())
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
	p.pool.naming.now = func() time.Time { return time.Unix(0, passed.Load()) }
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
	if p[0] != queryMessage || !bytes.Contains(p, []byte("pg_backend_pid")) {
		return c.Conn.Write(p)
	}
	_, err := c.Conn.Write(appendMessage(nil, queryMessage, "", fmt.Sprint("SELECT ", c.pid.Load()), nil))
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
func lostNames(s *scene) {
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
		"transaction": func(p *Store, name string) { // it begins without the marker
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

// sendBatches sends each list of statements in one round trip, all on one connection.
func (s *scene) sendBatches(p *Store, batches ...[]string) error {
	conn, err := p.db.Conn(s.Context())
	require.NoError(s, err)
	defer conn.Close()
	return conn.Raw(func(raw any) error {
		for _, statements := range batches {
			b := &pgx.Batch{}
			for _, text := range statements {
				b.Queue(text)
			}
			if err := raw.(*stdlib.Conn).Conn().SendBatch(s.Context(), b).Close(); err != nil {
				return err
			}
		}
		return nil
	})
}

func lostInBatch(s *scene) {
	const write, read = `INSERT INTO lost_in_batch.writes VALUES (1)`, `SELECT 'read'`
	const loseRead = `DO $$ BEGIN EXECUTE (SELECT format('DEALLOCATE %I', name) FROM pg_prepared_statements WHERE statement = 'SELECT ''read'''); END $$`
	const takeNext = `DO $$ BEGIN EXECUTE format('PREPARE %I AS SELECT 1', (SELECT min(name) || '_' || count(*) FROM pg_prepared_statements)); END $$`
	s.exec(`CREATE TABLE writes (n int)`)
	for name, c := range map[string]struct {
		harm, code string
		batches    [][]string
		fails      bool
	}{
		"all, before a transaction": {`DEALLOCATE ALL`, "26000", [][]string{{`BEGIN`, `SELECT 'new'`}, {write, read, `COMMIT`}}, false},
		"one, in a transaction":     {loseRead, "26000", [][]string{{`BEGIN`, write, read, `COMMIT`}}, false},
		"one, without BEGIN":        {loseRead, "26000", [][]string{{write, read}}, false},
		"a name exists":             {takeNext, "42P05", [][]string{{`BEGIN`, write, `SELECT 'new'`, `COMMIT`}}, false},
		"one, after the commit":     {loseRead, "26000", [][]string{{`BEGIN`, write, `COMMIT`, read}}, true}, // no pooler does that
	} {
		p := s.openAt(s.server.URL())
		require.NoError(s, s.sendBatches(p, []string{`BEGIN`, write, read, `COMMIT`}))
		s.exec(`DELETE FROM writes`)
		_, err := p.db.Exec(c.harm)
		require.NoError(s, err)
		err = s.sendBatches(p, c.batches...)
		require.Equal(s, c.fails, err != nil, "%s: %v", name, err)
		require.Equal(s, 1, s.number(s.owner, `SELECT count(*) FROM writes`), name)
		s.reportsTheEndOnce(p, c.code)
	}
}

func newColumnType(s *scene) {
	p, q := s.openAt(s.server.URL()), s.openAt(s.server.URL())
	b := storetest.Open(s.T, q.Inbox())
	w := b.Worker("w")
	for i, change := range []string{
		`SELECT`,
		`ALTER TABLE hapax_httpidem ADD later int; ALTER TABLE hapax_inbox_events ADD later int`,
		`ALTER TABLE hapax_httpidem ALTER token TYPE varchar; ALTER TABLE hapax_inbox_events ALTER worker TYPE varchar`,
	} {
		require.False(s, p.pool.naming.ended.Load() || q.pool.naming.ended.Load())
		s.exec(change)
		s.pay(p, fmt.Sprint(i))
		deliver(b, w, fmt.Sprint(i))
	}
	s.reportsTheEndOnce(p, "has a new type.*0A000")
	s.reportsTheEndOnce(q, "0A000")
}

func manyStatements(s *scene) {
	p := s.openAt(s.server.URL())
	for range 2 {
		for i := range mostNames + 10 {
			require.Equal(s, i, s.number(p, fmt.Sprint(`SELECT `, i)))
		}
		require.ErrorContains(s, s.sendBatches(p, []string{`SELECT 1 / (random() * 0)::int`, `SELECT 1`}), "division by zero")
	}
	require.Equal(s, 1+mostNames, s.number(p, countNames))

	// A statement that an error has kept from being parsed has no name yet.
	p = s.openAt(s.server.URL())
	require.Error(s, s.sendBatches(p, []string{`SELECT 1 / (random() * 0)::int`, `SELECT 7`}))
	require.Equal(s, 7, s.number(p, `SELECT 7`))
	large := bytes.Repeat([]byte("large"), 1<<20)
	for range 2 {
		var echo []byte
		require.NoError(s, p.db.QueryRow(`SELECT $1::bytea`, large).Scan(&echo))
		require.True(s, bytes.Equal(large, echo))
	}
	require.False(s, p.pool.naming.ended.Load())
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
