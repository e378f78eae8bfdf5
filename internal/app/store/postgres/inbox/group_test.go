//go:build integration

package pginbox

import (
	"bytes"
	"context"
	"database/sql"
	"fmt"
	"io"
	"net"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/stdlib"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/hapaxkv/hapax/internal/app/inbox"
	"github.com/hapaxkv/hapax/internal/app/store/storetest"
	"github.com/hapaxkv/hapax/internal/testkit/testserver"
)

func TestGroups(t *testing.T) {
	p := testserver.StartPostgres(t)
	url, bouncer := p.URL(), p.StartBouncer(t)
	admin := connect(t, url, nil)
	admin.must(t, Schema)
	for name, test := range map[string]func(*scene){
		"one commit":                   func(s *scene) { oneCommit(s, url) },
		"one commit through PgBouncer": func(s *scene) { oneCommit(s, bouncer) },
		"a durable commit":             aDurableCommit,
		"one id twice":                 oneIDTwice,
		"a bad event":                  aBadEvent,
		"a long event":                 aLongEvent,
		"callers leave":                callersLeave,
		"a lost reply":                 aLostReply,
		"ids in other orders":          idsInOtherOrders,
		"lines in other orders":        linesInOtherOrders,
		"a crowd":                      aCrowd,
		"a locked line":                aLockedLine,
		"the first of a line is taken": theFirstOfALineIsTaken,
	} {
		t.Run(name, func(t *testing.T) { test(&scene{storetest.Open(t, admin), admin.db, url}) })
	}
}

// scene is a route, and the connections with which a test watches and disturbs it.
type scene struct {
	*storetest.Inbox
	db  *sql.DB
	url string
}

func (s *scene) gateway() *gateway { return newGateway(s.T, connect(s.T, s.url, nil), s.Route) }

func (s *scene) count(query string, args ...any) (n int) {
	require.NoError(s, s.db.QueryRowContext(s.Context(), query, args...).Scan(&n))
	return n
}

// commits returns how many transactions have written the present rows of these events.
func (s *scene) commits(ids ...string) int {
	return s.count(`SELECT count(DISTINCT xmin::text) FROM hapax_inbox_events WHERE route = $1 AND id = ANY ($2::bytea[])`, []byte(s.Route), asBytes(ids))
}

func (s *scene) awaitBlocked(sessions int) {
	require.Eventually(s, func() bool { return s.count(`SELECT count(*) FROM pg_locks WHERE NOT granted`) == sessions }, time.Minute, time.Millisecond)
}

func (s *scene) uncommitted(text string, args ...any) *sql.Tx {
	tx, err := s.db.BeginTx(s.Context(), nil)
	require.NoError(s, err)
	_, err = tx.ExecContext(s.Context(), text, args...)
	require.NoError(s, err)
	return tx
}

func (s *scene) inserting(id string) *sql.Tx {
	return s.uncommitted(`INSERT INTO hapax_inbox_events (id, route, state, received, line, place, queue, due) VALUES ($2, $1, 'delivered', 0, '', 0, '', 0)`, []byte(s.Route), []byte(id))
}

func (s *scene) locking(order string) *sql.Tx {
	return s.uncommitted(`SELECT pg_advisory_xact_lock($1::int, $2::int)`, int32(lockKey(s.Route)), lineLock([]byte(inbox.OrderOf(order))))
}

// deliverAll takes turns until no event is left, and returns the ids that each turn has delivered.
func (s *scene) deliverAll() (turns [][]string) {
	w := s.Worker("w")
	for taken := w.Take(); len(taken) > 0; taken = w.Take() {
		turns = append(turns, taken)
		for _, id := range taken {
			w.Report(id, inbox.Delivered, 0)
		}
	}
	require.Zero(s, s.Status().Waiting)
	return turns
}

// gateway has groups that wait for ever, so that a test does not depend on the machine's speed.
type gateway struct {
	*Store
	t     *testing.T
	route string
}

func newGateway(t *testing.T, on *Store, route string) *gateway {
	s := New(on.db)
	s.groupLimit, s.groupWait = time.Hour, time.Hour
	return &gateway{s, t, route}
}

// waiter tells when a call begins to wait.
type waiter struct {
	context.Context
	waits func()
}

func (w waiter) Done() <-chan struct{} {
	w.waits()
	return w.Context.Done()
}

const added inbox.State = ""

// start returns when Add waits. The function that it returns waits for the error, or else the state.
func (g *gateway) start(ctx context.Context, e *inbox.Event) func() any {
	waits, ended := make(chan struct{}), make(chan any, 1)
	go func() {
		if known, err := g.Add(waiter{ctx, sync.OnceFunc(func() { close(waits) })}, g.route, e); err != nil {
			ended <- err
		} else {
			ended <- known
		}
	}()
	<-waits
	return func() any { return <-ended }
}

// busy takes all connections while arrive runs, so the calls that it starts form one group.
func (g *gateway) busy(arrive func()) {
	for range g.db.Stats().MaxOpenConnections {
		conn, err := g.db.Conn(g.t.Context())
		require.NoError(g.t, err)
		defer conn.Close()
	}
	first, leave := context.WithCancel(g.t.Context())
	var others []func() any
	for i := range 8 { // the first few go alone
		others = append(others, g.start(first, storetest.Event(fmt.Sprint("other ", i))))
	}
	arrive()
	leave()
	for _, end := range others {
		require.ErrorIs(g.t, end().(error), context.Canceled)
	}
}

// group lets these events arrive in one group. The function that it returns waits for their ends.
func (g *gateway) group(names ...string) func() []any {
	var ends []func() any
	g.busy(func() {
		ends = column(names, func(name string) func() any { return g.start(g.t.Context(), storetest.Event(name)) })
	})
	return func() []any { return column(ends, func(end func() any) any { return end() }) }
}

// A group writes the same rows as its calls would alone, in the order of their arrival.
func oneCommit(s *scene, url string) {
	s.Put("old:y", "known:x")
	s.Worker("first").Take()
	require.NoError(s, s.uncommitted(`UPDATE hapax_inbox_events SET state = 'dead', place = 0, worker = '' WHERE route = $1 AND id = 'known:x'`, []byte(s.Route)).Commit())
	names := []string{"z:x", "\x00\xff\"{,", "b:y", "a:x", "NULL", "m:x"}
	end := newGateway(s.T, connect(s.T, url, nil), s.Route).group(append([]string{"known:x"}, names...)...)
	require.Equal(s, []any{inbox.Dead, added, added, added, added, added, added}, end())
	require.Equal(s, 1, s.commits(names...))

	alone := storetest.Open(s.T, s.Store)
	alone.Put("old:y")
	alone.Put(names...)
	rows := func(route string) (text string) {
		require.NoError(s, s.db.QueryRowContext(s.Context(), `
			SELECT string_agg((to_jsonb(e) - '{route,received,due}'::text[])::text || (due = received) || (due = 0), E'\n' ORDER BY received, array_position($2::bytea[], id))
			FROM hapax_inbox_events e WHERE route = $1 AND id = ANY ($2::bytea[])`, []byte(route), asBytes(names)).Scan(&text))
		return text
	}
	require.Equal(s, rows(alone.Route), rows(s.Route))
	require.Equal(s, 2+len(names), s.Status().Waiting, "each new event is counted once, and the calls that have left are not")
}

func oneIDTwice(s *scene) {
	got := s.gateway().group("a:x", "b:x", "a:x", "c")()
	require.ElementsMatch(s, []any{added, inbox.Waiting}, []any{got[0], got[2]})
	require.Equal(s, []any{added, added}, []any{got[1], got[3]})
	require.Equal(s, 1, s.commits("b:x", "c"))
	require.Equal(s, [][]string{{"a:x", "c"}, {"b:x"}}, s.deliverAll())
}

// refuse makes PostgreSQL refuse some new events, but only at the commit, when it has returned their rows already.
func (s *scene) refuse(condition string) (undo func()) {
	require.NoError(s, s.uncommitted(`CREATE FUNCTION refuse() RETURNS trigger LANGUAGE plpgsql AS $$BEGIN IF `+condition+` THEN RAISE 'a bad event'; END IF; RETURN NULL; END$$;
		CREATE CONSTRAINT TRIGGER refuse AFTER INSERT ON hapax_inbox_events INITIALLY DEFERRED FOR EACH ROW EXECUTE FUNCTION refuse()`).Commit())
	return func() { require.NoError(s, s.uncommitted(`DROP FUNCTION refuse CASCADE`).Commit()) }
}

func aDurableCommit(s *scene) {
	defer s.refuse(`current_setting('synchronous_commit') <> 'on'`)()
	s.url += "&synchronous_commit=off"
	require.Equal(s, []any{added, added}, s.gateway().group("a", "b")())
	require.Equal(s, 1, s.commits("a", "b"))
}

// An event that PostgreSQL refuses fails only its own caller (E6).
func aBadEvent(s *scene) {
	defer s.refuse(`NEW.id = 'bad:x'`)()
	got := s.gateway().group("bad:x", "a:x", "b")()
	require.Contains(s, fmt.Sprint(got[0]), "a bad event")
	require.Equal(s, []any{added, added}, got[1:])
	require.ElementsMatch(s, []string{"a:x", "b"}, s.deliverAll()[0])
}

func aLongEvent(s *scene) {
	g, long := s.gateway(), storetest.Event("long")
	long.Body = make([]byte, maxGroupedBytes)
	var ends [2]func() any
	g.busy(func() { ends[0], ends[1] = g.start(s.Context(), long), g.start(s.Context(), storetest.Event("a")) })
	require.Equal(s, []any{added, added}, []any{ends[0](), ends[1]()})
	require.Equal(s, 2, s.commits("long", "a"))
}

// One caller leaves before its group is sent, and one while it runs. Neither is acknowledged, and the third stays in the group.
func callersLeave(s *scene) {
	g, blocker := s.gateway(), s.inserting("stays")
	early, leaveEarly := context.WithCancel(s.Context())
	late, leaveLate := context.WithCancel(s.Context())
	var lateEnd, stays func() any
	g.busy(func() {
		earlyEnd := g.start(early, storetest.Event("early"))
		lateEnd, stays = g.start(late, storetest.Event("late")), g.start(s.Context(), storetest.Event("stays"))
		leaveEarly()
		require.ErrorIs(s, earlyEnd().(error), context.Canceled)
	})
	s.awaitBlocked(1)
	leaveLate()
	require.Equal(s, context.Canceled, lateEnd())
	require.NoError(s, blocker.Rollback())
	require.Equal(s, added, stays())
	require.Equal(s, 1, s.commits("late", "stays"))
	require.Equal(s, [][]string{{"late", "stays"}}, s.deliverAll())
}

// deafConn loses the reply to the next commit, and fails the read.
type deafConn struct {
	net.Conn
	armed *atomic.Bool
}

func (c deafConn) Read(p []byte) (int, error) {
	n, err := c.Conn.Read(p)
	if bytes.Contains(p[:n], []byte("COMMIT\x00")) && c.armed.Swap(false) {
		c.Close()
		return 0, io.ErrUnexpectedEOF
	}
	return n, err
}

func aLostReply(s *scene) {
	config, err := pgx.ParseConfig(s.url)
	require.NoError(s, err)
	var armed atomic.Bool
	armed.Store(true)
	config.DefaultQueryExecMode = pgx.QueryExecModeCacheDescribe
	config.DialFunc = func(ctx context.Context, network, addr string) (net.Conn, error) {
		c, err := new(net.Dialer).DialContext(ctx, network, addr)
		return deafConn{c, &armed}, err
	}
	db := stdlib.OpenDB(*config)
	defer db.Close()
	db.SetMaxOpenConns(2)
	require.Equal(s, []any{inbox.Waiting, inbox.Waiting}, newGateway(s.T, New(db), s.Route).group("b:x", "a:x")())
	require.Equal(s, [][]string{{"b:x"}, {"a:x"}}, s.deliverAll())
}

// meet lets two gateways store the same three events in opposite orders, while blocker stops them at the middle one.
func (s *scene) meet(blocker *sql.Tx, first, middle, last string) {
	one := s.gateway().group(first, middle, last, "only one")
	s.awaitBlocked(1)
	other := s.gateway().group(last, middle, first, "other", "other too")
	s.awaitBlocked(2)
	require.NoError(s, blocker.Rollback())
	require.Equal(s, []any{added, added, added, added}, one())
	require.Equal(s, []any{inbox.Waiting, inbox.Waiting, inbox.Waiting, added, added}, other())
	require.Equal(s, []int{1, 1}, []int{s.commits(first, middle, last, "only one"), s.commits("other", "other too")}, "no group has failed")
	require.Equal(s, 6, s.Status().Waiting)
}

func idsInOtherOrders(s *scene) { s.meet(s.inserting("b"), "a", "b", "c") }

func linesInOtherOrders(s *scene) { s.meet(s.locking("y"), "a:x", "b:y", "c:z") }

// Only the event of a locked line waits for it (E6). The group frees its other lines, which a turn may want next.
func aLockedLine(s *scene) {
	g, blocker := s.gateway(), s.locking("y")
	g.groupWait = groupWait
	var ends []func() any
	g.busy(func() {
		ends = column([]string{"a:x", "b:y", "c:z", "d"}, func(name string) func() any { return g.start(s.Context(), storetest.Event(name)) })
	})
	require.Equal(s, []any{added, added, added}, []any{ends[0](), ends[2](), ends[3]()})
	require.NoError(s, blocker.Rollback())
	require.Equal(s, added, ends[1]())
}

// Another gateway stores the first event of a line without an order, after the group has given out the places.
func theFirstOfALineIsTaken(s *scene) {
	other := s.inserting("a:x")
	end := s.gateway().group("a:x", "b:x", "c:x")
	s.awaitBlocked(1)
	require.NoError(s, other.Commit())
	require.Equal(s, []any{inbox.Delivered, added, added}, end())
	require.Equal(s, [][]string{{"b:x"}, {"c:x"}}, s.deliverAll())
}

// Senders share a few lines, and send each event to two gateways at once, while a worker ends these lines.
// Each event is new once, and comes after the earlier ones of its sender. A deadlock is an error of a call.
func aCrowd(s *scene) {
	const senders, each, lines = 24, 8, 12
	ctx, cancel := context.WithTimeout(s.Context(), 5*time.Minute)
	defer cancel()
	gateways := []*Store{connect(s.T, s.url, nil), connect(s.T, s.url, nil)}
	var all sync.WaitGroup
	defer all.Wait()
	var stored atomic.Int64
	got, want := map[string][]string{}, map[string][]string{}
	for i := range senders {
		sender := fmt.Sprint(i, ":", i%lines)
		var ids []string
		for n := range each {
			ids = append(ids, fmt.Sprint(n, " ", sender))
		}
		want[sender] = ids
		for _, g := range gateways {
			all.Go(func() {
				for _, id := range ids {
					if known, err := g.Add(ctx, s.Route, storetest.Event(id)); assert.NoError(s, err) && known == added {
						stored.Add(1)
					}
				}
			})
		}
	}
	w := s.Worker("w")
	for delivered := 0; delivered < senders*each; {
		require.NoError(s, ctx.Err(), "a line has stopped")
		for _, id := range w.Take() {
			_, sender, _ := strings.Cut(id, " ")
			got[sender] = append(got[sender], id)
			w.Report(id, inbox.Delivered, 0)
			delivered++
		}
	}
	all.Wait()
	require.Empty(s, w.Take())
	require.Equal(s, want, got)
	require.EqualValues(s, senders*each, stored.Load())
	require.Equal(s, inbox.Status{Route: s.Route, Delivered: senders * each}, s.Status())
}
