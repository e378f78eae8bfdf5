//go:build integration

package postgres

import (
	"context"
	"database/sql"
	"errors"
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
	"github.com/hapaxkv/hapax/internal/app/ops"
	"github.com/hapaxkv/hapax/internal/app/store"
	"github.com/hapaxkv/hapax/internal/app/store/migrate"
	"github.com/hapaxkv/hapax/internal/clientkit/operation"
	"github.com/hapaxkv/hapax/internal/clientkit/sqlstore"
	"github.com/hapaxkv/hapax/internal/sqltable"
	"github.com/hapaxkv/hapax/internal/testkit/testserver"
)

func (s *scene) openURL(url string) *Store {
	target, err := parseURL(url, "")
	require.NoError(s, err)
	p := target.Open(store.Options{})
	s.Cleanup(func() { p.Close() })
	return p
}

// cancelWaits runs a call, and cancels its waits for the standby, each after it has lasted for some time. After the
// given number of them, it cancels the call's context instead.
func (s *scene) cancelWaits(after time.Duration, most int, call func(context.Context) error) (cancelled int, err error) {
	ctx, leave := context.WithCancel(s.Context())
	defer leave()
	ended := make(chan error, 1)
	go func() { ended <- call(ctx) }()
	const waiting = `SELECT pid, backend_xid::text FROM pg_stat_activity WHERE wait_event = 'SyncRep'`
	for seen := ""; ; {
		select {
		case err := <-ended:
			s.endWrites()
			return cancelled, err
		case <-time.After(2 * time.Millisecond):
		}
		var pid int
		var transaction string
		if s.owner.db.QueryRow(waiting).Scan(&pid, &transaction) != nil || transaction == seen {
			continue
		}
		if seen = transaction; cancelled == most {
			leave()
			continue
		}
		time.Sleep(after)
		s.exec(fmt.Sprintf(`SELECT pg_cancel_backend(%d)`, pid))
		cancelled++
	}
}

// endWrites cancels the waits that are left, and returns when all writes are visible. The end of a call does not show
// that: PostgreSQL sends the warning of a cancelled wait before others can see the commit, and the call fails at once.
func (s *scene) endWrites() {
	const writers = `SELECT CASE WHEN wait_event = 'SyncRep' THEN pg_cancel_backend(pid) ELSE true END
		FROM pg_stat_activity WHERE backend_xid IS NOT NULL`
	s.await(func() bool { return errors.Is(s.owner.db.QueryRow(writers).Scan(new(bool)), sql.ErrNoRows) })
}

// The standby is down, so nothing may be acknowledged: no write, and no read of such a write.
func TestOnlyWhatTheStandbyHasCounts(t *testing.T) {
	primary := testserver.StartPostgres(t)
	s := &scene{T: t, server: primary, schema: "public"}
	s.owner = s.openURL(primary.URL() + "&connect_timeout=60")
	s.exec(`ALTER ROLE hapax SET synchronous_commit = local; ALTER ROLE hapax SET client_min_messages = error;
		CREATE USER hasty SUPERUSER; ALTER ROLE hasty SET synchronous_commit = off; CREATE USER reader IN ROLE pg_read_all_data`)
	pools := map[string]*Store{
		"local": s.open("hapax"), "off": s.open("hasty"), "bouncer": s.openURL(primary.StartBouncer(t) + "?connect_timeout=60"),
		"simple protocol": s.openURL(primary.URL() + "&connect_timeout=60&default_query_exec_mode=simple_protocol"),
	}
	require.NoError(t, s.owner.create(t.Context()))
	standby := primary.StartStandby(t)
	s.await(func() bool {
		return strings.Contains(fmt.Sprint(s.owner.maintainOnce(t.Context())), "none is synchronous")
	})
	s.exec(`ALTER SYSTEM SET synchronous_standby_names = '*'`)
	primary.Crash() // a reload would reach each backend at another time
	primary.Start(t)
	s.await(func() bool { return s.owner.Ping(t.Context()) == nil })
	for name, p := range pools {
		s.await(func() bool { return p.Probe(t.Context(), "shop:") == nil })
		s.end(s.begin(p, operation.Hold, "paid "+name, operation.Run), operation.Finished, []byte("paid"))
		s.begin(p, operation.Hold, "paid "+name, operation.Replay)
	}
	require.Len(t, s.owner.maintainOnce(t.Context()), 1, "only fsync")
	standby.Crash()
	s.await(func() bool {
		_, warnings, _ := s.owner.inspect(t.Context())
		return strings.Contains(fmt.Sprint(warnings), "none is connected")
	})

	for name, p := range pools {
		t.Run(name, func(t *testing.T) {
			s := &scene{T: t, owner: s.owner}
			s.nothingCounts(p, name)
		})
	}
	_, err := ops.Look(t.Context(), s.open("reader").Operations(), keyOf("local"))
	require.NoError(t, err, "a user who cannot wait can still read")
	t.Run("a database of the user", func(t *testing.T) { (&scene{T: t, server: primary, owner: s.owner}).nothingSlowCounts() })

	primary.Crash()
	standby.Promote(t)
	promoted := s.openURL(primary.URL() + "," + standby.Dir + "&connect_timeout=60")
	for name := range pools {
		s.begin(promoted, operation.Hold, "paid "+name, operation.Replay)
		s.begin(promoted, operation.Hold, name, operation.Run) // so each answer above would have been a second run
	}
}

// nothingCounts takes the calls of an operation in their order. Each fails, and leaves its write visible to the next.
func (s *scene) nothingCounts(p *Store, name string) {
	waits := func(what string, call func(context.Context) error) {
		s.Helper()
		_, err := s.cancelWaits(0, 100, call)
		require.ErrorContains(s, err, "synchronous replication", what)
		require.Equal(s, operation.NoReply, operation.KindOf(err), what)
	}
	q := request(p, operation.Hold, name)
	read := func(do operation.Read, in operation.Store, attempt string) func(context.Context) error {
		return func(ctx context.Context) error {
			_, err := do(in, ctx, q, operation.Attempt{ID: attempt})
			return err
		}
	}
	seen := func() operation.Record {
		got, err := q.Store.Look(s.Context(), q, operation.Attempt{})
		require.NoError(s, err, "an open record needs no standby")
		return got
	}
	waits("a claim", read(operation.Store.Claim, q.Store, "first"))
	waits("the claim again", read(operation.Store.Claim, q.Store, "first"))
	own := seen()
	waits("a release", func(ctx context.Context) error { return q.Store.Release(ctx, q, own) })
	waits("a takeover", read(operation.Store.Claim, q.Store, "second"))
	own = seen()
	waits("a renewal", func(ctx context.Context) error { return q.Store.Renew(ctx, q, own, -time.Second) })
	waits("a verdict", func(ctx context.Context) error {
		return q.Store.Resolve(ctx, q, own, operation.Verdict{Kind: operation.NotDone})
	})
	waits("another takeover", read(operation.Store.Claim, q.Store, "third"))
	own = seen()
	for _, what := range []string{"a result", "the result again"} {
		waits(what, func(ctx context.Context) error { return q.Store.Complete(ctx, q, own, []byte("paid")) })
	}
	waits("a replay", read(operation.Store.Claim, q.Store, "retry"))
	waits("a look at the result", read(operation.Store.Look, q.Store, ""))
	waits("a replay during a move", read(operation.Store.Claim, operation.Moving(operation.Side{Store: q.Store, Mode: q.Mode}, operation.Side{}), "retry"))
	_, err := s.cancelWaits(0, 0, read(operation.Store.Claim, q.Store, "impatient"))
	require.ErrorIs(s, err, context.Canceled)

	q = request(p, operation.Hold, "decided "+name)
	waits("a claim", read(operation.Store.Claim, q.Store, "first"))
	row, err := p.requests.Get(s.Context(), q.Key)
	require.NoError(s, err)
	waits("a decision", func(ctx context.Context) error { return p.requests.Settle(ctx, row, true, []byte("paid")) })
	waits("a look at the decision", func(ctx context.Context) error {
		_, err := ops.Look(ctx, p.Operations(), q.Key)
		return err
	})
	waits("a probe", func(ctx context.Context) error { return p.Probe(ctx, "shop:") })

	grouped := s.attempts(p, "grouped "+name)
	waits("a claim in a group", func(context.Context) error { return s.inGroup(p, grouped[0].claim)[0]() })
	q = grouped[0].q
	grouped[0].got = seen()
	waits("a result in a group", func(context.Context) error { return s.inGroup(p, grouped[0].complete)[0]() })

	if name == "simple protocol" {
		return
	}
	add := func(to inbox.Store) func(context.Context) error {
		return func(ctx context.Context) error {
			_, err := to.Add(ctx, "/hooks", &inbox.Event{ID: name})
			return err
		}
	}
	waits("an event", add(p.inbox))
	waits("its duplicate", add(p.inbox))
	_, err = s.cancelWaits(0, 100, add(migrate.Inbox(p.inbox, refusingInbox{})))
	require.ErrorIs(s, err, errNewStore, "during a move, the new store must take the duplicate")
}

var errNewStore = errors.New("the new store was asked")

type refusingInbox struct{ inbox.Store }

func (refusingInbox) Add(context.Context, string, *inbox.Event) (inbox.State, error) {
	return "", errNewStore
}

// tableOfUser uses a plain *sql.DB, as httpidem and dedup do. It hides the warning of a cancelled wait.
func (s *scene) tableOfUser(params string) (*sql.DB, sqlstore.Requests) {
	config, err := pgx.ParseConfig(s.server.URL() + params)
	require.NoError(s, err)
	db := stdlib.OpenDB(*config)
	s.Cleanup(func() { db.Close() })
	table, err := sqlstore.NewRequests(db, sqltable.Postgres, DefaultTable)
	require.NoError(s, err)
	return db, table
}

func ownDatabase(s *scene) {
	ctx, q := s.Context(), request(s.owner, operation.Hold, "a")
	require.NoError(s, s.owner.create(ctx))
	for given, want := range map[string]string{"off": "on", "remote_apply": "remote_apply"} {
		db, table := s.tableOfUser("&search_path=" + s.schema + "&synchronous_commit=" + given)
		q.Key = given
		own, err := table.Claim(ctx, q, operation.Attempt{ID: "mine"})
		require.NoError(s, err)
		tx, err := db.Begin()
		require.NoError(s, err)
		require.NoError(s, table.On(tx).Complete(ctx, q, own, nil))
		var got string
		require.NoError(s, errors.Join(tx.QueryRow(`SHOW synchronous_commit`).Scan(&got), tx.Commit()))
		require.Equal(s, want, got, "in the user's transaction")
	}

	// A slow claim is gone when it is confirmed, as after a failover at that moment.
	s.exec(`CREATE FUNCTION lose() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN PERFORM pg_sleep(1); DELETE FROM hapax_httpidem; RETURN NULL; END';
		CREATE TRIGGER lose AFTER INSERT ON hapax_httpidem FOR EACH ROW EXECUTE FUNCTION lose()`)
	_, table := s.tableOfUser("&search_path=" + s.schema)
	q.Key = "lost"
	_, err := table.Claim(ctx, q, operation.Attempt{ID: "mine"})
	require.ErrorIs(s, err, operation.ErrNoReply)
}

func (s *scene) nothingSlowCounts() {
	_, table := s.tableOfUser("")
	q := request(s.owner, operation.Hold, "own database")
	claim := func(ctx context.Context) error {
		_, err := table.Table.Claim(ctx, q, operation.Attempt{ID: "mine"})
		return err
	}
	complete := func(ctx context.Context) error {
		return table.Complete(ctx, q, operation.Record{Token: "mine"}, []byte("paid"))
	}
	for _, call := range []func(context.Context) error{claim, complete} {
		cancelled, err := s.cancelWaits(time.Second, 1, call)
		require.ErrorIs(s, err, context.Canceled)
		require.Equal(s, 1, cancelled)
	}
	for _, again := range []func(context.Context) error{claim, complete} {
		_, err := s.cancelWaits(0, 0, again)
		require.ErrorIs(s, err, context.Canceled)
	}
}

// halfOpenConn drops what is sent once its server is gone.
type halfOpenConn struct {
	net.Conn
	gone   *atomic.Bool
	onRead func()
}

func (c halfOpenConn) Write(p []byte) (int, error) {
	if c.gone.Load() {
		return len(p), nil
	}
	return c.Conn.Write(p)
}

func (c halfOpenConn) Read(p []byte) (int, error) {
	if c.gone.Load() {
		c.onRead()
	}
	return c.Conn.Read(p)
}

// One half-open connection is tried, and not each of them.
func halfOpen(s *scene) {
	for _, idle := range []bool{false, true} {
		var gone, never atomic.Bool
		ctx, leave := context.WithCancel(s.Context())
		defer leave()
		target := s.target("hapax")
		target.config.DialFunc = func(ctx context.Context, network, addr string) (net.Conn, error) {
			c, err := new(net.Dialer).DialContext(ctx, network, addr)
			return halfOpenConn{c, map[bool]*atomic.Bool{false: &gone, true: &never}[gone.Load()], func() { time.AfterFunc(150*time.Millisecond, leave) }}, err
		}
		p := target.Open(store.Options{})
		defer p.Close()
		conns := make([]*sql.Conn, 5)
		for i := range conns {
			var err error
			conns[i], err = p.db.Conn(ctx)
			require.NoError(s, err)
		}
		for _, c := range conns[1:] {
			c.Close()
		}
		gone.Store(true)
		if idle { // the ping has a limit of its own, so the call succeeds
			conns[0].Close()
			require.NoError(s, p.Ping(s.Context()))
		} else {
			require.Error(s, conns[0].PingContext(ctx))
		}
		require.EqualValues(s, 4, p.db.Stats().MaxIdleClosed)
		require.NoError(s, p.Ping(s.Context()))
	}
}

// A host that drops packets delays only the first new connection.
func silentHost(s *scene) {
	target, err := parseURL(strings.Replace(s.server.URL(), "host=", "host=/silent,", 1)+"&connect_timeout=60", "")
	require.NoError(s, err)
	var tries atomic.Int64
	ctx, leave := context.WithCancel(s.Context())
	defer leave()
	target.config.DialFunc = func(ctx context.Context, network, addr string) (net.Conn, error) {
		if strings.HasPrefix(addr, "/silent") {
			tries.Add(1)
			time.Sleep(pingLimit)
			leave()
			return nil, context.DeadlineExceeded
		}
		return new(net.Dialer).DialContext(ctx, network, addr)
	}
	p := target.Open(store.Options{})
	defer p.Close()
	require.Error(s, p.Ping(ctx))
	require.NoError(s, p.Ping(s.Context()))
	require.EqualValues(s, 1, tries.Load())
}
