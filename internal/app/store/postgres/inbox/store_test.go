//go:build integration

package pginbox

import (
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/stdlib"
	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"

	"github.com/hapaxkv/hapax"
	"github.com/hapaxkv/hapax/internal/app/inbox"
	hapaxinbox "github.com/hapaxkv/hapax/internal/app/store/hapax/inbox"
	"github.com/hapaxkv/hapax/internal/app/store/migrate"
	"github.com/hapaxkv/hapax/internal/app/store/storetest"
	"github.com/hapaxkv/hapax/internal/testkit/testserver"
)

func connect(t *testing.T, url string, onNotice pgconn.NoticeHandler) *Store {
	config, err := pgx.ParseConfig(url)
	require.NoError(t, err)
	config.DefaultQueryExecMode, config.OnNotice = pgx.QueryExecModeCacheDescribe, onNotice
	db := stdlib.OpenDB(*config)
	db.SetMaxOpenConns(10)
	db.SetMaxIdleConns(10)
	t.Cleanup(func() { db.Close() })
	return New(db)
}

func (s *Store) must(t *testing.T, sql string) {
	t.Helper()
	_, err := s.db.ExecContext(t.Context(), sql)
	require.NoError(t, err)
}

func TestStore(t *testing.T) {
	p := testserver.StartPostgres(t)
	url := p.URL()
	admin := connect(t, url, nil)
	admin.must(t, Schema)
	admin.must(t, `ALTER DATABASE postgres SET default_transaction_isolation = serializable`)
	s := connect(t, url, nil)
	t.Run("the suite through PgBouncer", func(t *testing.T) { storetest.Run(t, connect(t, p.StartBouncer(t), nil)) })
	t.Run("a line does not stop", func(t *testing.T) { aLineDoesNotStop(t, s) })
	t.Run("a route that is gone", func(t *testing.T) { aRouteThatIsGone(t, s) })
	t.Run("a duplicate commits", func(t *testing.T) { aDuplicateCommits(t, s) })
	t.Run("a gateway loses its network", func(t *testing.T) { aGatewayLosesItsNetwork(t, url) })
	t.Run("a locked row", func(t *testing.T) { aLockedRow(t, s) })
	t.Run("drain", func(t *testing.T) { drain(t, s) })
	t.Run("backlog", func(t *testing.T) { backlog(t, url) })
}

// A commit that was given up while it waited for the standby is visible all the same. Only another write waits again.
func aDuplicateCommits(t *testing.T, s *Store) {
	b := storetest.Open(t, s)
	add := func(want inbox.State) (lastWriter int64) {
		known, err := s.Add(t.Context(), b.Route, storetest.Event("a"))
		require.NoError(t, err)
		require.Equal(t, want, known)
		var events int
		require.NoError(t, s.db.QueryRowContext(t.Context(), `SELECT max(xmin::text::bigint), sum(events) FROM hapax_inbox_counts WHERE route = $1`,
			[]byte(b.Route)).Scan(&lastWriter, &events))
		require.Equal(t, 1, events)
		return lastWriter
	}
	require.Less(t, add(""), add(inbox.Waiting))
}

// An event joins its line while the one before it is being reported.
func aLineDoesNotStop(t *testing.T, s *Store) {
	b := storetest.Open(t, s)
	b.Put("a:x")
	w := b.Worker("w")
	w.Take()
	blocker, err := s.db.BeginTx(t.Context(), nil)
	require.NoError(t, err)
	defer blocker.Rollback()
	_, err = blocker.ExecContext(t.Context(), `INSERT INTO hapax_inbox_events (id, route, state, received, line, place, queue, due) VALUES ('b:x', $1, '', 0, '', 0, '', 0)`, []byte(b.Route))
	require.NoError(t, err)
	ended := make(chan error, 2)
	waiting := func() (n int) {
		require.NoError(t, s.db.QueryRowContext(t.Context(), `SELECT count(*) FROM pg_locks WHERE NOT granted`).Scan(&n))
		return n + len(ended)
	}
	go func() {
		_, err := s.Add(t.Context(), b.Route, storetest.Event("b:x"))
		ended <- err
	}()
	require.Eventually(t, func() bool { return waiting() == 1 }, time.Minute, time.Millisecond)
	w.Report("a:x", inbox.Delivered, 0).Running = 0
	go func() {
		_, err := s.Exchange(t.Context(), b.Route, inbox.Turn{Worker: w.Turn.Worker, Number: w.Number, Reports: w.Reports})
		ended <- err
	}()
	require.Eventually(t, func() bool { return waiting() == 2 }, time.Minute, time.Millisecond)
	require.NoError(t, blocker.Rollback())
	require.NoError(t, <-ended)
	require.NoError(t, <-ended)
	require.Equal(t, []string{"b:x"}, b.Worker("other").Take())
}

func aRouteThatIsGone(t *testing.T, s *Store) {
	b := storetest.Open(t, s)
	b.Put("a")
	s.must(t, `UPDATE hapax_inbox_routes SET attended = 1 WHERE route = '`+b.Route+`'`)
	_, err := s.Tidy(t.Context(), b.Route, time.Microsecond)
	require.NoError(t, err)
	require.True(t, b.Status().Unattended)
	require.NoError(t, b.Do(inbox.Drop, "a"))
	all, err := s.Routes(t.Context())
	require.NoError(t, err)
	for _, status := range all {
		require.NotEqual(t, b.Route, status.Route)
	}
}

func drain(t *testing.T, s *Store) {
	rdb := redis.NewClient(&redis.Options{Addr: testserver.Start(t).Addr, ReadTimeout: time.Minute})
	t.Cleanup(func() { rdb.Close() })
	to := hapaxinbox.New(hapax.New(rdb))
	b := storetest.Open(t, migrate.Inbox(s, to))
	old, fresh := &storetest.Inbox{T: t, Store: s, Route: b.Route}, &storetest.Inbox{T: t, Store: to, Route: b.Route}
	old.Put("a:x", "b:x", "dead")
	require.NoError(t, s.SetPaused(t.Context(), b.Route, true))
	b.Put("c:x", "free", "d:y")
	known, err := b.Add(t.Context(), b.Route, storetest.Event("b:x"))
	require.NoError(t, err)
	require.Equal(t, inbox.Waiting, known)
	require.Equal(t, []int{3, 3, 6, 3}, []int{old.Status().Waiting, fresh.Status().Waiting, b.Status().Waiting, b.Status().InOldStore})
	for _, limit := range []int{1, 10} {
		require.Equal(t, []string{"a:x", "b:x", "dead", "c:x", "free", "d:y"}, b.IDs(inbox.Filter{}, limit))
		require.Equal(t, []string{"d:y", "free", "c:x", "dead", "b:x", "a:x"}, b.IDs(inbox.Filter{NewestFirst: true}, limit))
	}

	w := b.Worker("w")
	require.Empty(t, w.Take(), "a pause moves with the route")
	require.NoError(t, b.SetPaused(t.Context(), b.Route, false))
	w.Running = 4
	require.Equal(t, []string{"a:x", "dead", "free"}, w.Take(), "c:x must wait for a:x and b:x")
	require.Equal(t, []string{"d:y"}, w.Take())
	w.Report("a:x", inbox.Delivered, 0).Report("dead", inbox.Dead, 0).Report("free", inbox.Dead, 0).Report("d:y", inbox.Delivered, 0)
	require.Equal(t, []string{"b:x"}, w.Take())
	require.Equal(t, []error{nil, nil, inbox.ErrNotFound}, b.Apply(t.Context(), b.Route, inbox.Drop, inbox.Dead, "dead", "free", "other"))
	require.NoError(t, b.Do(inbox.Retry, "c:x"))
	require.Empty(t, w.Take())
	require.NoError(t, b.Do(inbox.Retry, "c:x"))
	require.Equal(t, []string{"c:x"}, w.Report("b:x", inbox.Delivered, 0).Take())
	require.Zero(t, b.Status().InOldStore)

	old.Put("d:y") // by a gateway that did not know the new store yet
	oldWorker := old.Worker("old")
	oldWorker.Take()
	oldWorker.Report("d:y", inbox.Delivered, 0).Take()
	require.NoError(t, b.Do(inbox.Retry, "d:y"))
	require.Zero(t, old.Status().Waiting, "only one copy is replayed")
	require.NoError(t, b.Do(inbox.Erase, "a:x"))
}
