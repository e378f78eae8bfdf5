//go:build integration

package postgres

import (
	"bytes"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"net"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/jackc/pgx/v5/pgproto3"
	"github.com/stretchr/testify/require"

	"github.com/hapaxkv/hapax"
	"github.com/hapaxkv/hapax/internal/app/ops"
	"github.com/hapaxkv/hapax/internal/app/store"
	hapaxstore "github.com/hapaxkv/hapax/internal/app/store/hapax"
	"github.com/hapaxkv/hapax/internal/app/store/migrate"
	"github.com/hapaxkv/hapax/internal/clientkit/operation"
	"github.com/hapaxkv/hapax/internal/testkit/testserver"
)

// scene is one test with a schema of its own.
type scene struct {
	*testing.T
	server *testserver.Postgres
	schema string
	owner  *Store
	drop   atomic.Pointer[string] // the reply to the next statement with this text and a key is lost
}

func TestPostgres(t *testing.T) {
	server := testserver.StartPostgres(t)
	for name, test := range map[string]func(*scene){
		"creation": creation, "permissions": permissions, "first_table": firstTable, "read_only": readOnly, "crowded": crowded,
		"limits": limits, "maintenance": maintenance, "operator": operator, "lost_replies": lostReplies, "move": move, "bouncer": bouncer,
		"repeated_claim": repeatedClaim, "own_database": ownDatabase, "interrupted_index": interruptedIndex,
		"half_open": halfOpen, "silent_host": silentHost, "isolation": isolation, "bouncer_refuses": bouncerRefuses,
		"dead_connections":       deadConnections,
		"retries_of_locked_rows": retriesOfLockedRows,
		"locked_quotas":          lockedQuotas,
		"groups":                 groups, "group_with_locks": groupWithLocks, "group_with_bad_row": groupWithBadRow, "group_in_doubt": groupInDoubt,
		"group_without_connection": groupWithoutConnection, "group_overtaken": groupOvertaken, "overlapping_groups": overlappingGroups,
	} {
		t.Run(name, func(t *testing.T) {
			s := &scene{T: t, server: server, schema: name}
			s.owner = s.open("hapax")
			s.exec(`CREATE SCHEMA ` + name)
			test(s)
		})
	}
}

func (s *scene) target(user string) *Target {
	target, err := parseURL(strings.Replace(s.server.URL(), "hapax@", user+"@", 1)+"&connect_timeout=60&keepalives_idle=5&search_path="+s.schema, "")
	require.NoError(s, err)
	target.config.DialFunc = func(ctx context.Context, network, addr string) (net.Conn, error) {
		c, err := new(net.Dialer).DialContext(ctx, network, addr)
		return &lossyConn{Conn: c, s: s}, err
	}
	return target
}

func (s *scene) open(user string) *Store {
	p := s.target(user).Open(store.Options{})
	s.Cleanup(func() { p.Close() })
	return p
}

// lossyConn breaks after the server has answered a statement.
type lossyConn struct {
	net.Conn
	s      *scene
	doomed atomic.Bool
	named  sync.Map // the SQL for each name
}

func (c *lossyConn) Write(p []byte) (int, error) {
	statements := string(p)
	for from := pgproto3.NewBackend(bytes.NewReader(p), nil); len(p) > 0 && p[0] != 0; { // the first message of a connection has no type
		message, err := from.Receive()
		if err != nil {
			break
		}
		switch m := message.(type) {
		case *pgproto3.Parse:
			c.named.Store(m.Name, m.Query)
		case *pgproto3.Bind:
			text, _ := c.named.Load(m.PreparedStatement)
			statements += fmt.Sprint(text)
		}
	}
	if text := c.s.drop.Load(); text != nil && strings.Contains(statements, *text) && bytes.Contains(p, []byte("shop:")) {
		c.doomed.Store(c.s.drop.CompareAndSwap(text, nil))
	}
	return c.Conn.Write(p)
}

func (c *lossyConn) Read(p []byte) (int, error) {
	if n, err := c.Conn.Read(p); !c.doomed.Load() {
		return n, err
	}
	return 0, io.ErrUnexpectedEOF
}

func (s *scene) exec(text string) {
	s.Helper()
	_, err := s.owner.db.Exec(text)
	require.NoError(s, err)
}

func (s *scene) await(happened func() bool) {
	s.Helper()
	require.Eventually(s, happened, 2*time.Minute, 5*time.Millisecond)
}

func keyOf(name string) string { return fmt.Sprintf("shop:{%x}", sha256.Sum256([]byte(name))) }

func request(in store.Store, mode operation.Mode, name string) *operation.Request {
	return &operation.Request{
		Store: in.Records(mode), Key: keyOf(name), Fingerprint: "f", Label: "ann POST /pay " + name,
		Mode: mode, Lease: time.Hour, Retention: 24 * time.Hour, Timeout: time.Minute,
	}
}

func (s *scene) begin(in store.Store, mode operation.Mode, name string, want operation.Outcome) *operation.Operation {
	s.Helper()
	op := new(operation.Runner).Begin(s.Context(), request(in, mode, name))
	require.Equal(s, want, op.Outcome, "%q: %v", name, op.Err)
	return op
}

func (s *scene) end(op *operation.Operation, how operation.Ending, result []byte) {
	s.Helper()
	_, err := op.End(how, result)
	require.NoError(s, err)
}

// look waits for a state, because a lease that has ended can last a moment longer on the store's clock.
func (s *scene) look(in store.Store, name string, state ops.State) (o ops.Operation) {
	s.Helper()
	s.await(func() bool {
		var err error
		o, err = ops.Look(s.Context(), in.Operations(), keyOf(name))
		return err != nil || o.State != ops.Running || state == ops.Running
	})
	require.Equal(s, state, o.State)
	return o
}

func (s *scene) resolve(in store.Store, o ops.Operation, d ops.Decision) error {
	return ops.Resolve(s.Context(), in.Operations(), o.Key, o.Version, d)
}

func (s *scene) together(n int, do func(int) error) {
	s.Helper()
	var all sync.WaitGroup
	errs := make([]error, n)
	for i := range n {
		all.Go(func() { errs[i] = do(i) })
	}
	all.Wait()
	require.Equal(s, make([]error, n), errs)
}

// The first try may be visible although the standby lacks it. Only another write waits for the standby.
func repeatedClaim(s *scene) {
	for _, mode := range []operation.Mode{operation.Hold, operation.Lease, operation.Strict} {
		q := request(s.owner, mode, string(mode))
		claim := func() (fence, lastWriter int64) {
			got, err := q.Store.Claim(s.Context(), q, operation.Attempt{ID: "first"})
			require.NoError(s, err)
			require.Equal(s, operation.Granted, got.Kind)
			require.NoError(s, s.owner.db.QueryRow(`SELECT max(xmin::text::bigint) FROM hapax_httpidem`).Scan(&lastWriter))
			return got.Fence, lastWriter
		}
		fence, writer := claim()
		sameFence, nextWriter := claim()
		require.Equal(s, fence, sameFence)
		require.Greater(s, nextWriter, writer)
	}
}

func creation(s *scene) {
	_, err := ops.List(s.Context(), s.owner.Operations(), ops.Filter{}, nil)
	require.Contains(s, Hint(err), "hapax schema", "an operator creates no tables")
	s.together(6, func(int) error { return s.open("hapax").Probe(s.Context(), "shop:") })
}

func permissions(s *scene) {
	s.exec(`CREATE USER plain; GRANT USAGE ON SCHEMA permissions TO plain`)
	p := s.open("plain")
	require.ErrorContains(s, p.Probe(s.Context(), "shop:"), "hapax schema")
	schema, err := Schema(DefaultTable)
	require.NoError(s, err)
	s.exec(schema)
	require.ErrorIs(s, p.Probe(s.Context(), "shop:"), store.ErrFull)
	s.exec(`GRANT SELECT, INSERT, UPDATE, DELETE ON ALL TABLES IN SCHEMA permissions TO plain`)
	require.NoError(s, p.Probe(s.Context(), "shop:"))
	require.NoError(s, p.Inbox().Heartbeat(s.Context(), "/"))
	require.Len(s, p.maintainOnce(s.Context()), 1, "only fsync")
}

func firstTable(s *scene) {
	s.exec(`CREATE TABLE hapax_httpidem (key TEXT PRIMARY KEY, state TEXT NOT NULL, token TEXT NOT NULL, fence BIGINT NOT NULL,
		lease_until_ms BIGINT NOT NULL, expires_at_ms BIGINT NOT NULL); INSERT INTO hapax_httpidem VALUES ('message', 'accepted', 't', 1, 1, 9e12)`)
	s.begin(s.owner, operation.Hold, "new", operation.Run)
	o, err := ops.Look(s.Context(), s.owner.Operations(), "message")
	require.NoError(s, err)
	require.Equal(s, ops.Done, o.State)
}

// A connection that finds itself on a read-only server is closed, and no new one is made to such a server.
func readOnly(s *scene) {
	s.exec(`CREATE USER demoted SUPERUSER`)
	p := s.open("demoted")
	require.NoError(s, p.Probe(s.Context(), "shop:"))
	_, err := p.db.Exec(`SET default_transaction_read_only = on`)
	require.NoError(s, err)
	require.ErrorIs(s, p.Probe(s.Context(), "shop:"), store.ErrFull)
	require.NoError(s, p.Probe(s.Context(), "shop:"))

	s.exec(`ALTER USER demoted SET default_transaction_read_only = on`)
	require.Contains(s, Hint(s.open("demoted").Ping(s.Context())), "Name the primary")
}

// With too many connections, calls wait for those that the pool has.
func crowded(s *scene) {
	s.exec(`CREATE USER limited CONNECTION LIMIT 2`)
	p := s.open("limited")
	require.NoError(s, p.Ping(s.Context()))
	s.together(defaultPoolSize, func(int) error {
		_, err := p.db.Exec(`SELECT pg_sleep(0.02)`)
		return err
	})
	require.Less(s, p.db.Stats().MaxOpenConnections, defaultPoolSize)
	require.ErrorContains(s, p.pool.restore(), "max_connections")
	require.Equal(s, defaultPoolSize, p.db.Stats().MaxOpenConnections)

	s.exec(`CREATE USER late CONNECTION LIMIT 0`)
	target, tries := s.target("late"), 0
	target.config.DialFunc = func(ctx context.Context, network, addr string) (net.Conn, error) {
		if tries++; tries == 4 { // database/sql alone gives up after three
			s.exec(`ALTER USER late CONNECTION LIMIT 1`)
		}
		return new(net.Dialer).DialContext(ctx, network, addr)
	}
	late := target.Open(store.Options{})
	defer late.Close()
	require.NoError(s, late.db.PingContext(s.Context()), "a pool without a connection waits for one")
}

func limits(s *scene) {
	ctx, key := s.Context(), "\x00\xff"+strings.Repeat(hapax.NewToken(), 1000)
	require.NoError(s, s.owner.create(ctx))
	var allowed, locked atomic.Int64
	s.together(10, func(int) error {
		got, err := s.owner.Limit(ctx, key, 7, 700*time.Hour, 2)
		if got.Allowed {
			allowed.Add(1)
		}
		if mine, _ := s.owner.Lock(ctx, "turn", time.Hour); mine {
			locked.Add(1)
		}
		return err
	})
	require.Equal(s, []int64{3, 1}, []int64{allowed.Load(), locked.Load()})
	got, err := s.owner.Limit(ctx, key, 7, 700*time.Hour, 2)
	require.NoError(s, err)
	require.Equal(s, []any{int64(1), 100 * time.Hour}, []any{got.Remaining, got.RetryAfter.Round(time.Hour)})
	require.NoError(s, s.owner.Relock(ctx, "turn", -time.Second))
	mine, err := s.owner.Lock(ctx, "turn", time.Hour)
	require.True(s, mine, err)
}

func maintenance(s *scene) {
	s.begin(s.owner, operation.Hold, "stays", operation.Run)
	s.exec(`INSERT INTO hapax_httpidem SELECT n::text, 'accepted', 't', 1, 1, 1, '' FROM generate_series(1, 2500) n;
		INSERT INTO hapax_httpidem_notes VALUES ('old', NULL, 1), ('stays', NULL, 9e15)`)
	require.Regexp(s, `^\[PostgreSQL has fsync = off`, fmt.Sprint(s.owner.maintainOnce(s.Context())))
	var rows, indexes int
	require.NoError(s, s.owner.db.QueryRow(`SELECT (SELECT count(*) FROM hapax_httpidem) + (SELECT count(*) FROM hapax_httpidem_notes),
		count(to_regclass('hapax_httpidem_open'))`).Scan(&rows, &indexes))
	require.Equal(s, []int{2, 1}, []int{rows, indexes})
	s.exec(`ALTER TABLE hapax_httpidem SET UNLOGGED`)
	require.Contains(s, fmt.Sprint(s.owner.maintainOnce(s.Context())), "UNLOGGED")
}

func interruptedIndex(s *scene) {
	ctx := s.Context()
	s.owner.maintainOnce(ctx)
	s.exec(`DROP INDEX hapax_httpidem_open`)

	// The statement waits for an open transaction that has written, and its time limit ends it there.
	writer, err := s.owner.db.BeginTx(ctx, nil)
	require.NoError(s, err)
	_, err = writer.Exec(`LOCK hapax_httpidem IN ROW EXCLUSIVE MODE`)
	require.NoError(s, err)
	builder, err := s.owner.db.Conn(ctx)
	require.NoError(s, err)
	_, err = builder.ExecContext(ctx, `SET lock_timeout = 1`)
	require.NoError(s, err)
	_, err = builder.ExecContext(ctx, strings.Replace(s.owner.requests.OpenIndex(), "INDEX", "INDEX CONCURRENTLY", 1))
	require.ErrorContains(s, err, "lock timeout")
	_, err = builder.ExecContext(ctx, `RESET lock_timeout`)
	require.NoError(s, errors.Join(err, builder.Close(), writer.Rollback()))

	_, advice, found := strings.Cut(strings.Join(s.owner.maintainOnce(ctx), "\n"), "owner run: ")
	require.True(s, found)
	s.exec(advice)
	require.NotContains(s, fmt.Sprint(s.owner.maintainOnce(ctx)), "An index is missing")
	var valid bool
	require.NoError(s, s.owner.db.QueryRow(`SELECT indisvalid FROM pg_index WHERE indexrelid = 'hapax_httpidem_open'::regclass`).Scan(&valid))
	require.True(s, valid)
}

func operator(s *scene) {
	ctx, p, odd := s.Context(), s.owner, "\x00\xffé\" "+strings.Repeat("long", 100)
	alive := s.begin(p, operation.Hold, "alive", operation.Run)
	s.begin(p, operation.Strict, "strict", operation.Run)
	s.end(s.begin(p, operation.Hold, odd, operation.Run), operation.Aborted, nil)
	unknown := s.look(p, odd, ops.Unknown)
	require.Equal(s, "ann POST /pay "+odd, unknown.Label)
	s.exec(`INSERT INTO hapax_httpidem SELECT n::text, 'claimed', 't', 1, 1, 9e12, '' FROM generate_series(1, 1500) n`)
	for want, f := range map[int]ops.Filter{1503: {}, 3: {Match: "shop:{*}"}, 1: {Label: "\xffé"}, 1500: {Older: time.Hour}} {
		found, err := ops.List(ctx, p.Operations(), f, nil)
		require.NoError(s, err)
		require.Len(s, found, want)
	}
	for _, key := range []string{"\x00", "\xff", strings.Repeat("k", 9000)} {
		_, err := ops.Look(ctx, p.Operations(), key)
		require.ErrorIs(s, err, ops.ErrNotFound)
	}
	info, err := p.Status(ctx)
	require.NoError(s, err)
	require.Equal(s, store.Known(1), info.Open.Unknown)

	q := request(p, operation.Hold, odd)
	seen, err := q.Store.Look(ctx, q, operation.Attempt{})
	require.NoError(s, err)
	require.NoError(s, q.Store.Resolve(ctx, q, seen, operation.Verdict{Kind: operation.Unknown, Detail: "\x00busy"}))
	require.Equal(s, "\x00busy", s.look(p, odd, ops.Unknown).Reconciler.Detail)

	require.ErrorIs(s, s.resolve(p, s.look(p, "alive", ops.Running), ops.Decision{}), ops.ErrAlive)
	require.NoError(s, s.resolve(p, unknown, ops.Decision{Happened: true, Result: []byte("paid")}))
	require.ErrorIs(s, s.resolve(p, unknown, ops.Decision{}), ops.ErrChanged)
	require.Equal(s, "paid", string(s.begin(p, operation.Hold, odd, operation.Replay).Result))
	require.NoError(s, s.resolve(p, s.look(p, "strict", ops.Pending), ops.Decision{OwnerIsDead: true}))
	s.end(s.begin(p, operation.Strict, "strict", operation.Run), operation.Finished, []byte("paid"))
	require.NoError(s, s.resolve(p, s.look(p, "strict", ops.Done), ops.Decision{Reopen: true}))
	s.end(s.begin(p, operation.Strict, "strict", operation.Run), operation.Finished, []byte("paid"))

	plan, err := ops.PlanEraseCaller(ctx, p.Operations(), ops.Request{Caller: "ann", Prefix: "shop:"}, nil, nil)
	require.NoError(s, err)
	require.Equal(s, []int{2, 1}, []int{len(plan.Ready), len(plan.Refused)})
	require.Empty(s, plan.Apply(ctx, p.Operations(), nil))
	erased := s.look(p, odd, ops.Done)
	require.True(s, erased.Label == "" && erased.Result == nil && erased.Reconciler == nil, "%+v", erased)
	require.Nil(s, s.begin(p, operation.Hold, odd, operation.Replay).Result)
	s.end(alive, operation.Finished, []byte("paid"))

	// Of the rows without a label, only the first counts. The second is the erased mark of a migration.
	s.exec(`INSERT INTO hapax_httpidem (key, state, token, fence, lease_until_ms, expires_at_ms, fingerprint, result) VALUES
('shop:' || repeat('a', 64), 'accepted', 't', 1, 1, 9e12, '', 'paid'), ('shop:' || repeat('b', 64), 'accepted', 't', 1, 1, 9e12, '', 'hapax-httpidem-moved-v1')`)
	plan, err = ops.PlanEraseCaller(ctx, p.Operations(), ops.Request{Caller: "ann"}, nil, nil)
	require.NoError(s, err)
	require.Equal(s, []any{0, int64(1), []string{"shop:"}}, []any{len(plan.Ready), plan.Unlabelled, plan.OtherPrefixes})
	for want, until := range []time.Time{time.Now().Add(-time.Hour), time.Now().Add(time.Hour)} {
		found, err := ops.FindCaller(ctx, p.Operations(), ops.Query{Caller: "ann", Until: until}, nil)
		require.NoError(s, err)
		require.Len(s, found.Operations, want)
		require.EqualValues(s, 1, found.Unlabelled)
	}
}

func lostReplies(s *scene) {
	p := s.open("hapax")
	lose := func(text string, during func()) {
		s.drop.Store(&text)
		during()
		require.Nil(s, s.drop.Load())
	}
	var op *operation.Operation
	lose("INSERT", func() { op = s.begin(p, operation.Hold, "a", operation.Run) })
	lose("SET state", func() { s.end(op, operation.Finished, []byte("paid")) })
	require.Equal(s, "paid", string(s.begin(p, operation.Hold, "a", operation.Replay).Result))
	for name, d := range map[string]ops.Decision{"b": {}, "c": {Happened: true, Result: []byte("paid")}} {
		s.end(s.begin(p, operation.Hold, name, operation.Run), operation.Aborted, nil)
		lose("SET state", func() { require.NoError(s, s.resolve(p, s.look(p, name, ops.Unknown), d)) })
	}
	s.begin(p, operation.Hold, "b", operation.Run)
	s.begin(p, operation.Hold, "c", operation.Replay)
}

func move(s *scene) {
	target, err := hapaxstore.Parse("redis", testserver.StartPaced(s.T).Addr, "")
	require.NoError(s, err)
	ctx, to := s.Context(), target.Open(store.Options{})
	defer to.Close()
	require.NoError(s, s.owner.create(ctx))
	both := migrate.New(s.owner, to)
	for name, in := range map[string]store.Store{"before": s.owner, "during": both, "after": to} {
		s.end(s.begin(in, operation.Hold, name, operation.Run), operation.Finished, []byte(name))
		require.Equal(s, name, string(s.look(both, name, ops.Done).Result))
		require.Equal(s, name, string(s.begin(both, operation.Hold, name, operation.Replay).Result))

		s.end(s.begin(in, operation.Hold, "held "+name, operation.Run), operation.Aborted, nil)
		s.look(both, "held "+name, ops.Unknown)
		q := request(both, operation.Hold, "held "+name)
		seen, err := q.Store.Look(ctx, q, operation.Attempt{})
		require.Equal(s, operation.Unknown, seen.Kind, "a reconciler must find it: %v", err)
	}
	unknown := 0
	for _, err := range both.Unknown(ctx, "shop:") {
		require.NoError(s, err)
		unknown++
	}
	require.Equal(s, 3, unknown)
	s.await(func() bool { // a server counts in the background
		info, _ := both.Status(ctx)
		return info.Open.Unknown.Value == 3
	})

	plan, err := ops.PlanFilter(ctx, both.Operations(), ops.Filter{}, ops.Unknown.String(), ops.Decision{Happened: true}, nil)
	require.NoError(s, err)
	require.Len(s, plan.Ready, 3)
	require.Empty(s, plan.Apply(ctx, both.Operations(), nil))
	require.Empty(s, ops.PlanErase(s.look(both, "during", ops.Done)).Apply(ctx, both.Operations(), nil))
	require.Empty(s, s.look(s.owner, "during", ops.Done).Label+s.look(to, "during", ops.Done).Label)
	require.Nil(s, s.begin(both, operation.Hold, "during", operation.Replay).Result)
}

func bouncer(s *scene) {
	target, err := parseURL(s.server.StartBouncer(s)+"?connect_timeout=60&table=bouncer.requests", "")
	require.NoError(s, err)
	p := target.Open(store.Options{})
	defer p.Close()
	s.together(40, func(i int) error {
		op := new(operation.Runner).Begin(s.Context(), request(p, operation.Hold, fmt.Sprint(i)))
		if op.Outcome != operation.Run {
			return fmt.Errorf("%s: %w", op.Outcome, op.Err)
		}
		if _, err := op.End(operation.Finished, []byte("paid")); err != nil {
			return err
		}
		return p.Probe(s.Context(), "shop:") // it does not repeat a statement that has failed
	})
	require.Len(s, p.maintainOnce(s.Context()), 1, "only fsync")
}

func bouncerRefuses(s *scene) {
	url := s.server.StartBouncer(s, "auth_type = scram-sha-256") + "?connect_timeout=60"
	for wrong, want := range map[[2]string]string{
		{url, "wrong"}: store.PasswordVariable,
		{strings.Replace(url, "hapax@", "nobody@", 1), "secret"}:  store.PasswordVariable,
		{strings.Replace(url, "/postgres?", "/no?", 1), "secret"}: "no such database",
		{url + "&search_path=shop", "secret"}:                     "ALTER ROLE",
	} {
		target, err := parseURL(wrong[0], wrong[1])
		require.NoError(s, err)
		p := target.Open(store.Options{})
		defer p.Close()
		err = p.Ping(s.Context())
		require.Contains(s, fmt.Sprint(err, Hint(err)), want)
		require.False(s, IsDown(err), err)
	}

	p := s.openURL(s.server.StartBouncer(s, "max_client_conn = 2") + "?connect_timeout=60")
	s.await(func() bool { return p.Ping(s.Context()) == nil })
	s.together(4*defaultPoolSize, func(int) error {
		_, err := p.db.Exec(`SELECT pg_sleep(0.005)`)
		return err
	})
	require.ErrorContains(s, p.pool.restore(), "max_client_conn")
}

// Under a stricter default, PostgreSQL aborts statements that meet on one row, or only on one page of an index.
func isolation(s *scene) {
	for user, level := range map[string]string{"serial": "serializable", "repeating": "repeatable read"} {
		s.exec(`CREATE USER ` + user + ` SUPERUSER; ALTER USER ` + user + ` SET default_transaction_isolation = '` + level + `'`)
		ctx, p := s.Context(), s.open(user)
		var granted atomic.Int64
		s.together(60, func(i int) error {
			q := request(p, operation.Hold, fmt.Sprint(user, i/3))
			got, err := q.Store.Claim(ctx, q, operation.Attempt{ID: fmt.Sprint("v", i)})
			if got.Kind == operation.Granted {
				granted.Add(1)
				err = errors.Join(q.Store.Renew(ctx, q, got, time.Hour), q.Store.Complete(ctx, q, got, []byte("paid")))
			}
			_, limitErr := p.Limit(ctx, "quota", 1000, time.Hour, 1)
			return errors.Join(err, limitErr, p.Probe(ctx, "shop:"))
		})
		require.EqualValues(s, 20, granted.Load())
	}
}
